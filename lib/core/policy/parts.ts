/**
 * Objects and arrays that are merged part by part: the policies `fields` (properties of an object) and `union` (elements of an array). The
 * value is an observed-remove set: each part carries the dot that added it, and the value carries a version vector.
 *
 * Two values are merged by the same rule as entries (lib/core/data/entry.ts): a part stays if both hold it, or if the other value has never
 * seen it. So removals and concurrent additions both survive.
 *
 * A property can be a counter. Each writer's increments are then a separate part (a share) that only that writer replaces, and the property
 * shows the sum. Setting such a property stores the new number minus the shares, so concurrent increments are added to it.
 *
 * A property can expire. The expiry belongs to the write that set the property, and the later of two writes decides both value and expiry.
 * An expired property is hidden, and the next write removes it.
 *
 * One counter per writer is enough for the version vector, because each write to a key builds on the same writer's earlier ones.
 */
import { compareDots, formatIncarnation, incarnationIn, sameDot, type Dot, type Incarnation } from "../data/dot.ts";
import { validateJson } from "../json/json.ts";
import { compareStamps, type Stamp } from "../data/time.ts";
import { addDecimals, decimalOf, negative, textOfDecimal, ZERO, type Decimal } from "./decimal.ts";
import { comparablePart, elementsOf, isSentBack, propertiesOf, type Property } from "../json/json-parts.ts";

/** A part's name and its JSON text. For an element of a set, both are the element. */
export type Named = Property;

export interface Part extends Named {
  readonly dot: Dot;
  readonly stamp: Stamp;
  /** True if the part is the sum of one writer's increments rather than the value itself. */
  readonly isShare?: boolean;
  /** When the property expires; undefined means never. */
  readonly expiresAtMs?: number;
}

export interface Parts {
  readonly seen: ReadonlyMap<Incarnation, number>;
  readonly parts: readonly Part[];
  /** Recently removed parts, newest first. */
  readonly removed: readonly RemovedPart[];
}

/** The JSON format for the parts of one write: an object's properties or an array's elements. */
export interface PartsFormat {
  /** Returns undefined if the JSON text has a different type. */
  read(json: string): readonly Named[] | undefined;
  write(parts: readonly Named[]): string;
}

/** The parts that survive a merge of these states, including concurrent parts with the same name. */
export function joinParts(states: readonly Parts[]): Part[] {
  if (states.length === 1) return [...states[0]!.parts];
  const holding = states.map((state) => new Set(state.parts.map(identity)));
  const joined = new Map<string, Part>();
  for (const { parts } of states) {
    for (const part of parts) {
      const id = identity(part);
      if (joined.has(id)) continue;
      if (states.every((state, i) => holding[i]!.has(id) || !hasSeen(state, part.dot))) joined.set(id, part);
    }
  }
  const parts = [...joined.values()];
  return [...parts, ...sharesBehindValues(states, holding, parts)];
}

/**
 * A number that was set is stored as its difference from the shares. If a concurrent write removed those shares without having seen the
 * number, they must stay: the difference alone is a number that nobody wrote.
 */
function sharesBehindValues(states: readonly Parts[], holding: readonly ReadonlySet<string>[], joined: readonly Part[]): Part[] {
  if (states.every(({ parts }) => parts.every(({ isShare }) => isShare !== true))) return [];
  const values = latestValues(joined);
  const slotOf = ({ dot, name }: Part): string => dot.incarnation + name;
  const filled = new Set(joined.filter(({ isShare }) => isShare === true).map(slotOf));
  const kept = new Map<string, Part>();
  states.forEach(({ parts }, i) => {
    for (const share of parts) {
      const value = share.isShare === true && !filled.has(slotOf(share)) ? values.get(share.name) : undefined;
      if (value === undefined || !holding[i]!.has(identity(value)) || comparePlaced(share, value) > 0) continue;
      const stays = states.every((state, j) => holding[j]!.has(identity(share)) || !hasSeen(state, value.dot));
      if (stays && share.dot.counter > (kept.get(slotOf(share))?.dot.counter ?? 0)) kept.set(slotOf(share), share);
    }
  });
  return [...kept.values()];
}

