/**
 * Merges the events of all nodes and of the supervisor into one timeline (timeline.ts). The nodes are followed only while the page is open,
 * and for a few minutes after that.
 *
 * Both sender and receiver report each message, and only the sender's report is used. Events from different nodes arrive out of order, so
 * they are buffered briefly and sorted by the machine's monotonic clock.
 */
import type { EventLog, LoggedEvent } from "../../../lib/api/http/io/event-log.ts";
import { wireOf, type Supervisor } from "./supervisor.ts";
import { followNode, type ReportedEvent } from "./follow.ts";
import { createLetters } from "./letters.ts";
import type { NodePlan } from "./plan.ts";
import { createTimeline, type Change, type ClusterView, type TimelineEntry, type NodeView } from "./timeline.ts";

export interface Reporter {
  /** The current cluster state. Waits briefly for nodes that have not reported their data yet. */
  now(): Promise<ClusterView & { readonly last: string }>;
  readonly log: EventLog<LoggedEvent>;
  begin(): string;
  /** Clears the timeline, so that it starts from the current state. */
  reset(): Promise<void>;
  stop(): void;
}

/** The reordering delay: longer than the delivery of an event, too short to notice. */
const REORDER_MS = 100;

/** How long to hold back events while a node that just started replays its own. */
const REPLAY_WAIT_MS = 2_000;

/** The longest wait for the nodes' first reports. */
const FIRST_REPORT_WAIT_MS = 2_000;

/** How long to keep following after the page was closed. Long enough for a discussion in class. */
const KEEP_FOLLOWING_MS = 600_000;

const MESSAGES: ReadonlySet<string> = new Set([
  ...["ping", "pong", "push", "push-ack", "repair-request", "repair-answer", "read-request", "read-answer"],
]);

/** A node whose disk was wiped, or that kept its data in memory and has stopped. */
const NO_DATA: Partial<NodeView> = { hash: "", keys: 0, values: 0, seen: "", shown: [] };

export function createReporter(supervisor: Supervisor): Reporter {
  const { plans } = supervisor;
  const letters = createLetters(plans.map(({ name }) => name));
  const timeline = createTimeline(initialView(supervisor, (name) => letters.of(name)));
  const inOrder = createReorderBuffer();
  const emit = (make: () => TimelineEntry | undefined, machineMs = machineNowMs()): void =>
    inOrder.add(machineMs, () => {
      const entry = make();
      if (entry !== undefined) timeline.add(entry);
    });
  let stops: (() => void)[] = [];
  let isStopped = false;
  let idleTimer: NodeJS.Timeout | undefined;
  let listeners = 0;

  supervisor.listen({
    onState(name, state, why) {
      const atMs = Date.now();
      emit(() => {
        if (state === "starting") letters.renew(name);
        const data = { atMs, node: name, is: state, why };
        if (state === "wiped") return { name: "node", data, change: { nodes: { [name]: emptyIn(timeline.now) } } };
        const isLost = state === "stopped" && plans.some((plan) => plan.name === name && plan.folder === undefined);
        const node = {
          state,
          ours: true,
          letter: letters.of(name),
          ...(state === "starting" && withoutRole(timeline.now)),
          ...(isLost && emptyIn(timeline.now)),
        };
        return { name: "node", data, change: { nodes: { [name]: node } } };
      });
    },
    onAdded(plan) {
      const data = { atMs: Date.now(), node: plan.name, is: "added" };
      const node = { ...viewOf(plan, "starting", letters.of(plan.name)), ...emptyIn(timeline.now) };
      const wires = Object.fromEntries(plans.slice(0, -1).map((other) => [wireOf(plan, other), { cut: false }]));
      emit(() => ({ name: "node", data, change: { nodes: { [plan.name]: node }, wires } }));
      if (stops.length > 0) stops.push(follow(plan));
    },
    onWire(wire, cut) {
      const data = { atMs: Date.now(), between: wire.split("-"), cut };
      emit(() => ({ name: "wire", data, change: { wires: { [wire]: { cut } } } }));
    },
  });

  const translate = createTranslation(supervisor, letters, () => timeline.now);
  const follow = (plan: NodePlan): (() => void) =>
    followNode(plan, {
      onReplaying: (isReplaying) => inOrder.wait(plan.name, isReplaying),
      isStarting: () => supervisor.stateOf(plan.name) === "starting",
      onEvent: (event) => emit(() => translate(plan, event), event.data.machineMs),
      onReached(isReached) {
        // Our child has exited, so a node that responds was started in another terminal.
        if (supervisor.stateOf(plan.name) !== "stopped") return;
        const state = isReached ? "up" : "stopped";
        const atMs = Date.now();
        const change = { nodes: { [plan.name]: { state, ours: !isReached } } };
        const viewed = timeline.now.nodes.find(({ name }) => name === plan.name);
        if (viewed?.state !== state) emit(() => ({ name: "node", data: { atMs, node: plan.name, is: state }, change }));
      },
    });
  const startFollowing = (): void => {
    clearTimeout(idleTimer);
    // An event stream may close after the reporter has stopped.
    if (isStopped) return;
    if (stops.length === 0) stops = plans.map(follow);
    if (listeners === 0) idleTimer = setTimeout(stopFollowing, KEEP_FOLLOWING_MS).unref();
  };
  const stopFollowing = (): void => {
    for (const stop of stops) stop();
    stops = [];
    timeline.forget();
  };
  return {
    async now() {
      startFollowing();
      const allReported = (): boolean => timeline.now.nodes.every(({ state, hash }) => state !== "up" || Boolean(hash));
      for (const endMs = performance.now() + FIRST_REPORT_WAIT_MS; !allReported() && performance.now() < endMs;)
        await pause(REORDER_MS / 4);
      // Include everything that happened before this call.
      await inOrder.flushed();
      return { last: timeline.log.lastId, ...timeline.now };
    },
    log: {
      get lastId() {
        return timeline.log.lastId;
      },
      get remembered() {
        return timeline.log.remembered;
      },
      since: (id) => timeline.log.since(id),
      listen(listener) {
        listeners++;
        startFollowing();
        const unlisten = timeline.log.listen(listener);
        return () => {
          unlisten();
          listeners--;
          startFollowing();
        };
      },
    },
    begin: () => timeline.begin(),
    async reset() {
      await inOrder.flushed();
      timeline.forget();
    },
    stop() {
      isStopped = true;
      clearTimeout(idleTimer);
      inOrder.stop();
      stopFollowing();
    },
  };
}

