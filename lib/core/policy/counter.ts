/**
 * A counter that several nodes can increment and set at the same time. Its value is a base plus one share for each writer.
 *
 * The shares form a PN-counter (Shapiro and others, 2011): only its writer changes a share, so a merge takes the newer version of each.
 * The base is a last-writer-wins register. Setting the counter stores the new value minus the shares seen so far, so after any merge the
 * counter shows the latest value that was set plus the increments which that write had not seen.
 *
 * The stored format is a flat list of named shares. Versions 0.1.0 and 0.2.0 merge it by name and add it up, so everything else is encoded
 * as shares that give them the same total. Version 0.1.0 cannot read fractions: it stores and forwards such a counter, but cannot show it.
 */
import { formatDot, formatIncarnation, type Dot } from "../data/dot.ts";
import type { Stamp } from "../data/time.ts";
import { validateJson } from "../json/json.ts";
import { addDecimals, decimalOf, negative, textOfDecimal, ZERO, type Decimal } from "./decimal.ts";
import { elementsOf, propertiesOf } from "../json/json-parts.ts";

interface Share {
  /** The counter of the dot that last changed the share. */
  readonly counter: number;
  /** Unbounded, because large shares can add up to a small total. */
  readonly sum: Decimal;
}

type Shares = ReadonlyMap<string, Share>;

interface Base {
  /** The value that was set, minus the shares that the write had seen. */
  readonly offset: Decimal;
  /** The write's timestamp as one number; the highest wins. 0 for a base that an older version stored without one. */
  readonly order: bigint;
  /** Takes the place of `order` for older versions, which compare at most ten digits. */
  readonly generation: number;
}

export interface Counter {
  readonly shares: Shares;
  readonly base: Base | undefined;
  /** The plain numbers that counting started from, by dot. Older versions recognise a starting number by this name, and count it once. */
  readonly origins: Shares;
}

export const EMPTY_COUNTER: Counter = { shares: new Map(), base: undefined, origins: new Map() };

export function joinCounters(counters: readonly Counter[]): Counter {
  if (counters.length === 1) return counters[0]!;
  const bases = counters.flatMap(({ base }) => base ?? []);
  const latest = bases.toSorted(compareBases).at(-1);
  return {
    shares: joinShares(counters.map(({ shares }) => shares)),
    base: latest && { ...latest, generation: Math.max(...bases.map(({ generation }) => generation)) },
    origins: joinShares(counters.map(({ origins }) => origins)),
  };
}

function joinShares(lists: readonly Shares[]): Shares {
  const joined = new Map<string, Share>();
  for (const shares of lists) {
    for (const [name, share] of shares) if (share.counter > (joined.get(name)?.counter ?? 0)) joined.set(name, share);
  }
  return joined;
}

function compareBases(a: Base, b: Base): number {
  return Number(a.order - b.order) || Number(subtract(a.offset, b.offset).units);
}

export function totalOf({ base, shares }: Counter): Decimal {
  return addDecimals(base?.offset ?? ZERO, sumOf(shares));
}

/**
 * A share is named by the dot that started it. A writer that starts again from zero, after a deletion or an expiry, thus gets a new share,
 * and cannot overwrite an earlier one that another node still counts on.
 */
export function addToCounter(counter: Counter, dot: Dot, by: Decimal): Counter {
  const writer = formatIncarnation(dot.incarnation);
  const own = [...counter.shares].filter(([name]) => name.startsWith(writer)).sort(([, a], [, b]) => b.counter - a.counter);
  const [name, share] = own[0] ?? [`${writer}:${SHARE_NAMES_FROM + dot.counter}`, undefined];
  return { ...counter, shares: new Map(counter.shares).set(name, { counter: dot.counter, sum: addDecimals(share?.sum ?? ZERO, by) }) };
}

