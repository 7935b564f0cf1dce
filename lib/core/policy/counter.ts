/**
 * A counter that several nodes can increment and set at the same time. Its value is a base plus one share for each writer.
 *
 * The shares form a PN-counter (Shapiro and others, 2011): only its writer changes a share, so a merge takes the newer version of each.
 * The base is a last-writer-wins register. Setting the counter stores the new value minus the shares seen so far, so after any merge the
 * counter shows the latest value that was set plus the increments which that write had not seen.
 *
 * A deletion cancels each share in the version that it has seen. The cancellations merge like shares, so a concurrent increment adds only
 * itself, however many nodes have deleted the counter.
 *
 * The stored format is a flat list of named shares. Everything else is encoded as shares too, so that they add up to the total.
 */
import { formatDot, formatIncarnation, type Dot } from "../data/dot.ts";
import type { Stamp } from "../data/time.ts";
import { addDecimals, decimalOf, negative, textOfDecimal, ZERO, type Decimal } from "./decimal.ts";

interface Share {
  readonly name: string;
  /** The counter of the dot that last changed the share. */
  readonly counter: number;
  /** Unbounded, because large shares can add up to a small total. */
  readonly sum: Decimal;
  /** As it is stored. An increment then encodes one share, however many there are. */
  readonly text: string;
}

function shareOf(name: string, counter: number, sum: Decimal): Share {
  return { name, counter, sum, text: `"${name}":[${counter},${textOfDecimal(sum)}]` };
}

/** In the order of their names. */
type Shares = readonly Share[];

interface Base {
  /** The value that was set, minus the shares that the write had seen. */
  readonly offset: Decimal;
  /** The write's timestamp as one number; the highest wins. 0 for a base that was stored without one. */
  readonly order: bigint;
  /** Stored where a share has its counter, which has at most ten digits. */
  readonly generation: number;
}

export interface Counter {
  readonly shares: Shares;
  /** The negatives of the shares that were deleted, each with a minus sign after its name. */
  readonly cancelled: Shares;
  /** The sum of both lists. */
  readonly counted: Decimal;
  readonly base: Base | undefined;
  /**
   * The writes that have set the number: each plain number that counting started from, by dot, and each writer's last setting of the
   * counter, whose sum is the `order` of its base. They show which bases were replaced knowingly, and add nothing to the total.
   */
  readonly origins: Shares;
}

export const EMPTY_COUNTER: Counter = { shares: [], cancelled: [], counted: ZERO, base: undefined, origins: [] };

export function joinCounters(counters: readonly Counter[]): Counter {
  if (counters.length === 1) return counters[0]!;
  const bases = counters.flatMap(({ base }) => base ?? []);
  const latest = bases.toSorted(compareBases).at(-1);
  const shares = joinShares(counters.map((counter) => counter.shares));
  // A base that was set has subtracted the shares that it saw, so a concurrent deletion must not cancel them again.
  const set = counters.filter((one) => isSet(one) && compareBases(one.base!, latest!) === 0);
  const [subtracted, carried] = [joinShares(set.map((one) => one.shares)), joinShares(set.map((one) => one.cancelled))];
  const beyondSet = (cancelling: Share): Share | [] => {
    const seen = named(subtracted, cancelling.name.slice(0, -CANCELLED.length));
    if (seen === undefined) return cancelling;
    if (seen.counter >= cancelling.counter) return [];
    // The deletion has seen a later version of the share, and cancels only what was added since.
    const sum = [seen.sum, named(carried, cancelling.name)?.sum ?? ZERO].reduce(addDecimals, cancelling.sum);
    return shareOf(cancelling.name, cancelling.counter, sum);
  };
  const cancelled = joinShares(counters.map((one) => (set.includes(one) ? one.cancelled : one.cancelled.flatMap(beyondSet))));
  return {
    shares,
    cancelled,
    counted: addDecimals(sumOf(shares), sumOf(cancelled)),
    base: latest && { ...latest, generation: Math.max(...bases.map(({ generation }) => generation)) },
    origins: joinShares(counters.map(({ origins }) => origins)),
  };
}

/** Whether the base comes from `setCounter`, and not from a plain number or a deletion. */
function isSet({ base, origins }: Counter): boolean {
  return base !== undefined && origins.some(({ sum }) => sum.units === base.order);
}

function joinShares(lists: readonly Shares[]): Shares {
  const joined = new Map<string, Share>();
  for (const shares of lists) {
    for (const share of shares) if (share.counter > (joined.get(share.name)?.counter ?? 0)) joined.set(share.name, share);
  }
  return [...joined.values()].sort(byName);
}

