/**
 * Makes one story (story.ts) of what all nodes tell and what is done to them. Nodes are listened to only while somebody looks at the page, and for some
 * minutes after.
 *
 * Each message is told by its sender and by its receiver; the sender's word counts. What several nodes tell arrives within milliseconds in any order. So it
 * waits a moment and is put in order by the clock that all processes of a machine share.
 */
import type { EventLog, LoggedEvent } from "../../../lib/api/http/exchange/event-log.ts";
import { wireOf, type Crew } from "./supervisor.ts";
import { followNode, type ToldEvent } from "./follow.ts";
import { createLetters } from "./letters.ts";
import type { NodePlan } from "./plan.ts";
import { createStory, type Change, type ClusterView, type Happening, type NodeView } from "./story.ts";

export interface Reporter {
  /** The cluster as it is. Waits a moment for nodes that have not told yet what they hold. */
  now(): Promise<ClusterView & { readonly last: string }>;
  readonly log: EventLog<LoggedEvent>;
  begin(): string;
  /** What has happened so far is no part of the story: it begins with the cluster as it is. */
  beginAnew(): Promise<void>;
  stop(): void;
}

/** Longer than a node's word takes, shorter than anybody notices. */
const ORDER_MS = 100;

/** A node that has just begun takes a while to answer. */
const AWAIT_MS = 2_000;

/** Nobody waits longer for the first picture. */
const FIRST_MS = 2_000;

/** A class talks for a while before it looks again. */
const REMEMBER_MS = 600_000;

const MESSAGES: ReadonlySet<string> = new Set([
  ...["ping", "pong", "push", "push-ack", "repair-request", "repair-answer", "read-request", "read-answer"],
]);

export function createReporter(crew: Crew): Reporter {
  const { plans } = crew;
  const letters = createLetters(plans.map(({ name }) => name));
  const story = createStory(beginning(crew, (name) => letters.of(name)));
  const inOrder = createOrder();
  const tell = (make: () => Happening | undefined, machineMs = machineNowMs()): void =>
    inOrder.add(machineMs, () => {
      const happening = make();
      if (happening !== undefined) story.add(happening);
    });
  let stops: (() => void)[] = [];
  let forgetting: NodeJS.Timeout | undefined;
  let listeners = 0;

  crew.listen({
    onState(name, state, why) {
      const atMs = Date.now();
      tell(() => {
        if (state === "starting") letters.renew(name);
        const data = { atMs, node: name, is: state, why };
        if (state === "wiped") return { name: "node", data };
        return { name: "node", data, change: { nodes: { [name]: { state, ours: true, letter: letters.of(name) } } } };
      });
    },
    onWire(wire, cut) {
      const data = { atMs: Date.now(), between: wire.split("-"), cut };
      tell(() => ({ name: "wire", data, change: { wires: { [wire]: { cut } } } }));
    },
  });

  const translate = createTranslation(crew, letters, () => story.now);
  const follow = (plan: NodePlan): (() => void) =>
    followNode(plan, {
      onAwaited: (isAwaited) => inOrder.wait(plan.name, isAwaited),
      isStarting: () => crew.stateOf(plan.name) === "starting",
      onEvent: (event) => tell(() => translate(plan, event), event.data.machineMs),
      onReached(isReached) {
        // Its process has ended, and yet it answers: somebody has started it in another terminal.
        if (crew.stateOf(plan.name) !== "stopped") return;
        const [state, atMs] = [isReached ? "up" : "stopped", Date.now()];
        const change = { nodes: { [plan.name]: { state, ours: !isReached } } };
        const viewed = story.now.nodes.find(({ name }) => name === plan.name);
        if (viewed?.state !== state) tell(() => ({ name: "node", data: { atMs, node: plan.name, is: state }, change }));
      },
    });
  const look = (): void => {
    clearTimeout(forgetting);
    if (stops.length === 0) stops = plans.map(follow);
    if (listeners === 0) forgetting = setTimeout(lookAway, REMEMBER_MS).unref();
  };
  const lookAway = (): void => {
    for (const stop of stops) stop();
    stops = [];
    story.forget();
  };
  return {
    async now() {
      look();
      const isTold = (): boolean => story.now.nodes.every(({ state, hash }) => state !== "up" || hash !== undefined);
      for (const endMs = performance.now() + FIRST_MS; !isTold() && performance.now() < endMs;) await pause(ORDER_MS / 4);
      // What was done before this was asked is to be seen.
      await inOrder.flushed();
      return { last: story.log.lastId, ...story.now };
    },
    log: {
      get lastId() {
        return story.log.lastId;
      },
      get remembered() {
        return story.log.remembered;
      },
      since: (id) => story.log.since(id),
      listen(listener) {
        listeners++;
        look();
        const unlisten = story.log.listen(listener);
        return () => {
          unlisten();
          listeners--;
          look();
        };
      },
    },
    begin: () => story.begin(),
    async beginAnew() {
      await inOrder.flushed();
      story.forget();
    },
    stop() {
      clearTimeout(forgetting);
      inOrder.stop();
      lookAway();
    },
  };
}