/** Removes expired properties. Increments made after the expiry are kept and count from zero. */
export function unexpiredParts(parts: readonly Part[], nowMs: number): readonly Part[] {
  if (parts.every(({ expiresAtMs }) => expiresAtMs === undefined)) return parts;
  const ended = new Map<string, number>();
  for (const { name, expiresAtMs } of latestValues(parts).values())
    if (expiresAtMs !== undefined && expiresAtMs <= nowMs) ended.set(name, expiresAtMs);
  return parts.filter(({ name, isShare, stamp }) => {
    const endMs = ended.get(name);
    return endMs === undefined || (isShare === true && stamp.ms >= endMs);
  });
}

function latestValues(parts: readonly Part[]): Map<string, Part> {
  const latest = new Map<string, Part>();
  for (const part of parts) {
    if (part.isShare === true) continue;
    const other = latest.get(part.name);
    if (other === undefined || comparePlaced(part, other) > 0) latest.set(part.name, part);
  }
  return latest;
}

/** One part for each name: the latest value plus all of its shares. */
export function latestParts(parts: readonly Part[]): Map<string, Part> {
  const latest = latestValues(parts);
  for (const [name, { sum, last }] of countedIn(parts)) {
    const value = latest.get(name);
    const number = value === undefined ? ZERO : numberIn(value);
    // The value may have been concurrently replaced by something that is not a number.
    if (number !== undefined) latest.set(name, { ...(value ?? last), value: textOfDecimal(addDecimals(number, sum)) });
  }
  return latest;
}

/** For each name with different concurrent values: those values, the latest first, each with all shares added. */
export function contestedParts(parts: readonly Part[], nowMs: number): Map<string, Part[]> {
  const contested = new Map<string, Part[]>();
  const latest = latestValues(parts);
  const counted = countedIn(parts);
  const withShares = (part: Part): Part => {
    const shares = counted.get(part.name);
    const number = shares && numberIn(part);
    return number === undefined ? part : { ...part, value: textOfDecimal(addDecimals(number, shares!.sum)) };
  };
  const hidden = parts.filter((part) => part.isShare !== true && part !== latest.get(part.name) && (part.expiresAtMs ?? Infinity) > nowMs);
  for (const part of hidden.sort((a, b) => comparePlaced(b, a)).map(withShares)) {
    const values = contested.get(part.name) ?? [withShares(latest.get(part.name)!)];
    if (!values.some(({ value }) => comparablePart(value) === comparablePart(part.value))) contested.set(part.name, [...values, part]);
  }
  return contested;
}

interface Counted {
  readonly sum: Decimal;
  readonly last: Part;
}

const NONE_COUNTED: ReadonlyMap<string, Counted> = new Map();

/** The sum of the shares for each name. */
function countedIn(parts: readonly Part[]): ReadonlyMap<string, Counted> {
  if (parts.every(({ isShare }) => isShare !== true)) return NONE_COUNTED;
  const counted = new Map<string, Counted>();
  for (const part of parts) {
    if (part.isShare !== true) continue;
    const other = counted.get(part.name);
    const sum = addDecimals(other?.sum ?? ZERO, numberIn(part) ?? ZERO);
    counted.set(part.name, { sum, last: other === undefined || comparePlaced(part, other.last) > 0 ? part : other.last });
  }
  return counted;
}

/** Parses the part as a number. Also accepts a numeric string. */
export function numberIn({ value }: Pick<Named, "value">): Decimal | undefined {
  return decimalOf(value.startsWith('"') ? value.slice(1, -1) : value);
}

