/**
 * Objects and arrays that are merged part by part: the policies `fields` (properties of an object) and `union` (elements of an array). For
 * each part it is stored which write put it there, and for the whole which writes it has seen.
 *
 * Two such values are merged by the same rule as keys are (data/entry.ts): a part stays if both hold it, or if the other one has never
 * seen it. So what one side removed stays removed, and what the other side added meanwhile stays too.
 *
 * A property can be counted with. What each writer has added to it is then a part of its own beside the value, which only that writer replaces, and the
 * property shows the sum. To set such a number is to write what is lacking to it, so that what others add meanwhile is added to the new one.
 *
 * A property may expire. Its time belongs to the write that has put it there: of two such writes the later decides over both. What has expired is not shown,
 * and goes with the next write.
 *
 * Which writes were seen is kept as one number for each writer. That suffices, because each write to a key builds on the earlier ones of
 * the same writer.
 */
import { compareDots, formatIncarnation, incarnationIn, sameDot, type Dot, type Incarnation } from "../data/dot.ts";
import { validateJson } from "../json/json.ts";
import { compareStamps, type Stamp } from "../data/time.ts";
import { addDecimals, decimalOf, negative, textOfDecimal, ZERO, type Decimal } from "./decimal.ts";
import { canonicalPart, elementsOf, propertiesOf, type Property } from "./slices.ts";

/** What a part is called, and its JSON text. For an element of a set both are the element. */
export type Named = Property;

export interface Part extends Named {
  readonly dot: Dot;
  readonly stamp: Stamp;
  /** It is not the value, but what one writer has added to that. */
  readonly isShare?: boolean;
  /** Of a property; undefined when it never does. */
  readonly expiresAtMs?: number;
}

export interface Parts {
  readonly seen: ReadonlyMap<Incarnation, number>;
  readonly parts: readonly Part[];
  /** The last first. */
  readonly taken: readonly Taken[];
}

/** How the parts of one write are written down: as an object's properties or as an array's elements. */
export interface PartsForm {
  /** Undefined when the JSON text is of another form. */
  read(json: string): readonly Named[] | undefined;
  write(parts: readonly Named[]): string;
}

/** The parts that stay when all of these meet, those of one name that were put there concurrently included. In no state's order but its own. */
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

/** Without properties whose time has come. What was added to one since then counts from nothing. */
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

/** One part for each name: the one that was put there last, with all that was added to it. */
export function latestParts(parts: readonly Part[]): Map<string, Part> {
  const latest = latestValues(parts);
  for (const [name, { sum, last }] of countedIn(parts)) {
    const value = latest.get(name);
    const number = value === undefined ? ZERO : numberIn(value);
    // Somebody has written a text meanwhile.
    if (number !== undefined) latest.set(name, { ...(value ?? last), value: textOfDecimal(addDecimals(number, sum)) });
  }
  return latest;
}

interface Counted {
  readonly sum: Decimal;
  readonly last: Part;
}

const NONE_COUNTED: ReadonlyMap<string, Counted> = new Map();

/** What was added to each name. */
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

/** Also of a string that is a number. */
export function numberIn({ value }: Pick<Named, "value">): Decimal | undefined {
  return decimalOf(value.startsWith('"') ? value.slice(1, -1) : value);
}

/** What a writer had seen when it wrote. */
export interface WriterSeen {
  /** Of each incarnation, up to which write. */
  readonly seen: ReadonlyMap<Incarnation, number>;
  /** Of the other incarnations it had seen nothing. Otherwise that is not known. */
  readonly isWhole: boolean;
}

export interface PartsWrite {
  /** All that the replica holds. */
  readonly held: readonly Parts[];
  /** Only of what it had seen can the writer have left something out on purpose, or given it back. */
  readonly sight: WriterSeen;
  readonly value: readonly Named[];
  /** By names, when these properties expire; 0 for never. They count as written, also with the same value. */
  readonly expiries?: ReadonlyMap<string, number> | undefined;
  readonly dot: Dot;
  readonly stamp: Stamp;
}

/**
 * The value after a write: what would come of it if the writer had written beside what it had read, and that had met what is held. Parts that
 * it gave back as it had read them are not its own: they stay as they are, or gone. What it had not seen stays.
 */