function initialView(supervisor: Supervisor, letterOf: (name: string) => string): ClusterView {
  const { plans, cuts } = supervisor;
  const nodes = plans.map((plan) => viewOf(plan, supervisor.stateOf(plan.name), letterOf(plan.name)));
  const wires = plans.flatMap((plan, at) => plans.slice(at + 1).map((other) => wireOf(plan, other)));
  return { nodes, wires: Object.fromEntries(wires.map((wire) => [wire, { cut: cuts.has(wire) }])) };
}

function viewOf({ name, url, folder, zone }: NodePlan, state: string, letter: string): NodeView {
  return { name, api: `${name}/`, url, state, ours: true, folder, zone, letter };
}

function emptyIn({ nodes }: ClusterView): Partial<NodeView> {
  const { partitions } = nodes.find((node) => node.partitions !== undefined) ?? {};
  return partitions === undefined ? NO_DATA : { ...NO_DATA, partitions, copies: [] };
}

/** A node that starts again is not the primary that it was. */
function withoutRole({ nodes }: ClusterView): Partial<NodeView> {
  return nodes.some(({ role }) => role !== undefined) ? { role: "searching", forwardsTo: "" } : {};
}

type Part = Readonly<Record<string, unknown>> & { readonly kind?: string; readonly puts?: string[]; readonly deletes?: string[] };

/** Shows a bundle of a ring as the message that it carries. Only pushes and their acknowledgements share a bundle. */
function unbundled(event: ReportedEvent): ReportedEvent {
  const { parts, ...data } = event.data as ReportedEvent["data"] & { readonly parts?: readonly Part[] };
  if (parts?.[0]?.kind === undefined) return event;
  const { kind, seen: _, ...first } = parts[0];
  const names = { puts: parts.flatMap(({ puts = [] }) => puts), deletes: parts.flatMap(({ deletes = [] }) => deletes) };
  return { name: parts[0].kind, data: { ...data, ...first, ...(kind === "push" && names) } };
}

type Shown = readonly { readonly key: string; readonly values: readonly { readonly dot: string }[] }[];