function beginning(crew: Crew, letterOf: (name: string) => string): ClusterView {
  const { plans, cuts } = crew;
  const nodes = plans.map(({ name, url, folder }): NodeView => {
    return { name, api: `${name}/`, url, state: crew.stateOf(name), ours: true, folder, letter: letterOf(name) };
  });
  const wires = plans.flatMap((plan, at) => plans.slice(at + 1).map((other) => wireOf(plan, other)));
  return { nodes, wires: Object.fromEntries(wires.map((wire) => [wire, { cut: cuts.has(wire) }])) };
}

type Shown = readonly { readonly key: string; readonly values: readonly { readonly dot: string }[] }[];

/** What a node tells, in the words of the page: names for addresses, letters for identities. */
function createTranslation(crew: Crew, letters: ReturnType<typeof createLetters>, now: () => ClusterView) {
  const { plans, cuts } = crew;
  const nameOf = (address: unknown, name: unknown): string =>
    plans.find(({ url }) => url === address)?.name ?? (typeof name === "string" && name !== "" ? name : String(address));
  const hashOf = (name: string): string | undefined => now().nodes.find((node) => node.name === name)?.hash;
  /** What each node has seen, as it told it: a write may get its name only when its writer is heard. */
  const seenBy = new Map<string, Readonly<Record<string, string>>>();
  const newlyNamed = (): Record<string, Partial<NodeView>> => {
    const nodes = now().nodes.map(({ name, seen }) => [name, { seen: letters.nameSeen(seenBy.get(name) ?? {}) }, seen] as const);
    return Object.fromEntries(
      nodes.filter(([name, { seen }, before]) => seenBy.has(name) && seen !== before).map(([name, node]) => [name, node]),
    );
  };
  const storeOf = (plan: NodePlan, { data }: ToldEvent): Happening | undefined => {
    const {
      atMs,
      machineMs: _,
      writesAs,
      seen,
      shown,
      changed,
      ...counts
    } = data as ToldEvent["data"] & {
      readonly writesAs?: string;
      readonly seen: Readonly<Record<string, string>>;
      readonly shown?: Shown;
    };
    if (writesAs !== undefined) letters.bind(plan.name, writesAs);
    const named = shown?.map(({ key, values }) => ({
      key,
      values: values.map((value) => ({ ...value, dot: letters.nameDot(value.dot) })),
    }));
    seenBy.set(plan.name, seen);
    const held = { ...counts, seen: letters.nameSeen(seen), ...(named && { shown: named }), letter: letters.of(plan.name) };
    const change: Change = { nodes: { ...newlyNamed(), [plan.name]: held } };
    const known = now().nodes.find(({ name }) => name === plan.name);
    if (JSON.stringify({ ...known, ...held }) === JSON.stringify(known)) return undefined;
    return { name: "store", data: { atMs, node: plan.name, changed }, change };
  };
  return (plan: NodePlan, event: ToldEvent): Happening | undefined => {
    const { name, data } = event;
    if (name === "store") return storeOf(plan, event);
    if (name === "reset" || name === "overrun") return undefined;
    const { machineMs: _, way, peer, name: peerName, seen, ...rest } = data;
    const other = nameOf(peer, peerName);
    if (!MESSAGES.has(name)) return { name, data: { ...rest, node: plan.name, peer: other } };
    if (way !== "sent") return undefined;
    const to = plans.find((one) => one.name === other);
    const arrives = to === undefined || (!cuts.has(wireOf(plan, to)) && ["up", "starting"].includes(crew.stateOf(other)));
    const isQuiet = arrives && (name === "ping" || name === "pong") && rest["hash"] === hashOf(other);
    const named = seen === undefined ? {} : { seen: letters.nameSeen(seen as Record<string, string>) };
    return { name, data: { from: plan.name, to: other, arrives, ...rest, ...named }, isQuiet };
  };
}

/** Lets things happen in the order of their times, a moment later. */
function createOrder() {
  const waiting: { readonly atMs: number; readonly run: () => void }[] = [];
  /** Who is about to tell what has happened already, and since when that is awaited. */
  const awaited = new Map<string, number>();
  let timer: NodeJS.Timeout | undefined;
  const flush = (): void => {
    timer = undefined;
    const nowMs = machineNowMs();
    const untilMs = Math.min(nowMs - ORDER_MS, ...[...awaited.values()].filter((sinceMs) => nowMs - sinceMs < AWAIT_MS));
    waiting.sort((a, b) => a.atMs - b.atMs);
    const later = waiting.findIndex(({ atMs }) => atMs > untilMs);
    const due = waiting.splice(0, later < 0 ? waiting.length : later);
    for (const { run } of due) run();
    if (waiting.length > 0) timer ??= setTimeout(flush, Math.max(ORDER_MS / 4, waiting[0]!.atMs - untilMs));
  };
  const add = (atMs: number, run: () => void): void => {
    waiting.push({ atMs, run });
    timer ??= setTimeout(flush, ORDER_MS);
  };
  return {
    add,
    wait(name: string, isAwaited: boolean) {
      if (!isAwaited) awaited.delete(name);
      else if (!awaited.has(name)) awaited.set(name, machineNowMs());
    },
    /** Resolves when all that has happened by now is told. */
    flushed: () => new Promise<void>((resolve) => add(machineNowMs(), resolve)),
    stop: () => clearTimeout(timer),
  };
}

/** All processes of a machine share it. */
function machineNowMs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1_000 + nanoseconds / 1_000_000;
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