export function writeParts({ held, sight, value, expiries, dot, stamp }: PartsWrite): Parts {
  const joined = unexpiredParts(joinParts(held), stamp.ms);
  const taken = joinTaken(held.map((state) => state.taken));
  const counted = countedIn(joined);
  const wasSeen = (part: Part): boolean => hasSeen(sight, part.dot);
  const then = latestParts(joined.filter(wasSeen));
  const own: Part[] = [];
  const kept = new Set<string>();
  /** Then a part that is held may be elsewhere by another write as well, which counts as seen from now on: by this one it stays. */
  const here = highest(held);
  const hasReadMore = [...sight.seen].some(([incarnation, counter]) => counter > (here.get(incarnation) ?? 0));
  /** Numbers that were set: what was added before stays, and the new value lacks as much. */
  const set = new Set<string>();
  for (const part of new Map(value.map((named) => [named.name, named])).values()) {
    const shares = counted.get(part.name);
    const expiresAtMs = expiries?.get(part.name);
    if (expiresAtMs === undefined && isSame(part, then.get(part.name))) {
      kept.add(part.name);
      if (hasReadMore && shares === undefined) own.push({ ...part, dot, stamp });
    } else if (expiresAtMs !== undefined || !wasGivenBack(part, taken, sight)) {
      const number = shares && numberIn(part);
      if (number !== undefined) set.add(part.name);
      const rest = number && textOfDecimal(addDecimals(number, negative(shares.sum)));
      own.push({ ...part, value: rest ?? part.value, dot, stamp, ...expiryOf(expiresAtMs, stamp) });
    } else if (shares !== undefined) kept.add(part.name);
  }
  // All that were put there concurrently, not the latest alone: who removes one of them has not seen the others.
  const stays = (part: Part): boolean => kept.has(part.name) || !wasSeen(part) || (part.isShare === true && set.has(part.name));
  const left = joined.filter((part) => !stays(part)).map((part) => takenBy(dot, part, counted.has(part.name) ? then.get(part.name) : part));
  const seen = highest([{ seen: here }, sight]).set(dot.incarnation, dot.counter);
  return { seen, parts: [...joined.filter(stays), ...own], taken: [...left, ...taken].slice(0, TAKEN_MAX) };
}

export interface PartsIncrement {
  readonly held: readonly Parts[];
  /** By name. */
  readonly increments: ReadonlyMap<string, Decimal>;
  readonly dot: Dot;
  readonly stamp: Stamp;
}

/** The value after something was added to numbers in it. */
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
  const left = replaced.map((part) => takenBy(dot, part, shown.get(part.name)));
  const taken = joinTaken(held.map((state) => state.taken));
  const seen = highest(held).set(dot.incarnation, dot.counter);
  return { seen, parts: [...joined.filter((part) => !isReplaced(part)), ...own], taken: [...left, ...taken].slice(0, TAKEN_MAX) };
}

/** `shown`: what a reader had of it. */
function takenBy(by: Dot, { dot, ...part }: Part, shown: Named = part): Taken {
  return { dot, by, hash: hashOfPart(shown) };
}

/** It was there when the writer read, and somebody has taken it out since. */
function wasGivenBack(part: Named, taken: readonly Taken[], sight: WriterSeen): boolean {
  if (taken.length === 0) return false;
  const hash = hashOfPart(part);
  return taken.some((one) => one.hash === hash && hasSeen(sight, one.dot) && !mayHaveSeen(sight, one.by));
}

/**
 * No time has so many ticks: so much more mark what was added, and above that stands when a property expires, in tenths of a second since it was written. Nodes
 * of older releases keep such parts as they are. Of a number that is counted with they show the last part, and nothing expires there.
 */
const SHARE_TICKS = 0x10000;
const EXPIRY_TICKS = 0x20000;
const EXPIRY_UNIT_MS = 100;

/** Twenty years, for which there is room in the number. */
export const PART_TTL_MS_MAX = 20 * 365 * 86_400_000;

function markOf({ isShare, expiresAtMs, stamp }: Part): number {
  const units = expiresAtMs === undefined ? 0 : Math.round((expiresAtMs - stamp.ms) / EXPIRY_UNIT_MS);
  return units * EXPIRY_TICKS + (isShare === true ? SHARE_TICKS : 0);
}

/** As it can be written down. */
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

/** Parts of one write together: `{"seen":{"<incarnation>":7},"by":[["<incarnation>",7,<ms>,<tick>,{…}],…]}`. */
export function encodeParts({ seen, parts, taken }: Parts, form: PartsForm): string {
  const writes = new Map<string, Part[]>();
  let last: Part | undefined;
  let together: Part[] = [];
  for (const part of parts) {
    // Parts of one write mostly stand together.
    if (last === undefined || !isOfSameWrite(part, last)) {
      const write = nameOfWrite(part);
      together = writes.get(write) ?? [];
      if (together.length === 0) writes.set(write, together);
    }
    together.push(part);
    last = part;
  }
  const by = [...[...writes].map(([write, its]) => `[${write},${form.write(its)}]`), ...encodeTaken(taken, form.write([]))];
  const sight = [...seen].map(([incarnation, counter]) => `"${formatIncarnation(incarnation)}":${counter}`).sort();
  return `{"seen":{${sight.join(",")}},"by":[${by.join(",")}]}`;
}

function isOfSameWrite(a: Part, b: Part): boolean {
  return a.dot === b.dot && a.stamp === b.stamp && a.isShare === b.isShare && a.expiresAtMs === b.expiresAtMs;
}

function nameOfWrite(part: Part): string {
  const { dot, stamp } = part;
  return `"${formatIncarnation(dot.incarnation)}",${dot.counter},${stamp.ms},${stamp.tick + markOf(part)}`;
}