function byName(a: Share, b: Share): number {
  return a.name < b.name ? -1 : 1;
}

/** The index of the first share whose name is not less than this one. */
function placeOf(shares: Shares, name: string): number {
  let low = 0;
  for (let high = shares.length; low < high;) {
    const middle = (low + high) >> 1;
    if (shares[middle]!.name < name) low = middle + 1;
    else high = middle;
  }
  return low;
}

function named(shares: Shares, name: string): Share | undefined {
  const found = shares[placeOf(shares, name)];
  return found?.name === name ? found : undefined;
}

/** Replaces the share of that name, if there is one. */
function withShare(shares: Shares, share: Share): Shares {
  const at = placeOf(shares, share.name);
  return shares.toSpliced(at, shares[at]?.name === share.name ? 1 : 0, share);
}

function compareBases(a: Base, b: Base): number {
  return Number(a.order - b.order) || Number(subtract(a.offset, b.offset).units);
}

export function totalOf({ base, counted }: Counter): Decimal {
  return addDecimals(base?.offset ?? ZERO, counted);
}

/**
 * A share is named by the dot that started it. A writer that starts again from zero, after a deletion or an expiry, thus gets a new share,
 * and cannot overwrite an earlier one that another node still counts on.
 */
export function addToCounter(counter: Counter, dot: Dot, by: Decimal): Counter {
  const writer = formatIncarnation(dot.incarnation);
  const { shares, counted } = counter;
  const [own] = shares.slice(placeOf(shares, writer), placeOf(shares, `${writer}~`)).sort((a, b) => b.counter - a.counter);
  const share = shareOf(own?.name ?? `${writer}:${SHARE_NAMES_FROM + dot.counter}`, dot.counter, addDecimals(own?.sum ?? ZERO, by));
  return { ...counter, shares: withShare(shares, share), counted: addDecimals(counted, by) };
}

export function setCounter(counter: Counter, dot: Dot, stamp: Stamp, value: Decimal): Counter {
  const base = baseAfter(counter, stamp, value);
  const origin = shareOf(`${formatIncarnation(dot.incarnation)}:${SHARE_NAMES_FROM - 1}`, dot.counter, { units: base.order, places: 0 });
  return { ...counter, base, origins: withShare(counter.origins, origin) };
}

/** What a deletion of these counters leaves. Its base outranks only the deleted one, so that a concurrent write of a number stays. */
export function zeroOf(counters: readonly Counter[]): Counter {
  const joined = joinCounters(counters);
  const { shares, base, origins } = joined;
  const cancelled = shares.map(({ name, counter, sum }) => shareOf(name + CANCELLED, counter, negative(sum)));
  const isEmpty = base === undefined || (base.offset.units === 0n && !isSet(joined));
  return { shares, cancelled, counted: ZERO, base: isEmpty ? base : { ...base, offset: ZERO, order: base.order + 1n }, origins };
}

/** A number that was set concurrently with the deletion outlives it. The increments that the deletion has seen still go. */
export function withZero(counter: Counter, zero: Counter): Counter {
  const isSeen = ({ name, counter: at }: Share): boolean => (named(zero.origins, name)?.counter ?? 0) >= at;
  return joinCounters([counter, counter.origins.every(isSeen) ? zero : { ...zero, base: undefined }]);
}

/** The new base outranks the one that it replaces, whatever the clocks say. */
function baseAfter(counter: Counter, stamp: Stamp, value: Decimal): Base {
  const { order = 0n, generation = 0 } = counter.base ?? {};
  const stamped = orderOf(stamp);
  return {
    offset: subtract(value, counter.counted),
    order: stamped > order ? stamped : order + 1n,
    generation: Math.min(Math.max(generation + 1, Math.floor(stamp.ms / 1000)), GENERATION_MAX),
  };
}

function orderOf({ ms, tick }: Stamp): bigint {
  return BigInt(ms) * 0x10000n + BigInt(tick);
}

/**
 * Whether the number that this counter was set to competes with those of its siblings. It does if the sibling's own write has set it, which
 * `stamp` tells, or if it has lost to writers that had not seen it.
 */
export function isCompeting({ base, origins }: Counter, stamp: Stamp | undefined, all: readonly Counter[]): boolean {
  if (base === undefined) return false;
  if (stamp !== undefined && orderOf(stamp) === base.order) return true;
  const higher = all.filter((other) => other.base !== undefined && compareBases(other.base, base) > 0);
  if (higher.length === 0) return false;
  const origin = origins.find(({ sum }) => sum.units === base.order) ?? origins.find(({ sum }) => subtract(sum, base.offset).units === 0n);
  if (origin === undefined) return false;
  const isAtOrAfter = ({ name, counter }: Share): boolean => name.startsWith(origin.name.slice(0, 16)) && counter >= origin.counter;
  return !higher.some((other) => other.origins.some(isAtOrAfter));
}

