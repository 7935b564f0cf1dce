/**
 * Groups cluster events into steps that a person can follow.
 *
 * `concord up` reports every message and state change as an event. One action causes about twenty: a write, its pushes, their
 * acknowledgements and the resulting states. A step starts with the first event of an action, and collects events until the next step
 * starts.
 *
 * A repair enters the story only when its response changes something, and then as a whole: ping, request, response. So the order is always
 * causal, and a ping that merely crosses a write is no step.
 */
import { agreedKindOf } from "./agreed.ts";
import { agree, copyOf, haveSameData, isReady, nodeIn, versionAt, type ClusterSnapshot, type NodeSnapshot } from "./cluster.ts";
import { hasMoved, sourceKey, withRebalance } from "./rebalance.ts";
import type { ClusterEvent, ClusterEventData, Message, Step, StepKind, Story } from "./step.ts";
import { keyText } from "../../client/doctor/wording.ts";

export type { ClusterEvent, Message, Step, Story };

const STEPS_MAX = 500;
const MESSAGES_MAX = 30;
const QUIET_MAX = 24;
/** How far back a late push looks for its write. */
const LATE_STEPS_MAX = 10;

/** Link changes within this time are one action. */
const TOGETHER_MS = 1_000;

export function beginStory(state: ClusterSnapshot): Story {
  return {
    steps: [{ id: "begin", kind: "begin", data: {}, messages: [], before: state, after: state }],
    quiet: [],
    pending: [],
    sources: {},
  };
}

export function addEvent(story: Story, clusterEvent: ClusterEvent): Story {
  const { id, event, data } = clusterEvent;
  // It would change the step before, in which the node was still up.
  if (data.is === "stopping") return story;
  const now = story.steps.at(-1)!.after;
  // A node talks to its peers before `concord up` learns that it is up.
  const early = [data.from, event === "repair-answer" ? data.to : undefined].find((name) => nodeIn(now, name)?.state === "starting");
  if (early !== undefined) {
    const up = { node: early, is: "up", change: { nodes: { [early]: { state: "up" } } } } as const;
    return addEvent(addEvent(story, { id: `${id}-${early}`, event: "node", data: up }), clusterEvent);
  }
  if ((event === "ping" || event === "pong") && data.arrives !== false) return addPing(story, clusterEvent);
  if (event === "repair-answer" && data.partition !== undefined && !isReady(nodeIn(now, data.to), data.partition))
    return { ...story, sources: { ...story.sources, [sourceKey({ node: data.to!, partition: data.partition })]: data.from } };
  if (event === "repair-answer")
    return data.entries === 0 ? withPending(story, clusterEvent) : addRepair(story, withDeletedCollections(clusterEvent, now));
  // An empty push only asks a peer for a confirmation.
  if (event === "push") return data.entries === 0 ? story : addPush(story, clusterEvent);
  const after = changed(now, data.change);
  if (event === "store" && hasMoved(nodeIn(now, data.node), nodeIn(after, data.node)) && !hasWritten(now, after, data.node!))
    return { ...story, steps: withRebalance(story, clusterEvent, after).slice(-STEPS_MAX) };
  return addChange(withSilentRepair(story, clusterEvent), clusterEvent);
}

/** A push may leave after later steps have begun, and may carry several writes. It is shown with the writes that it carries. */
function addPush(story: Story, push: ClusterEvent): Story {
  const recent = story.steps.slice(-LATE_STEPS_MAX);
  const carried = namesIn(push.data).map((name) =>
    recent.findLast(({ kind, data }) => kind === "write" && writerOf(data) === push.data.from && namesIn(data).includes(name)),
  );
  if (carried.every((step) => step === undefined)) return addChange(story, push);
  return { ...story, steps: story.steps.map((step) => (carried.includes(step) ? withMessage(step, push) : step)) };
}

function addPing(story: Story, ping: ClusterEvent): Story {
  if (ping.data.same === false) return withPending(story, ping);
  const pending = ping.data.same === true ? story.pending.filter(({ data }) => !isSamePair(data, ping.data)) : story.pending;
  return { ...story, pending, quiet: ping.event === "ping" ? [...story.quiet, messageOf(ping)!].slice(-QUIET_MAX) : story.quiet };
}