/** What a writer had seen when it wrote. */
export interface WriterSeen {
  /** The highest counter seen for each incarnation. */
  readonly seen: ReadonlyMap<Incarnation, number>;
  /** True if the writer had seen nothing from other incarnations; false if that is unknown. */
  readonly isWhole: boolean;
}

export interface PartsWrite {
  /** The states that the replica currently holds. */
  readonly held: readonly Parts[];
  /** A writer can only remove, or write back unchanged, the parts that it had seen. */
  readonly writerSeen: WriterSeen;
  readonly value: readonly Named[];
  /** Expiry times by property name; 0 means never. These properties count as written even if their value is unchanged. */
  readonly expiries?: ReadonlyMap<string, number> | undefined;
  /** The same holds for the contested properties. Each keeps the expiry of the value that the writer has chosen. */
  readonly resolves?: boolean | undefined;
  readonly dot: Dot;
  readonly stamp: Stamp;
}

/**
 * The state after a write, as if the write had been applied to the version that the writer read and then merged with the current state.
 * Parts that the writer sent back unchanged do not count as written: they stay as they are, or stay removed. Parts that the writer had not
 * seen are kept.
 */
export function writeParts({ held, writerSeen, value, expiries, resolves, dot, stamp }: PartsWrite): Parts {
  const joined = unexpiredParts(joinParts(held), stamp.ms);
  const removed = joinRemoved(held.map((state) => state.removed));
  const counted = countedIn(joined);
  const wasSeen = (part: Part): boolean => hasSeen(writerSeen, part.dot);
  const asRead = latestParts(joined.filter(wasSeen));
  const resolved = resolves === true ? contestedParts(joined.filter(wasSeen), stamp.ms) : undefined;
  const own: Part[] = [];
  const kept = new Set<string>();
  /**
   * If the writer has seen more than this replica, a held part may also exist elsewhere under a dot that now counts as seen. The part is
   * then added again under the new dot, so that it survives.
   */
  const heldSeen = highest(held);
  const hasReadMore = [...writerSeen.seen].some(([incarnation, counter]) => counter > (heldSeen.get(incarnation) ?? 0));
  /** Counters that this write sets. Their shares are kept, and subtracted from the new value. */
  const set = new Set<string>();
  for (const part of new Map(value.map((named) => [named.name, named])).values()) {
    const shares = counted.get(part.name);
    const rivals = resolved?.get(part.name);
    const expiresAtMs = expiries?.get(part.name) ?? (rivals && (rivals.find((rival) => isSame(part, rival))?.expiresAtMs ?? 0));
    if (expiresAtMs === undefined && isSame(part, asRead.get(part.name))) {
      kept.add(part.name);
      if (hasReadMore && shares === undefined) own.push({ ...part, dot, stamp });
    } else if (expiresAtMs !== undefined || !wasRemovedSinceRead(part, removed, writerSeen)) {
      const number = shares && numberIn(part);
      if (number !== undefined) set.add(part.name);
      const rest = number && textOfDecimal(addDecimals(number, negative(shares.sum)));
      own.push({ ...part, value: rest ?? part.value, dot, stamp, ...expiryOf(expiresAtMs, stamp) });
    } else if (shares !== undefined) kept.add(part.name);
  }
  // Consider all concurrent parts of a name, not only the latest: a writer that removes one may not have seen the others.
  const stays = (part: Part): boolean => kept.has(part.name) || !wasSeen(part) || (part.isShare === true && set.has(part.name));
  const left = joined
    .filter((part) => !stays(part))
    .map((part) => removalOf(dot, part, counted.has(part.name) ? asRead.get(part.name) : part));
  const seen = highest([{ seen: heldSeen }, writerSeen]).set(dot.incarnation, dot.counter);
  return { seen, parts: [...joined.filter(stays), ...own], removed: [...left, ...removed].slice(0, REMOVED_MAX) };
}

export interface PartsIncrement {
  readonly held: readonly Parts[];
  /** Amounts by property name. */
  readonly increments: ReadonlyMap<string, Decimal>;
  readonly dot: Dot;
  readonly stamp: Stamp;
}

