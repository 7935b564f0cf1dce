/**
 * Checks the history of one object for linearizability. npm has no library for this.
 *
 * It goes through the replies in order of time, and keeps every way in which the calls so far can have taken effect. A call is placed only
 * when a reply requires it. A call without a reply stays open for ever: it may take effect at any later time, or never.
 */

/** The sequential specification of a call: the object's next state, and the reply. */
export type Step = (state: string) => readonly [state: string, reply: string];

export interface Call {
  readonly text: string;
  readonly step: Step;
  readonly startMs: number;
  /** Undefined if the outcome is unknown. */
  readonly end: { readonly ms: number; readonly reply: string } | undefined;
  /** For an unknown outcome: the states that the call may lead to, instead of the one of `step`. */
  readonly effects?: (state: string) => readonly string[];
  /** For an unknown outcome: the call takes effect by this time, or never. */
  readonly untilMs?: number | undefined;
  /** For calls that stay open for ever: those with the same value here have the same effects, so only the first unused one is tried. */
  readonly sameAs?: unknown;
}

interface Order {
  readonly state: string;
  /** Bit sets of the open calls that have taken effect: those that will end, and those that stay open. */
  readonly early: bigint;
  readonly unknown: bigint;
}

const SHOWN_CALLS = 12;

/** Describes the first reply that no order explains. Undefined if the history is linearizable. */
export function findViolation(calls: readonly Call[], initial: string): string | undefined {
  const events = calls
    .flatMap(({ startMs, end, untilMs = end?.ms }, at) => [
      { ms: startMs, at, isReply: false },
      ...(untilMs === undefined ? [] : [{ ms: untilMs, at, isReply: true }]),
    ])
    .sort((a, b) => a.ms - b.ms || Number(a.isReply) - Number(b.isReply));
  const open = new Map<bigint, Call>();
  let orders: readonly Order[] = [{ state: initial, early: 0n, unknown: 0n }];
  for (const { at, isReply } of events) {
    const bit = 1n << BigInt(at);
    if (!isReply) {
      open.set(bit, calls[at]!);
      continue;
    }
    const next = place(orders, open, bit);
    if (next.length === 0) return describe(calls, calls[at]!, orders);
    orders = next;
    open.delete(bit);
  }
  return undefined;
}

/** Extends each order with open calls until it contains the call `wanted`. */
function place(orders: readonly Order[], open: ReadonlyMap<bigint, Call>, wanted: bigint): Order[] {
  const [queue, placed] = [[] as Order[], [] as Order[]];
  const seen = new Map<string, bigint[]>();
  const add = (order: Order): void => {
    const name = `${order.early} ${order.state}`;
    const others = seen.get(name) ?? [];
    // An order that has used up fewer of the unknown calls can do all that this one can.
    if (others.some((unknown) => (unknown & order.unknown) === unknown)) return;
    seen.set(name, [...others, order.unknown]);
    queue.push(order);
  };
  orders.forEach(add);
  for (const order of queue) {
    const { early, unknown } = order;
    const tried = new Set<unknown>();
    if ((early & wanted) !== 0n) placed.push({ ...order, early: early & ~wanted });
    else
      for (const [bit, { step, end, effects, untilMs, sameAs }] of open) {
        if (((early | unknown) & bit) !== 0n || tried.has(sameAs)) continue;
        if (sameAs !== undefined) tried.add(sameAs);
        const [state, reply] = step(order.state);
        const states = end === undefined ? (effects?.(order.state) ?? [state]) : reply === end.reply ? [state] : [];
        if (end === undefined && untilMs === undefined) for (const next of states) add({ state: next, early, unknown: unknown | bit });
        else for (const next of end === undefined ? [order.state, ...states] : states) add({ state: next, early: early | bit, unknown });
      }
  }
  return placed;
}

function describe(calls: readonly Call[], call: Call, orders: readonly Order[]): string {
  const states = [...new Set(orders.map(({ state }) => JSON.stringify(state)))].join(" or ");
  const before = calls.filter(({ startMs }) => startMs <= call.end!.ms).sort((a, b) => a.startMs - b.startMs);
  const lines = before
    .filter((one, at) => one.end === undefined || at >= before.length - SHOWN_CALLS)
    .map(({ text, startMs, end }) => `  ${startMs.toFixed(1)} to ${end?.ms.toFixed(1) ?? "?"} ms: ${text}: ${end?.reply ?? "unknown"}`);
  return [`${call.text} replied ${JSON.stringify(call.end!.reply)}, but the state was ${states}`, ...lines].join("\n");
}

/** A lock with a TTL, as its holder sees it. */
export interface Hold {
  readonly holder: string;
  readonly askedMs: number;
  readonly grantedMs: number;
  /** The start of the release, or else the request's start plus the TTL. */
  readonly untilMs: number;
  /** Undefined for a lock that was taken with SET NX. */
  readonly fence: number | undefined;
}

/** Two holders never overlap, and a later one has a greater fencing number. Each holder appears once. */
export function findLockViolation(holds: readonly Hold[]): string | undefined {
  const show = ({ holder, grantedMs, untilMs, fence }: Hold): string =>
    `${holder} (${grantedMs.toFixed(1)} to ${untilMs.toFixed(1)} ms, fence ${fence ?? "none"})`;
  for (const a of holds) {
    for (const b of holds) {
      if (a === b) continue;
      if (Math.max(a.grantedMs, b.grantedMs) < Math.min(a.untilMs, b.untilMs)) return `${show(a)} and ${show(b)} both held the lock`;
      if (a.fence === undefined || b.fence === undefined) continue;
      if (a.fence === b.fence || (a.grantedMs < b.askedMs && a.fence > b.fence)) return `${show(b)} followed ${show(a)}`;
    }
  }
  return undefined;
}