/** The new base outranks the one that it replaces, whatever the clocks say. */
export function setCounter(counter: Counter, stamp: Stamp, value: Decimal): Counter {
  const { order = 0n, generation = 0 } = counter.base ?? {};
  const stamped = BigInt(stamp.ms) * 0x10000n + BigInt(stamp.tick);
  const base = {
    offset: subtract(value, sumOf(counter.shares)),
    order: stamped > order ? stamped : order + 1n,
    generation: Math.min(Math.max(generation + 1, Math.floor(stamp.ms / 1000)), GENERATION_MAX),
  };
  return { ...counter, base };
}

/** A plain number is a counter that was set before any increment. */
export function counterFrom(dot: Dot, stamp: Stamp, value: Decimal): Counter {
  return setCounter({ ...EMPTY_COUNTER, origins: new Map([[formatDot(dot), { counter: dot.counter, sum: value }]]) }, stamp, value);
}

/** The latest write of each writer that the counter includes, as formatted dots. */
export function writesIn({ shares, origins }: Counter): string[] {
  return [...shares, ...origins].map(([name, { counter }]) => `${name.slice(0, 16)}:${counter}`);
}

/** Above any dot's counter, so the name of a share never equals that of an origin. */
const SHARE_NAMES_FROM = 5_000_000_000;

const GENERATION_MAX = 9_999_999_999;

/** The base is stored as two shares with one generation, which older versions therefore keep or replace together. */
const ORDER = "0000000000000000";
const BALANCE = "0000000000000001";
export const BASE_SHARES = [ORDER, BALANCE];

/** `{"shares":{"<name>":[<counter>,<sum>],…}}`. The sums add up to the counter's value. */
export function encodeCounter({ shares, base, origins }: Counter): string {
  const all = new Map([...shares, ...origins]);
  const rest = base && subtract(base.offset, sumOf(origins));
  if (base !== undefined && rest !== undefined && (base.order > 0n || rest.units !== 0n)) {
    const order = { units: base.order, places: 0 };
    all.set(ORDER, { counter: base.generation, sum: order }).set(BALANCE, { counter: base.generation, sum: subtract(rest, order) });
  }
  const texts = [...all].map(([name, { counter, sum }]) => `"${name}":[${counter},${textOfDecimal(sum)}]`).sort();
  return `{"shares":{${texts.join(",")}}}`;
}

/** Undefined if the text is not an encoded counter. */
export function decodeCounter(text: string): Counter | undefined {
  const checked = validateJson(text);
  const [only, ...others] = checked.ok ? (propertiesOf(checked.text) ?? []) : [];
  if (only?.name !== '"shares"' || others.length > 0) return undefined;
  const shares = new Map<string, Share>();
  const origins = new Map<string, Share>();
  const register = new Map<string, Share>();
  for (const { name: quoted, value } of propertiesOf(only.value) ?? []) {
    const [counter = "", sum = "", ...more] = elementsOf(value) ?? [];
    const number = decimalOf(sum);
    if (!NAME.test(quoted) || !COUNTER.test(counter) || number === undefined || more.length > 0) return undefined;
    const name = quoted.slice(1, -1);
    const isOrigin = name.length > 16 && Number(name.slice(17)) < SHARE_NAMES_FROM;
    (BASE_SHARES.includes(name) ? register : isOrigin ? origins : shares).set(name, { counter: Number(counter), sum: number });
  }
  if (register.size + origins.size === 0) return { shares, base: undefined, origins };
  const { counter: generation = 1, sum: order = ZERO } = register.get(ORDER) ?? {};
  return { shares, base: { offset: addDecimals(sumOf(register), sumOf(origins)), order: order.units, generation }, origins };
}

const NAME = /^"[0-9a-f]{16}(:[1-9][0-9]{0,9})?"$/;
const COUNTER = /^[1-9][0-9]{0,9}$/;

function sumOf(shares: Shares): Decimal {
  let total = ZERO;
  for (const { sum } of shares.values()) total = addDecimals(total, sum);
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