/** The state after incrementing properties. */
export function incrementParts({ held, increments, dot, stamp }: PartsIncrement): Parts {
  const joined = unexpiredParts(joinParts(held), stamp.ms);
  const shown = latestParts(joined);
  const isReplaced = (part: Part): boolean =>
    part.isShare === true && part.dot.incarnation === dot.incarnation && increments.has(part.name);
  const replaced = joined.filter(isReplaced);
  const own = [...increments].map(([name, by]): Part => {
    const before = replaced.filter((part) => part.name === name).map((part) => numberIn(part) ?? ZERO);
    return { name, value: textOfDecimal(before.reduce(addDecimals, by)), dot, stamp, isShare: true };
  });
  const left = replaced.map((part) => removalOf(dot, part, shown.get(part.name)));
  const removed = joinRemoved(held.map((state) => state.removed));
  const seen = highest(held).set(dot.incarnation, dot.counter);
  return { seen, parts: [...joined.filter((part) => !isReplaced(part)), ...own], removed: [...left, ...removed].slice(0, REMOVED_MAX) };
}

/** `shown`: the part as a reader saw it. */
function removalOf(by: Dot, { dot, ...part }: Part, shown: Named = part): RemovedPart {
  return { dot, by, hash: hashOfPart(shown) };
}

/** Whether the part existed when the writer read the value, and another write has removed it since. */
function wasRemovedSinceRead(part: Named, removed: readonly RemovedPart[], writerSeen: WriterSeen): boolean {
  if (removed.length === 0) return false;
  const hash = hashOfPart(part);
  return removed.some((one) => one.hash === hash && hasSeen(writerSeen, one.dot) && !mayHaveSeen(writerSeen, one.by));
}

/**
 * Real ticks are below 0x10000, so the higher bits of the stored tick carry metadata: one bit marks a share, and the bits above it hold the
 * TTL in tenths of a second since the write.
 */
const SHARE_TICKS = 0x10000;
const EXPIRY_TICKS = 0x20000;
const EXPIRY_UNIT_MS = 100;

/** Twenty years, which still fits into the stored tick. */
export const PART_TTL_MS_MAX = 20 * 365 * 86_400_000;

function markOf({ isShare, expiresAtMs, stamp }: Part): number {
  const units = expiresAtMs === undefined ? 0 : Math.round((expiresAtMs - stamp.ms) / EXPIRY_UNIT_MS);
  return units * EXPIRY_TICKS + (isShare === true ? SHARE_TICKS : 0);
}

/** Rounds the expiry to a value that the stored tick can represent. */
function expiryOf(atMs: number | undefined, { ms }: Stamp): Pick<Part, "expiresAtMs"> {
  if (atMs === undefined || atMs === 0) return {};
  const units = Math.ceil(Math.min(Math.max(atMs - ms, EXPIRY_UNIT_MS), PART_TTL_MS_MAX) / EXPIRY_UNIT_MS);
  return { expiresAtMs: ms + units * EXPIRY_UNIT_MS };
}

function placedAt(dot: Dot, { ms, tick }: Stamp): Omit<Part, "name" | "value"> {
  const units = Math.floor(tick / EXPIRY_TICKS);
  return {
    ...{ dot, stamp: { ms, tick: tick % SHARE_TICKS } },
    ...(tick % EXPIRY_TICKS >= SHARE_TICKS && { isShare: true }),
    ...(units > 0 && { expiresAtMs: ms + units * EXPIRY_UNIT_MS }),
  };
}