/** A plain number is a counter that was set before any increment. */
export function counterFrom(dot: Dot, stamp: Stamp, value: Decimal): Counter {
  return { ...EMPTY_COUNTER, origins: [shareOf(formatDot(dot), dot.counter, value)], base: baseAfter(EMPTY_COUNTER, stamp, value) };
}

/** The latest write of each writer that the counter includes, as formatted dots. */
export function writesIn({ shares, origins }: Counter): string[] {
  return [...shares, ...origins].map(({ name, counter }) => `${name.slice(0, 16)}:${counter}`);
}

/** Above any dot's counter, so the name of a share never equals that of an origin. */
const SHARE_NAMES_FROM = 5_000_000_000;

const CANCELLED = "-";

const GENERATION_MAX = 9_999_999_999;

/** The base is stored as two shares with one generation. */
const ORDER = "0000000000000000";
const BALANCE = "0000000000000001";
export const BASE_SHARES = [ORDER, BALANCE];

/** `{"shares":{"<name>":[<counter>,<sum>],…}}`. The sums add up to the counter's value. */
export function encodeCounter({ shares, cancelled, base, origins }: Counter): string {
  const others = [...origins, ...cancelled];
  const rest = base && subtract(base.offset, sumOf(origins));
  if (base !== undefined && rest !== undefined && (base.order > 0n || rest.units !== 0n)) {
    const order = { units: base.order, places: 0 };
    others.push(shareOf(ORDER, base.generation, order), shareOf(BALANCE, base.generation, subtract(rest, order)));
  }
  // All are sorted runs, which the sort only merges.
  const all = others.length === 0 ? shares : [...shares, ...others].sort(byName);
  const texts = all.map(({ text }) => text);
  return START + texts.join(",") + END;
}

/** Undefined if the text is not an encoded counter. */
export function decodeCounter(text: string): Counter | undefined {
  const all = decodeShares(text);
  if (all === undefined) return undefined;
  const [shares, cancelled, origins, register]: [Share[], Share[], Share[], Share[]] = [[], [], [], []];
  for (const share of all) {
    const { name } = share;
    const isOrigin = name.length > 16 && Number(name.slice(17)) < SHARE_NAMES_FROM;
    (BASE_SHARES.includes(name) ? register : isOrigin ? origins : name.endsWith(CANCELLED) ? cancelled : shares).push(share);
  }
  const { counter: generation = 1, sum: order = ZERO } = register.find(({ name }) => name === ORDER) ?? {};
  const base = { offset: addDecimals(sumOf(register), sumOf(origins)), order: order.units, generation };
  const counted = addDecimals(sumOf(shares), sumOf(cancelled));
  return { shares, cancelled, counted, base: register.length + origins.length === 0 ? undefined : base, origins };
}

const START = '{"shares":{';
const END = "}}";
const SHARE = /("([0-9a-f]{16}(?::[1-9][0-9]{0,9})?-?)":\[([1-9][0-9]{0,9}),([^\]]+)\])(?:,(?=")|$)/y;

/** Every release writes this form without white space. */
function decodeShares(json: string): Shares | undefined {
  if (!json.startsWith(START) || !json.endsWith(END)) return undefined;
  const list = json.slice(START.length, -END.length);
  const shares: Share[] = [];
  for (SHARE.lastIndex = 0; SHARE.lastIndex < list.length;) {
    const found = SHARE.exec(list);
    const sum = decimalOf(found?.[4] ?? "");
    if (found === null || sum === undefined) return undefined;
    shares.push({ name: found[2]!, counter: Number(found[3]), sum, text: found[1]! });
  }
  return shares.every(({ name }, at) => at === 0 || shares[at - 1]!.name < name) ? shares : joinShares([shares]);
}

function sumOf(shares: Shares): Decimal {
  let total = ZERO;
  for (const { sum } of shares) total = addDecimals(total, sum);
  return total;
}

function subtract(a: Decimal, b: Decimal): Decimal {
  return addDecimals(a, negative(b));
}

/** Parses JSON text as a safe integer; undefined if it is anything else. */
export function integerOf(json: string): number | undefined {
  const number = /^-?[0-9]/.test(json) ? Number(json) : NaN;
  return Number.isSafeInteger(number) ? number : undefined;
}