function withPending(story: Story, added: ClusterEvent): Story {
  const isReplaced = ({ event, data }: ClusterEvent): boolean =>
    event === added.event && data.from === added.data.from && data.to === added.data.to;
  return { ...story, pending: [...story.pending.filter((one) => !isReplaced(one)), added] };
}

type Ends = Pick<ClusterEventData, "from" | "to">;

function isSamePair(one: Ends, other: Ends): boolean {
  return (one.from === other.from && one.to === other.to) || (one.from === other.to && one.to === other.from);
}

/** A collection's deletion travels as removals of its members, which a node reports as changes of the key. */
function withDeletedCollections({ data, ...event }: ClusterEvent, now: ClusterSnapshot): ClusterEvent {
  const { puts = [], deletes = [], shrunk = [] } = data;
  // The sender's report can lag, so a key that it does not show may also be new.
  const gone = shrunk.filter((key) => versionAt(nodeIn(now, data.from), key) === "");
  return { ...event, data: { ...data, puts: puts.filter((key) => !gone.includes(key)), deletes: [...new Set([...deletes, ...gone])] } };
}

/** Adds the steps of a repair, given its response. */
function addRepair(story: Story, answer: ClusterEvent): Story {
  const { from = "", to = "", partition } = answer.data;
  const { steps } = story;
  const last = steps.at(-1)!;
  const now = last.after;
  // Another repair was faster.
  if (haveSameData(now.nodes.filter(({ name }) => name === from || name === to))) return story;
  const pending = story.pending.filter(({ data }) => !isSamePair(data, answer.data));
  const data = { from: to, to: from, partition, seen: nodeIn(now, to)?.seen ?? "" };
  const request: ClusterEvent = { id: `${answer.id}-request`, event: "repair-request", data };
  if (last.kind === "answer" && isConcurrent(last, answer.data)) {
    return { ...story, pending, steps: [...steps.slice(0, -2), withMessage(steps.at(-2)!, request), withMessage(last, answer)] };
  }
  const ping = story.pending.findLast((one) => one.event === "pong" && isSamePair(one.data, answer.data));
  const stepOf = (kind: StepKind, first: ClusterEvent): Step => startStep(kind, first, now, now);
  const start = ping === undefined || last.kind === "answer" ? [] : [stepOf("differ", ping)];
  return { ...story, pending, steps: [...steps, ...start, stepOf("ask", request), stepOf("answer", answer)].slice(-STEPS_MAX) };
}

/** Whether a repair response can be shown together with those of a step, because it does not depend on them. */
function isConcurrent({ before, after, messages }: Step, { from, to }: Ends): boolean {
  if (messages.some((message) => message.from === from && message.to === to)) return true;
  const isUnchanged = (name: string | undefined): boolean => nodeIn(before, name)?.hash === nodeIn(after, name)?.hash;
  return isUnchanged(to) && (isUnchanged(from) || messages.every((message) => message.to !== from || message.from === to));
}

/** A repair can remove values although its response lists no key. Only the node's next report shows that. */
function withSilentRepair(story: Story, { event, data }: ClusterEvent): Story {
  const answer = story.pending.findLast((one) => one.event === "repair-answer" && one.data.to === data.node);
  if (event !== "store" || answer === undefined) return story;
  const last = story.steps.at(-1)!;
  const after = changed(last.after, data.change);
  if (hasWritten(last.after, after, data.node!) || last.messages.some(({ kind, to }) => kind === "data" && to === data.node)) return story;
  const had = (nodeIn(last.after, data.node)?.shown ?? []).map(({ key }) => key);
  const deletes = had.filter((key) => versionAt(nodeIn(after, data.node), key) === "" && data.changed?.includes(key));
  return deletes.length === 0 ? story : addRepair(story, { ...answer, data: { ...answer.data, deletes } });
}