/** Groups the parts by write: `{"seen":{"<incarnation>":7},"by":[["<incarnation>",7,<ms>,<tick>,{…}],…]}`. */
export function encodeParts({ seen, parts, removed }: Parts, format: PartsFormat): string {
  const writes = new Map<string, Part[]>();
  let last: Part | undefined;
  let together: Part[] = [];
  for (const part of parts) {
    // The parts of one write are usually adjacent.
    if (last === undefined || !isOfSameWrite(part, last)) {
      const write = nameOfWrite(part);
      together = writes.get(write) ?? [];
      if (together.length === 0) writes.set(write, together);
    }
    together.push(part);
    last = part;
  }
  const by = [...[...writes].map(([write, its]) => `[${write},${format.write(its)}]`), ...encodeRemoved(removed, format.write([]))];
  if (writes.size > 1 && contestedParts(parts, 0).size > 0) by.push(elementOf(NO_WRITE, 0, format.write([])));
  const counters = [...seen].map(([incarnation, counter]) => `"${formatIncarnation(incarnation)}":${counter}`).sort();
  return `{"seen":{${counters.join(",")}},"by":[${by.join(",")}]}`;
}

/** A value with contested parts ends with a removal of nothing, so that the store can index it without decoding it. */
const NO_WRITE: Dot = { incarnation: incarnationIn("0".repeat(16)), counter: 1 };
export const CONTESTED_END = `${elementOf(NO_WRITE, 0, "{}")}]}`;

function isOfSameWrite(a: Part, b: Part): boolean {
  return a.dot === b.dot && a.stamp === b.stamp && a.isShare === b.isShare && a.expiresAtMs === b.expiresAtMs;
}

function nameOfWrite(part: Part): string {
  const { dot, stamp } = part;
  return `"${formatIncarnation(dot.incarnation)}",${dot.counter},${stamp.ms},${stamp.tick + markOf(part)}`;
}

/** Returns undefined if the text is not output of encodeParts. */
export function decodeParts(text: string, format: PartsFormat): Parts | undefined {
  const checked = validateJson(text);
  if (!checked.ok) return undefined;
  const [seenText, byText, ...others] = propertiesOf(checked.text) ?? [];
  if (seenText?.name !== '"seen"' || byText?.name !== '"by"' || others.length > 0) return undefined;
  const seen = new Map<Incarnation, number>();
  for (const { name, value } of propertiesOf(seenText.value) ?? []) {
    const dot = readDot(name, value);
    if (dot === undefined) return undefined;
    seen.set(dot.incarnation, dot.counter);
  }
  const parts: Part[] = [];
  const removed: RemovedPart[] = [];
  let by: Dot | undefined;
  for (const one of elementsOf(byText.value) ?? []) {
    const write = readWrite(one, format);
    if (write === undefined) return undefined;
    const { named, dot, stamp } = write;
    // Avoid the spread where possible: it is several times slower, and there may be thousands of parts.
    if (stamp.tick < SHARE_TICKS) for (const { name, value } of named) parts.push({ name, value, dot, stamp });
    else for (const part of named) parts.push({ ...part, ...placedAt(dot, stamp) });
    if (named.length > 0) continue;
    if (stamp.ms === 0) by = dot;
    else if (by !== undefined) removed.push({ dot, by, hash: stamp.ms });
  }
  return { seen, parts, removed };
}

function readWrite(text: string, format: PartsFormat): { named: readonly Named[]; dot: Dot; stamp: Stamp } | undefined {
  const [name = "", counter = "", ms = "", tick = "", value = "", ...others] = elementsOf(text) ?? [];
  const dot = readDot(name, counter);
  const named = format.read(value);
  if (dot === undefined || named === undefined || others.length > 0 || !COUNT.test(ms) || !COUNT.test(tick)) return undefined;
  return { named, dot, stamp: { ms: Number(ms), tick: Number(tick) } };
}

/** Parses a dot from the JSON texts of its incarnation and counter. */
export function readDot(name: string, counter: string): Dot | undefined {
  if (name !== lastRead?.name) lastRead = INCARNATION.test(name) ? { name, incarnation: incarnationIn(name.slice(1, -1)) } : undefined;
  return lastRead !== undefined && COUNT.test(counter) ? { incarnation: lastRead.incarnation, counter: Number(counter) } : undefined;
}

