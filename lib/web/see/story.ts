/**
 * What happens between the nodes, as steps that a person can follow.
 *
 * `concord up` tells every message and every change as an event. Some twenty belong to one thing: a write, its pushes, their receipts, and what the other nodes
 * hold afterwards. A step is such a thing. It begins with the event that shows it, and takes in all that follows until the next one begins.
 */
export interface ShownKey {
  readonly key: string;
  /** The one that is shown stands first. */
  readonly values: readonly { readonly text?: string; readonly dot: string; readonly node: string }[];
}

export interface SeenNode {
  readonly name: string;
  /** In front of the paths of this node. */
  readonly api: string;
  readonly url: string;
  readonly state: "starting" | "up" | "paused" | "stopping" | "stopped";
  /** It can be stopped here. */
  readonly ours: boolean;
  /** Its writes are called a1, a2, … */
  readonly letter: string;
  readonly hash?: string;
  readonly keys?: number;
  /** "a1–3 b1" */
  readonly seen?: string;
  readonly shown?: readonly ShownKey[];
}

export interface SeenCluster {
  readonly nodes: readonly SeenNode[];
  readonly wires: Readonly<Record<string, { readonly cut: boolean }>>;
}

export interface Happening {
  readonly id: string;
  readonly event: string;
  readonly data: HappeningData;
}

interface HappeningData {
  readonly from?: string;
  readonly to?: string;
  readonly node?: string;
  readonly is?: string;
  readonly why?: string;
  readonly arrives?: boolean;
  readonly quiet?: boolean;
  readonly same?: boolean;
  readonly seen?: string;
  readonly entries?: number;
  readonly puts?: readonly string[];
  readonly deletes?: readonly string[];
  readonly changed?: readonly string[];
  readonly between?: readonly [string, string];
  readonly cut?: boolean;
  readonly change?: { readonly nodes?: Readonly<Record<string, Partial<SeenNode>>>; readonly wires?: SeenCluster["wires"] };
}

export interface Message {
  readonly id: string;
  readonly from: string;
  readonly to: string;
  readonly label: string;
  /** `differs`: it tells that the two hold something else. */
  readonly kind: "data" | "asks" | "differs" | "same";
  readonly arrives: boolean;
  /** It flies when the question has arrived. */
  readonly isAnswer: boolean;
}

export type StepKind = "begin" | "node" | "wire" | "write" | "differ" | "ask" | "answer" | "same";

export interface Step {
  readonly id: string;
  readonly kind: StepKind;
  /** What it began with. */
  readonly data: HappeningData;
  readonly messages: readonly Message[];
  /** Before the messages have arrived, and after. */
  readonly before: SeenCluster;
  readonly after: SeenCluster;
}

export interface Story {
  readonly steps: readonly Step[];
  /** Pings between nodes that agree, the last ones: they are shown as they come, and are no steps. */
  readonly quiet: readonly Message[];
}

const STEPS_MAX = 500;
const MESSAGES_MAX = 12;
const QUIET_MAX = 12;

export function beginStory(state: SeenCluster): Story {
  return { steps: [{ id: "begin", kind: "begin", data: {}, messages: [], before: state, after: state }], quiet: [] };
}

export function told(story: Story, happening: Happening): Story {
  const { steps, quiet } = story;
  const last = steps.at(-1)!;
  const after = changed(last.after, happening.data.change);
  const message = messageOf(happening);
  if (happening.data.quiet === true) {
    const isPing = happening.event === "ping" && message !== undefined;
    return isPing ? { steps, quiet: [...quiet, message].slice(-QUIET_MAX) } : story;
  }
  const kind = kindOf(happening, last, after);
  if (kind !== undefined && !belongsTo(last, kind, happening.data)) {
    const messages = message === undefined ? [] : [message];
    const step: Step = {
      id: happening.id,
      kind,
      data: happening.data,
      messages,
      before: beforeArrival(last.after, after, happening.data),
      after,
    };
    // What makes the nodes equal again has arrived from the step before.
    const ended = kind === "same" ? { ...last, after } : last;
    return { steps: [...steps.slice(0, -1), ended, step].slice(-STEPS_MAX), quiet };
  }
  const isNew =
    message !== undefined &&
    !last.messages.some(({ from, to, label }) => from === message.from && to === message.to && label === message.label);
  const messages = isNew && isPartOf(last, happening) ? [...last.messages, message].slice(0, MESSAGES_MAX) : last.messages;
  const isWriters = last.kind === "write" && happening.event === "store" && happening.data.node === writerOf(last.data);
  const before = isWriters ? beforeArrival(last.before, after, happening.data) : last.before;
  return { steps: [...steps.slice(0, -1), { ...last, messages, before, after }], quiet };
}