/** Translates a node's events for the page: addresses become names, and identities become letters. */
function createTranslation(supervisor: Supervisor, letters: ReturnType<typeof createLetters>, now: () => ClusterView) {
  const { plans, cuts } = supervisor;
  const nameOf = (address: unknown, name: unknown): string =>
    plans.find(({ url }) => url === address)?.name ?? (typeof name === "string" && name !== "" ? name : String(address));
  const hashOf = (name: string): string | undefined => now().nodes.find((node) => node.name === name)?.hash;
  /** Each node's last reported context. Kept because an identity may get its letter only later, when its own node reports. */
  const seenBy = new Map<string, Readonly<Record<string, string>>>();
  const newlyNamed = (): Record<string, Partial<NodeView>> => {
    const withData = now().nodes.filter(({ hash }) => hash !== NO_DATA.hash);
    const nodes = withData.map(({ name, seen }) => [name, { seen: letters.nameSeen(seenBy.get(name) ?? {}) }, seen] as const);
    return Object.fromEntries(
      nodes.filter(([name, { seen }, before]) => seenBy.has(name) && seen !== before).map(([name, node]) => [name, node]),
    );
  };
  const entryOf = (name: string, held: object, { atMs, changed }: ReportedEvent["data"]): TimelineEntry | undefined => {
    const change: Change = { nodes: { ...newlyNamed(), [name]: held } };
    const known = now().nodes.find((node) => node.name === name);
    if (JSON.stringify({ ...known, ...held }) === JSON.stringify(known)) return undefined;
    return { name: "store", data: { atMs, node: name, changed }, change };
  };
  const storeOf = (plan: NodePlan, { data }: ReportedEvent): TimelineEntry | undefined => {
    const { atMs: _at, machineMs: _machine, changed: _changed, hashHere, ...fields } = data;
    // Each copy in a ring writes under its own identity, which would use up the alphabet.
    if (hashHere !== undefined) return entryOf(plan.name, { ...fields, hash: hashHere }, data);
    const { writesAs, seen, shown, ...counts } = fields as {
      readonly writesAs?: string;
      readonly seen: Readonly<Record<string, string>>;
      readonly shown?: Shown;
    };
    if (writesAs !== undefined) letters.bind(plan.name, writesAs);
    const named = shown?.map(({ values, ...about }) => ({
      ...about,
      values: values.map((value) => ({ ...value, dot: letters.nameDot(value.dot) })),
    }));
    seenBy.set(plan.name, seen);
    const held = { ...counts, seen: letters.nameSeen(seen), ...(named && { shown: named }), letter: letters.of(plan.name) };
    return entryOf(plan.name, held, data);
  };
  return (plan: NodePlan, event: ReportedEvent): TimelineEntry | undefined => {
    const { name, data } = unbundled(event);
    if (name === "store") return storeOf(plan, event);
    if (name === "reset" || name === "overrun") return undefined;
    const { machineMs: _, way, peer, name: peerName, seen, ...rest } = data;
    const other = nameOf(peer, peerName);
    if (name === "forward-started" || name === "forward-ended") {
      const change = { nodes: { [plan.name]: { forwardsTo: name === "forward-started" ? other : "" } } };
      return { name, data: { ...rest, node: plan.name, peer: other }, change };
    }
    if (!MESSAGES.has(name)) return { name, data: { ...rest, node: plan.name, peer: other } };
    if (way !== "sent") return undefined;
    const to = plans.find((one) => one.name === other);
    const arrives = to === undefined || (!cuts.has(wireOf(plan, to)) && ["up", "starting"].includes(supervisor.stateOf(other)));
    const isQuiet =
      arrives &&
      (name === "ping" || name === "pong") &&
      (rest["hash"] === undefined ? rest["same"] !== false : rest["hash"] === hashOf(other));
    const named = seen === undefined ? {} : { seen: letters.nameSeen(seen as Record<string, string>) };
    return { name, data: { from: plan.name, to: other, arrives, ...rest, ...named }, isQuiet };
  };
}

/** A reorder buffer: runs callbacks in timestamp order, after a short delay. */
function createReorderBuffer() {
  const waiting: { readonly atMs: number; readonly run: () => void }[] = [];
  /** The nodes that are about to replay past events, and when the wait for each began. */
  const replaying = new Map<string, number>();
  let timer: NodeJS.Timeout | undefined;
  const flush = (): void => {
    timer = undefined;
    const nowMs = machineNowMs();
    const untilMs = Math.min(nowMs - REORDER_MS, ...[...replaying.values()].filter((sinceMs) => nowMs - sinceMs < REPLAY_WAIT_MS));
    waiting.sort((a, b) => a.atMs - b.atMs);
    const later = waiting.findIndex(({ atMs }) => atMs > untilMs);
    const due = waiting.splice(0, later < 0 ? waiting.length : later);
    for (const { run } of due) run();
    if (waiting.length > 0) timer ??= setTimeout(flush, Math.max(REORDER_MS / 4, waiting[0]!.atMs - untilMs));
  };
  const add = (atMs: number, run: () => void): void => {
    waiting.push({ atMs, run });
    timer ??= setTimeout(flush, REORDER_MS);
  };
  return {
    add,
    wait(name: string, isReplaying: boolean) {
      if (!isReplaying) replaying.delete(name);
      else if (!replaying.has(name)) replaying.set(name, machineNowMs());
    },
    /** Resolves when all earlier events have been emitted. */
    flushed: () => new Promise<void>((resolve) => add(machineNowMs(), resolve)),
    stop: () => clearTimeout(timer),
  };
}

/** A monotonic clock that all processes on the machine share. */
function machineNowMs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1_000 + nanoseconds / 1_000_000;
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