/** Caches the last incarnation, because most parts of a value have the same writer. */
let lastRead: { readonly name: string; readonly incarnation: Incarnation } | undefined;

const INCARNATION = /^"[0-9a-f]{16}"$/;
const COUNT = /^(0|[1-9][0-9]{0,14})$/;

function isSame(written: Named, read: Named | undefined): boolean {
  return read !== undefined && isSentBack(written.value, read.value);
}

function identity({ name, dot }: Part): string {
  return `${dot.incarnation}${dot.counter} ${name}`;
}

function hasSeen({ seen }: Pick<WriterSeen, "seen">, dot: Dot): boolean {
  return (seen.get(dot.incarnation) ?? 0) >= dot.counter;
}

/** In case of doubt the dot counts as seen. The part is then added again, so nothing is lost. */
function mayHaveSeen(writerSeen: WriterSeen, dot: Dot): boolean {
  return hasSeen(writerSeen, dot) || (!writerSeen.isWhole && !writerSeen.seen.has(dot.incarnation));
}

function comparePlaced(a: Part, b: Part): number {
  return compareStamps(a.stamp, b.stamp) || compareDots(a.dot, b.dot);
}

/** The pointwise maximum of the version vectors. */
export function highest(states: readonly Pick<WriterSeen, "seen">[]): Map<Incarnation, number> {
  const seen = new Map<Incarnation, number>();
  for (const state of states) {
    for (const [incarnation, counter] of state.seen) if (counter > (seen.get(incarnation) ?? 0)) seen.set(incarnation, counter);
  }
  return seen;
}

/**
 * A part that was recently removed or replaced.
 *
 * A client that changes one property sends the whole object back, including parts that another client has removed since the read. Without
 * this record they would be added again. Only the last few removals are kept; a forgotten part counts as new.
 *
 * They are stored among the writes as writes without parts. The removing write comes first, followed by the
 * original write of each part, with a hash in place of the timestamp.
 */
export interface RemovedPart {
  /** The write that added the part. */
  readonly dot: Dot;
  /** The write that removed it. */
  readonly by: Dot;
  /** Hash of its name and value. */
  readonly hash: number;
}

/** At most about 1.5 KB of text. */
const REMOVED_MAX = 32;

/** Concatenates the lists without duplicates. */
function joinRemoved(lists: readonly (readonly RemovedPart[])[]): RemovedPart[] {
  const joined: RemovedPart[] = [];
  for (const one of lists.flat()) if (!joined.some((other) => other.hash === one.hash && sameDot(other.dot, one.dot))) joined.push(one);
  return joined;
}

/** 48 bits, and never 0. A new part is mistaken for a removed one with a probability of 2^-43. */
export function hashOfPart({ name, value }: Property): number {
  const text = `${name}:${comparablePart(value)}`;
  let low = 0x811c9dc5;
  let high = 0x9747b28c;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    low = Math.imul(low ^ code, 0x01000193);
    high = Math.imul(high ^ code, 0x85ebca6b);
    high ^= high >>> 13;
  }
  low ^= low >>> 15;
  return ((high ^ (low >>> 3)) & 0xffff) * 2 ** 32 + (Math.imul(low, 0xc2b2ae35) >>> 0) || 1;
}

/** Encodes removals as elements of `by`. `none` is the text for a write without parts. */
function encodeRemoved(removed: readonly RemovedPart[], none: string): string[] {
  const texts: string[] = [];
  let last: Dot | undefined;
  for (const { dot, by, hash } of removed.slice(0, REMOVED_MAX)) {
    if (last === undefined || !sameDot(last, by)) texts.push(elementOf(by, 0, none));
    texts.push(elementOf(dot, hash, none));
    last = by;
  }
  return texts;
}

function elementOf({ incarnation, counter }: Dot, hash: number, none: string): string {
  return `["${formatIncarnation(incarnation)}",${counter},${hash},0,${none}]`;
}
