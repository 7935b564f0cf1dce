/**
 * Member ids and sort keys. Both are byte strings, one byte per character, so `<` compares them in the collection's order.
 *
 * A member's id is its name. A long name is cut and followed by its hash, so that the id fits into a key. A list element's id is its
 * position, a number, followed by a suffix. A push takes its position from the clock, and a random suffix keeps it apart from the pushes of
 * other nodes. A list that is written whole takes both from its content, so that writing it twice writes the same entries.
 */
import { hash } from "node:crypto";
import { charsOfBytes } from "../data/bytes.ts";
import { ConcordError } from "../errors.ts";
import type { CollectionType } from "../interface/collections.ts";

/** Names that share this many bytes are ordered by their hashes. */
export const NAME_BYTES_INLINE = 192;

/** Sorts after every id and sort key. */
export const END = "\u0100";

export function idOf(type: CollectionType, name: Uint8Array): string {
  if (type === "list" || name.length <= NAME_BYTES_INLINE) return charsOfBytes(name, 0, name.length);
  return charsOfBytes(name, 0, NAME_BYTES_INLINE) + hash("sha256", name, "base64url").slice(0, 22);
}

/** What the ids of all names with this prefix start with. */
export function idPrefixOf(prefix: Uint8Array): string {
  return charsOfBytes(prefix, 0, Math.min(prefix.length, NAME_BYTES_INLINE));
}

export function isHashed(type: CollectionType, id: string): boolean {
  return type !== "list" && id.length > NAME_BYTES_INLINE;
}

export const SCORE_BYTES = 8;

const scratch = Buffer.alloc(SCORE_BYTES);

/** The bits of a double, changed so that they sort like the number. */
export function scoreChars(score: number): string {
  scratch.writeDoubleBE(score === 0 ? 0 : score);
  if (score < 0) for (let i = 0; i < SCORE_BYTES; i++) scratch[i]! ^= 0xff;
  else scratch[0]! ^= 0x80;
  return scratch.toString("latin1");
}

/** The score at the start of a sort key. */
export function scoreIn(sortKey: string): number {
  const isNegative = sortKey.charCodeAt(0) < 0x80;
  for (let i = 0; i < SCORE_BYTES; i++) scratch[i] = sortKey.charCodeAt(i) ^ (isNegative ? 0xff : 0);
  if (!isNegative) scratch[0]! ^= 0x80;
  return scratch.readDoubleBE();
}

/** The first sort key after all members with this score. No score's bits are all ones. */
export function afterScore(score: number): string {
  const chars = scoreChars(score).replace(/\xff+$/, "");
  return chars.slice(0, -1) + String.fromCharCode(chars.charCodeAt(chars.length - 1) + 1);
}

/** Bounds on the positions in a list. They need not be tight. */
export interface Ends {
  readonly low: number;
  readonly high: number;
}

const BASE = 64;
const ZERO_DIGIT = 0x30;
const POSITION_DIGITS = 9;
/** Enough to number the changes of one write. */
const RUN_DIGITS = 3;
const MIDDLE = 2 ** 52;
const POSITIONS_PER_MS = 1024;
const LIST_ID_BYTES_MAX = 400;

export const NO_ENDS: Ends = { low: MIDDLE, high: MIDDLE };

/** Seven digits. The first leaves equal room on both sides for insertions. The last is not 0, so there is always room before an id. */
export function suffixOf(random32: number): string {
  return digitsOf(BASE / 2 - 1, 1) + digitsOf(random32 * 2 + 1, 6);
}

/** The suffix of a stream's record that is written whole, after this many others with the same id. */
export function wholeRecordSuffix(earlier: number, value: Uint8Array): string {
  return digitsOf(earlier, RUN_DIGITS) + suffixFrom(value);
}

function suffixFrom(content: Uint8Array | string): string {
  return suffixOf(hash("sha256", content, "buffer").readUInt32BE());
}

/** The id of the element at this index of a list that is written whole. Pushes on any node go to its ends. */
export function wholeListId(index: number, value: Uint8Array): string {
  return digitsOf(MIDDLE + index, POSITION_DIGITS) + suffixFrom(value);
}

/** Ids for consecutive elements between two others, or at an end of the list. Equal arguments give equal ids. Throws `too-large`. */
export function idsBetween(left: string | undefined, right: string | undefined, values: readonly Uint8Array[]): string[] {
  const end = right === undefined ? Infinity : positionOf(right);
  const start = left === undefined ? Math.min(MIDDLE, end - values.length) : positionOf(left) + 1;
  if (start + values.length <= end) return values.map((value, at) => wholeListId(start - MIDDLE + at, value));
  const suffixes = values.map((value, at) => digitsOf(at, RUN_DIGITS) + suffixFrom(value));
  const gap = idBetween(left!, right!, suffixes[0]!).slice(0, -suffixes[0]!.length);
  return suffixes.map((suffix) => gap + suffix);
}

export function pushedId(end: "left" | "right", { low, high }: Ends, nowMs: number, suffix: string): string {
  const distance = Math.floor(nowMs) * POSITIONS_PER_MS;
  const position = end === "right" ? Math.max(high + 1, MIDDLE + distance) : Math.min(low - 1, MIDDLE - distance);
  return digitsOf(position, POSITION_DIGITS) + suffix;
}

function positionOf(id: string): number {
  let position = 0;
  for (let i = 0; i < POSITION_DIGITS; i++) position = position * BASE + Math.max(0, digitAt(id, i));
  return Math.min(position, Number.MAX_SAFE_INTEGER);
}

/** `ends`: undefined for the first element. */
export function endsWith(ends: Ends | undefined, id: string): Ends {
  const position = positionOf(id);
  return { low: Math.min(ends?.low ?? position, position), high: Math.max(ends?.high ?? position, position) };
}

/** The part of a range of ids in which a list with these ends can have elements. */
export function withinEnds({ low, high }: Ends, from: string, to: string): readonly [from: string, to: string] {
  const first = low > 0 ? digitsOf(low - 1, POSITION_DIGITS) : "";
  const last = high < Number.MAX_SAFE_INTEGER ? digitsOf(high + 1, POSITION_DIGITS) : END;
  return [from > first ? from : first, to < last ? to : last];
}

/** An id between two others. Throws `too-large`, but not before 1,500 insertions into one gap. */
export function idBetween(left: string, right: string, suffix: string): string {
  let id = "";
  for (let at = 0, isBounded = true; at + suffix.length < LIST_ID_BYTES_MAX; at++) {
    const below = digitAt(left, at);
    const above: number = isBounded ? digitAt(right, at) : BASE;
    if (above - below > 1) return id + digitsOf(Math.floor((below + above) / 2), 1) + suffix;
    const digit = Math.max(0, below);
    id += digitsOf(digit, 1);
    isBounded &&= digit === above;
  }
  throw new ConcordError(
    "too-large",
    "too many elements were inserted at this place of the list; copy the list to another key to renumber it",
    { limit: "list-position" },
  );
}

/** Whether a client's bytes can be a position. */
export function isListId(id: string): boolean {
  return id.length <= LIST_ID_BYTES_MAX && /^[0-o]+$/.test(id);
}

/** -1 after the end. */
function digitAt(id: string, at: number): number {
  return at < id.length ? id.charCodeAt(at) - ZERO_DIGIT : -1;
}

function digitsOf(number: number, length: number): string {
  let digits = "";
  for (let rest = number; digits.length < length; rest = Math.floor(rest / BASE))
    digits = String.fromCharCode(ZERO_DIGIT + (rest % BASE)) + digits;
  return digits;
}