/** Starts a step with the event, or adds the event to the last step. */
function addChange(story: Story, clusterEvent: ClusterEvent): Story {
  const { event, data } = clusterEvent;
  const earlier = story.steps.slice(0, -1);
  const last = story.steps.at(-1)!;
  const after = changed(last.after, data.change);
  const kind = kindOf(clusterEvent, story.steps, after);
  const written = kind === "write" &&
    event === "store" && { counters: [writesOf(last.after, data.node) + 1, writesOf(after, data.node)] as const };
  if (kind !== undefined && !belongsTo(last, kind, clusterEvent)) {
    // The change that brought the nodes into sync belongs to the previous step.
    const ended = kind === "same" ? { ...last, after } : last;
    const started = startStep(kind, clusterEvent, beforeArrival(last.after, after, data), after);
    const step = kind === "agreed" ? { ...started, earlier: nodeIn(last.after, data.node)?.shownAgreed } : { ...started, ...written };
    // After a cut, a stop or a completed repair, the pending events lead nowhere.
    const pending = kind === "write" || data.is === "up" || data.cut === false ? story.pending : [];
    return { ...story, pending, steps: [...earlier, ended, step].slice(-STEPS_MAX) };
  }
  const step = { ...(isPartOf(last, clusterEvent) ? withMessage(last, clusterEvent) : last), after };
  if (kind === "wire")
    return { ...story, steps: [...earlier, { ...step, before: after, moreLinks: [...(last.moreLinks ?? []), data.between!] }] };
  const isWriterUpdate = last.kind === "write" && event === "store" && data.node === writerOf(last.data);
  return {
    ...story,
    steps: [...earlier, isWriterUpdate ? { ...step, ...written, isReported: true, before: beforeArrival(last.before, after, data) } : step],
  };
}

function startStep(kind: StepKind, first: ClusterEvent, before: ClusterSnapshot, after: ClusterSnapshot): Step {
  return withMessage({ id: first.id, kind, data: first.data, messages: [], before, after, isReported: first.event === "store" }, first);
}

/** A step shows one message of each kind in each direction of a link. */
function withMessage(step: Step, clusterEvent: ClusterEvent): Step {
  const added = messageOf(clusterEvent);
  if (added === undefined || step.messages.length >= MESSAGES_MAX) return step;
  const isKnown = step.messages.some(({ from, to, kind }) => from === added.from && to === added.to && kind === added.kind);
  return isKnown ? step : { ...step, messages: [...step.messages, added] };
}

/** The kind of step that an event starts, or undefined if it continues the current step. */
function kindOf({ event, data }: ClusterEvent, steps: readonly Step[], after: ClusterSnapshot): StepKind | undefined {
  const last = steps.at(-1)!;
  switch (event) {
    case "node":
      return data.is === nodeIn(last.after, data.node)?.state ? undefined : "node";
    case "wire":
      return "wire";
    case "push":
      return "write";
    case "store":
      // A node's first report tells what was already so.
      if (nodeIn(last.after, data.node)?.hash === undefined) return undefined;
      if (hasWritten(last.after, after, data.node!)) return "write";
      if (nodeIn(after, data.node)?.role === "primary" && nodeIn(last.after, data.node)?.role !== "primary") return "primary";
      if (agree(after) && !agree(last.after) && !isWriteArriving(steps, data.node)) return "same";
      return agreedKindOf(last.after, after, data.node!);
    default:
      return undefined;
  }
}

/** Whether the latest write, and not a repair, explains a change at this node. */
function isWriteArriving(steps: readonly Step[], name: string | undefined): boolean {
  const latest = steps.findLast(({ kind }) => kind === "begin" || kind === "answer" || kind === "write" || kind === "same");
  if (latest === steps.at(-1)) return latest?.kind !== "answer";
  return latest?.kind === "write" && latest.messages.some(({ kind, to, arrives }) => kind === "data" && to === name && arrives);
}

/** Whether an event continues the action of the last step. */
function belongsTo(last: Step, kind: StepKind, { data }: ClusterEvent): boolean {
  if (last.kind !== kind) return false;
  if (kind === "wire") {
    const isSoon = (data.atMs ?? Infinity) - (last.data.atMs ?? 0) < TOGETHER_MS;
    return isSoon && data.cut === last.data.cut && commonEndOf([...linksChangedIn(last), data.between!]) !== undefined;
  }
  if (kind !== "write" || writerOf(last.data) !== writerOf(data) || !namesIn(last.data).some((name) => namesIn(data).includes(name)))
    return false;
  // A node reports each write once. A second report is a second write of the same key.
  return last.isReported !== true;
}