/** Undefined for what no writeParts made. */
export function decodeParts(text: string, form: PartsForm): Parts | undefined {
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
  const taken: Taken[] = [];
  let by: Dot | undefined;
  for (const one of elementsOf(byText.value) ?? []) {
    const write = readWrite(one, form);
    if (write === undefined) return undefined;
    const { named, dot, stamp } = write;
    // Member by member where that is enough: a spread takes several times as long, and there may be thousands.
    if (stamp.tick < SHARE_TICKS) for (const { name, value } of named) parts.push({ name, value, dot, stamp });
    else for (const part of named) parts.push({ ...part, ...placedAt(dot, stamp) });
    if (named.length > 0) continue;
    if (stamp.ms === 0) by = dot;
    else if (by !== undefined) taken.push({ dot, by, hash: stamp.ms });
  }
  return { seen, parts, taken };
}

function readWrite(text: string, form: PartsForm): { named: readonly Named[]; dot: Dot; stamp: Stamp } | undefined {
  const [name = "", counter = "", ms = "", tick = "", value = "", ...others] = elementsOf(text) ?? [];
  const dot = readDot(name, counter);
  const named = form.read(value);
  if (dot === undefined || named === undefined || others.length > 0 || !COUNT.test(ms) || !COUNT.test(tick)) return undefined;
  return { named, dot, stamp: { ms: Number(ms), tick: Number(tick) } };
}

/** An incarnation and a counter as the texts above hold them. */
export function readDot(name: string, counter: string): Dot | undefined {
  if (name !== lastRead?.name) lastRead = INCARNATION.test(name) ? { name, incarnation: incarnationIn(name.slice(1, -1)) } : undefined;
  return lastRead !== undefined && COUNT.test(counter) ? { incarnation: lastRead.incarnation, counter: Number(counter) } : undefined;
}

/** Most writes of a value are by the same one. */
let lastRead: { readonly name: string; readonly incarnation: Incarnation } | undefined;

const INCARNATION = /^"[0-9a-f]{16}"$/;
const COUNT = /^(0|[1-9][0-9]{0,14})$/;

function isSame(a: Named, b: Named | undefined): boolean {
  return b !== undefined && (a.value === b.value || canonicalPart(a.value) === canonicalPart(b.value));
}

function identity({ name, dot }: Part): string {
  return `${dot.incarnation}${dot.counter} ${name}`;
}

function hasSeen({ seen }: Pick<WriterSeen, "seen">, dot: Dot): boolean {
  return (seen.get(dot.incarnation) ?? 0) >= dot.counter;
}

/** What is not known is taken for seen: then a part counts as put in anew, and nothing is lost. */
function mayHaveSeen(sight: WriterSeen, dot: Dot): boolean {
  return hasSeen(sight, dot) || (!sight.isWhole && !sight.seen.has(dot.incarnation));
}

function comparePlaced(a: Part, b: Part): number {
  return compareStamps(a.stamp, b.stamp) || compareDots(a.dot, b.dot);
}

/** Of each incarnation the latest write that any of them has seen. */
export function highest(states: readonly Pick<WriterSeen, "seen">[]): Map<Incarnation, number> {
  const seen = new Map<Incarnation, number>();
  for (const state of states) {
    for (const [incarnation, counter] of state.seen) if (counter > (seen.get(incarnation) ?? 0)) seen.set(incarnation, counter);
  }
  return seen;
}

/**
 * A part that was lately removed or replaced.
 *
 * A client that changes one property sends the whole object back, and with it parts that somebody else has removed since the client read
 * it. Without this memory they would count as added again. The last few are enough; a part that is forgotten counts as new.
 *
 * In the stored text they stand among the writes, as writes without parts, which a node of the first release passes over: first the write
 * that removed them, then for each the write that had put it there, with a hash in place of the time.
 */
export interface Taken {
  /** The write that had put it there. */
  readonly dot: Dot;
  /** The write that took it out. */
  readonly by: Dot;
  /** Of its name and value. */
  readonly hash: number;
}

/** Some 1.5 KB of text at the most. */
const TAKEN_MAX = 32;

/** Those of several values, each once, the last of each first. */
function joinTaken(lists: readonly (readonly Taken[])[]): Taken[] {
  const joined: Taken[] = [];
  for (const one of lists.flat()) if (!joined.some((other) => other.hash === one.hash && sameDot(other.dot, one.dot))) joined.push(one);
  return joined;
}

/** 48 bits, and never 0: a part that is new passes for one that was taken out once in 2^43 times. */
function hashOfPart({ name, value }: Property): number {
  const text = `${name}:${canonicalPart(value)}`;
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

/** As the elements of `by` in a stored text (parts.ts). `none`: how it writes that a write has no parts. */
function encodeTaken(taken: readonly Taken[], none: string): string[] {
  const texts: string[] = [];
  let last: Dot | undefined;
  for (const { dot, by, hash } of taken.slice(0, TAKEN_MAX)) {
    if (last === undefined || !sameDot(last, by)) texts.push(elementOf(by, 0, none));
    texts.push(elementOf(dot, hash, none));
    last = by;
  }
  return texts;
}

function elementOf({ incarnation, counter }: Dot, hash: number, none: string): string {
  return `["${formatIncarnation(incarnation)}",${counter},${hash},0,${none}]`;
}
