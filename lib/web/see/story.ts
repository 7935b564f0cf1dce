/**
 * Groups cluster events into steps that a person can follow.
 *
 * `concord up` reports every message and state change as an event. One action causes about twenty: a write, its pushes, their
 * acknowledgements and the resulting states. A step starts with the first event of an action, and collects events until the next step
 * starts.
 */
export interface ShownKey {
  readonly key: string;
  /** The value that reads return comes first. */
  readonly values: readonly { readonly text?: string; readonly dot: string; readonly node: string }[];
}

export interface NodeSnapshot {
  readonly name: string;
  /** The path prefix of this node's API. */
  readonly api: string;
  readonly url: string;
  readonly state: "starting" | "up" | "paused" | "stopping" | "stopped";
  /** Whether `concord up` can stop this node. */
  readonly ours: boolean;
  /** The prefix of its write IDs: a1, a2, … */
  readonly letter: string;
  readonly hash?: string;
  readonly keys?: number;
  /** Its version vector, such as "a1–3 b1". */
  readonly seen?: string;
  readonly shown?: readonly ShownKey[];
}

export interface ClusterSnapshot {
  readonly nodes: readonly NodeSnapshot[];
  readonly wires: Readonly<Record<string, { readonly cut: boolean }>>;
}

export interface ClusterEvent {
  readonly id: string;
  readonly event: string;
  readonly data: ClusterEventData;
}

interface ClusterEventData {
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
  readonly change?: { readonly nodes?: Readonly<Record<string, Partial<NodeSnapshot>>>; readonly wires?: ClusterSnapshot["wires"] };
}

export interface Message {
  readonly id: string;
  readonly from: string;
  readonly to: string;
  readonly label: string;
  /** `differs`: the message reveals that the two nodes have different data. */
  readonly kind: "data" | "asks" | "differs" | "same";
  readonly arrives: boolean;
  /** A response, which is animated after its request has arrived. */
  readonly isAnswer: boolean;
}

export type StepKind = "begin" | "node" | "wire" | "write" | "differ" | "ask" | "answer" | "same";

export interface Step {
  readonly id: string;
  readonly kind: StepKind;
  /** The data of the step's first event. */
  readonly data: ClusterEventData;
  readonly messages: readonly Message[];
  /** The state before and after the messages arrive. */
  readonly before: ClusterSnapshot;
  readonly after: ClusterSnapshot;
}

export interface Story {
  readonly steps: readonly Step[];
  /** Recent pings between nodes that are in sync. They are shown live, and are not steps. */
  readonly quiet: readonly Message[];
}

const STEPS_MAX = 500;
const MESSAGES_MAX = 12;
const QUIET_MAX = 12;

export function beginStory(state: ClusterSnapshot): Story {
  return { steps: [{ id: "begin", kind: "begin", data: {}, messages: [], before: state, after: state }], quiet: [] };
}

export function addEvent(story: Story, clusterEvent: ClusterEvent): Story {
  const { steps, quiet } = story;
  const last = steps.at(-1)!;
  const after = changed(last.after, clusterEvent.data.change);
  const message = messageOf(clusterEvent);
  if (clusterEvent.data.quiet === true) {
    const isPing = clusterEvent.event === "ping" && message !== undefined;
    return isPing ? { steps, quiet: [...quiet, message].slice(-QUIET_MAX) } : story;
  }
  const kind = kindOf(clusterEvent, last, after);
  if (kind !== undefined && !belongsTo(last, kind, clusterEvent.data)) {
    const messages = message === undefined ? [] : [message];
    const step: Step = {
      id: clusterEvent.id,
      kind,
      data: clusterEvent.data,
      messages,
      before: beforeArrival(last.after, after, clusterEvent.data),
      after,
    };
    // The change that brought the nodes into sync belongs to the previous step.
    const ended = kind === "same" ? { ...last, after } : last;
    return { steps: [...steps.slice(0, -1), ended, step].slice(-STEPS_MAX), quiet };
  }
  const isNew =
    message !== undefined &&
    !last.messages.some(({ from, to, label }) => from === message.from && to === message.to && label === message.label);
  const messages = isNew && isPartOf(last, clusterEvent) ? [...last.messages, message].slice(0, MESSAGES_MAX) : last.messages;
  const isWriterUpdate = last.kind === "write" && clusterEvent.event === "store" && clusterEvent.data.node === writerOf(last.data);
  const before = isWriterUpdate ? beforeArrival(last.before, after, clusterEvent.data) : last.before;
  return { steps: [...steps.slice(0, -1), { ...last, messages, before, after }], quiet };
}