export function linksChangedIn({ data, moreLinks = [] }: Step): (readonly [string, string])[] {
  return [data.between!, ...moreLinks];
}

export function commonEndOf(links: readonly (readonly string[])[]): string | undefined {
  return links[0]?.find((name) => links.every((link) => link.includes(name)));
}

/** The node that accepted a write, from its push event or its store event. */
export function writerOf({ from, node }: ClusterEventData): string | undefined {
  return from ?? node;
}

export function namesIn({ puts = [], deletes = [], changed: names }: ClusterEventData): readonly string[] {
  return names ?? [...puts, ...deletes].sort();
}

/** Whether a message is shown in this step. Lost pings recur constantly, so they appear only in node and link steps. */
function isPartOf({ kind }: Step, { event }: ClusterEvent): boolean {
  if (event === "push-ack") return kind === "write";
  return event === "ping" && (kind === "node" || kind === "wire");
}

/** A local write increases the counter for the node's own letter, or in a ring that of one of its copies. */
function hasWritten(before: ClusterSnapshot, after: ClusterSnapshot, name: string): boolean {
  const had = nodeIn(before, name);
  const copies = nodeIn(after, name)?.copies;
  if (copies !== undefined) return copies.some(({ partition, writes }) => writes > (copyOf(had, partition)?.writes ?? Infinity));
  return writesOf(after, name) > writesOf(before, name) && had?.seen !== undefined;
}

function writesOf(cluster: ClusterSnapshot, name: string | undefined): number {
  const { letter = "", seen = "" } = nodeIn(cluster, name) ?? {};
  return Number(new RegExp(`(?:^| )${letter}(?:\\d+–)?(\\d+)`).exec(seen)?.[1] ?? 0);
}

/** The state in which only the originating node has changed. */
function beforeArrival(before: ClusterSnapshot, after: ClusterSnapshot, data: ClusterEventData): ClusterSnapshot {
  if (data.is !== undefined || data.between !== undefined) return after;
  const name = data.node;
  return { ...before, nodes: before.nodes.map((node, at) => (node.name === name ? after.nodes[at]! : node)) };
}

function changed(state: ClusterSnapshot, { nodes = {}, wires = {} }: NonNullable<ClusterEventData["change"]> = {}): ClusterSnapshot {
  const added = Object.values(nodes).filter(({ name }) => name !== undefined) as NodeSnapshot[];
  return { nodes: [...state.nodes.map((node) => ({ ...node, ...nodes[node.name] })), ...added], wires: { ...state.wires, ...wires } };
}

/** A label must be short enough to read while it moves. */
const LABEL_MAX = 18;
/** A node names no more keys of one message. */
const NAMES_MAX = 10;

function labelOf(names: string, count: number): string {
  if (names.length <= LABEL_MAX) return names;
  return count === 1 ? `${names.slice(0, LABEL_MAX)}…` : `${count}${count >= NAMES_MAX ? "+" : ""} keys`;
}

function messageOf({ id, event, data }: ClusterEvent): Message | undefined {
  const { from, to, arrives = true, same, seen, partition, puts = [], deletes = [] } = data;
  if (from === undefined || to === undefined) return undefined;
  const names = [...puts.map((key) => `+${keyText(key, LABEL_MAX - 1)}`), ...deletes.map((key) => `−${keyText(key, LABEL_MAX - 1)}`)].join(
    " ",
  );
  const common = { id, from, to, arrives };
  if (event === "repair-request" && partition !== undefined) return { ...common, kind: "asks", label: `partition ${partition}?` };
  if (event === "repair-request") return { ...common, kind: "asks", label: labelOf(`seen ${seen || "nothing"}`, 1) };
  if (names !== "") return { ...common, kind: "data", label: labelOf(names, puts.length + deletes.length) };
  if (event === "ping" || event === "pong")
    return same === false ? { ...common, kind: "differs", label: "≠" } : { ...common, kind: "ping", label: "" };
  return event === "push-ack" ? { ...common, kind: "ack", label: "✓" } : undefined;
}