/** Undefined when it is a part of what goes on already. */
function kindOf({ event, data }: Happening, last: Step, after: SeenCluster): StepKind | undefined {
  switch (event) {
    case "node":
      return data.is === "stopping" ? undefined : "node";
    case "wire":
      return "wire";
    case "push":
      return "write";
    case "store":
      if (hasWritten(last.after, after, data.node!)) return "write";
      return agree(after) && !agree(last.after) && last.kind !== "write" && last.kind !== "begin" ? "same" : undefined;
    case "ping":
    case "pong":
      return data.same === false ? "differ" : undefined;
    case "repair-request":
      return agree(after) ? undefined : "ask";
    case "repair-answer":
      return data.entries === 0 ? undefined : "answer";
    default:
      return undefined;
  }
}

/** Several messages, or both sides at once, say the same thing. */
function belongsTo(last: Step, kind: StepKind, data: HappeningData): boolean {
  if (last.kind !== kind) return kind === "differ" && last.kind === "ask";
  if (kind === "differ" || kind === "ask" || kind === "answer") return true;
  return kind === "write" && writerOf(last.data) === writerOf(data) && String(namesIn(last.data)) === String(namesIn(data));
}

/** Of what a write is told by: its push, or what its node holds. */
export function writerOf({ from, node }: HappeningData): string | undefined {
  return from ?? node;
}

export function namesIn({ puts = [], deletes = [], changed: names }: HappeningData): readonly string[] {
  return names ?? [...puts, ...deletes].sort();
}

/** A ping that nobody hears goes on and on beside whatever else happens. */
function isPartOf({ kind }: Step, { event, data }: Happening): boolean {
  if (event.startsWith("push")) return kind === "write";
  if (event.startsWith("repair")) return kind === "ask" || kind === "answer";
  return data.arrives === false ? kind === "node" || kind === "wire" : kind === "differ";
}

/** A node that writes itself counts on under its own letter. */
function hasWritten(before: SeenCluster, after: SeenCluster, name: string): boolean {
  const writesOf = ({ nodes }: SeenCluster): number => {
    const { letter = "", seen = "" } = nodes.find((node) => node.name === name) ?? {};
    return Number(new RegExp(`(?:^| )${letter}(?:\\d+–)?(\\d+)`).exec(seen)?.[1] ?? 0);
  };
  return writesOf(after) > writesOf(before) && before.nodes.some((node) => node.name === name && node.seen !== undefined);
}

/** All nodes that are up hold the same. */
export function agree({ nodes }: SeenCluster): boolean {
  return new Set(nodes.filter(({ state }) => state === "up").map(({ hash }) => hash)).size < 2;
}

export function dotsOf({ values }: ShownKey): string {
  return values.map(({ dot }) => dot).join();
}

/** Keys that the nodes do not hold alike, as far as they show them. */
export function oddKeys({ nodes }: SeenCluster): ReadonlySet<string> {
  const held = nodes.map(({ shown = [] }) => new Map(shown.map((one) => [one.key, dotsOf(one)])));
  const keys = held.flatMap((one) => [...one.keys()]);
  return new Set(keys.filter((key) => held.some((one) => one.get(key) !== held[0]!.get(key))));
}

/** Only the node at which it happened has changed yet. */
function beforeArrival(before: SeenCluster, after: SeenCluster, data: HappeningData): SeenCluster {
  if (data.is !== undefined || data.between !== undefined) return after;
  const name = data.node;
  return { ...before, nodes: before.nodes.map((node, at) => (node.name === name ? after.nodes[at]! : node)) };
}

function changed(state: SeenCluster, { nodes = {}, wires = {} }: NonNullable<HappeningData["change"]> = {}): SeenCluster {
  return { nodes: state.nodes.map((node) => ({ ...node, ...nodes[node.name] })), wires: { ...state.wires, ...wires } };
}

/** It flies over wires and nodes, and has to be read on the way. */
const LABEL_MAX = 18;

function labelOf(names: string, count: number): string {
  if (names.length <= LABEL_MAX) return names;
  return count === 1 ? `${names.slice(0, LABEL_MAX)}…` : `${count} keys`;
}

function messageOf({ id, event, data }: Happening): Message | undefined {
  const { from, to, arrives = true, same, seen, puts = [], deletes = [], quiet } = data;
  if (from === undefined || to === undefined) return undefined;
  const names = [...puts.map((key) => `+${key}`), ...deletes.map((key) => `−${key}`)].join(" ");
  const about = { id, from, to, arrives, isAnswer: event === "pong" || event === "push-ack" || event === "repair-answer" };
  if (event === "repair-request") return { ...about, kind: "asks", label: `seen ${seen || "nothing"}` };
  if (names !== "") return { ...about, kind: "data", label: labelOf(names, puts.length + deletes.length) };
  if (event === "ping" || event === "pong")
    return { ...about, kind: same === false ? "differs" : "same", label: same === false ? "≠" : quiet === true ? "=" : "?" };
  return event === "push-ack" ? { ...about, kind: "same", label: "✓" } : undefined;
}