/** The kind of step that an event starts, or undefined if it continues the current step. */
function kindOf({ event, data }: ClusterEvent, last: Step, after: ClusterSnapshot): StepKind | undefined {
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

/** Whether an event repeats the last step, as when several messages or both sides report the same action. */
function belongsTo(last: Step, kind: StepKind, data: ClusterEventData): boolean {
  if (last.kind !== kind) return kind === "differ" && last.kind === "ask";
  if (kind === "differ" || kind === "ask" || kind === "answer") return true;
  return kind === "write" && writerOf(last.data) === writerOf(data) && String(namesIn(last.data)) === String(namesIn(data));
}

/** The node that accepted a write, from its push event or its store event. */
export function writerOf({ from, node }: ClusterEventData): string | undefined {
  return from ?? node;
}

export function namesIn({ puts = [], deletes = [], changed: names }: ClusterEventData): readonly string[] {
  return names ?? [...puts, ...deletes].sort();
}

/** Whether a message is shown in this step. Lost pings recur constantly, so they appear only in node and link steps. */
function isPartOf({ kind }: Step, { event, data }: ClusterEvent): boolean {
  if (event.startsWith("push")) return kind === "write";
  if (event.startsWith("repair")) return kind === "ask" || kind === "answer";
  return data.arrives === false ? kind === "node" || kind === "wire" : kind === "differ";
}

/** A local write increases the counter for the node's own letter. */
function hasWritten(before: ClusterSnapshot, after: ClusterSnapshot, name: string): boolean {
  const writesOf = ({ nodes }: ClusterSnapshot): number => {
    const { letter = "", seen = "" } = nodes.find((node) => node.name === name) ?? {};
    return Number(new RegExp(`(?:^| )${letter}(?:\\d+–)?(\\d+)`).exec(seen)?.[1] ?? 0);
  };
  return writesOf(after) > writesOf(before) && before.nodes.some((node) => node.name === name && node.seen !== undefined);
}

/** Whether all running nodes have the same data. */
export function agree({ nodes }: ClusterSnapshot): boolean {
  return new Set(nodes.filter(({ state }) => state === "up").map(({ hash }) => hash)).size < 2;
}

export function dotsOf({ values }: ShownKey): string {
  return values.map(({ dot }) => dot).join();
}

/** The reported keys that differ between nodes. */
export function differingKeys({ nodes }: ClusterSnapshot): ReadonlySet<string> {
  const held = nodes.map(({ shown = [] }) => new Map(shown.map((one) => [one.key, dotsOf(one)])));
  const keys = held.flatMap((one) => [...one.keys()]);
  return new Set(keys.filter((key) => held.some((one) => one.get(key) !== held[0]!.get(key))));
}

/** The state in which only the originating node has changed. */
function beforeArrival(before: ClusterSnapshot, after: ClusterSnapshot, data: ClusterEventData): ClusterSnapshot {
  if (data.is !== undefined || data.between !== undefined) return after;
  const name = data.node;
  return { ...before, nodes: before.nodes.map((node, at) => (node.name === name ? after.nodes[at]! : node)) };
}

function changed(state: ClusterSnapshot, { nodes = {}, wires = {} }: NonNullable<ClusterEventData["change"]> = {}): ClusterSnapshot {
  return { nodes: state.nodes.map((node) => ({ ...node, ...nodes[node.name] })), wires: { ...state.wires, ...wires } };
}

/** A label must be short enough to read while it moves. */
const LABEL_MAX = 18;

function labelOf(names: string, count: number): string {
  if (names.length <= LABEL_MAX) return names;
  return count === 1 ? `${names.slice(0, LABEL_MAX)}…` : `${count} keys`;
}

function messageOf({ id, event, data }: ClusterEvent): Message | undefined {
  const { from, to, arrives = true, same, seen, puts = [], deletes = [], quiet } = data;
  if (from === undefined || to === undefined) return undefined;
  const names = [...puts.map((key) => `+${key}`), ...deletes.map((key) => `−${key}`)].join(" ");
  const common = { id, from, to, arrives, isAnswer: event === "pong" || event === "push-ack" || event === "repair-answer" };
  if (event === "repair-request") return { ...common, kind: "asks", label: `seen ${seen || "nothing"}` };
  if (names !== "") return { ...common, kind: "data", label: labelOf(names, puts.length + deletes.length) };
  if (event === "ping" || event === "pong")
    return { ...common, kind: same === false ? "differs" : "same", label: same === false ? "≠" : quiet === true ? "=" : "?" };
  return event === "push-ack" ? { ...common, kind: "same", label: "✓" } : undefined;
}
