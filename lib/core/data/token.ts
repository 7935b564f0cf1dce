/**
 * A token records which writes of a key a client has seen. A write with the token replaces exactly those, and none that arrived later.
 *
 * If the read has hidden values of a conflict, a second list names those: `<shown>.<hidden>`. A write leaves them in place (store/spared.ts),
 * unless it deletes the key, has a TTL, or resolves the conflict.
 *
 * Clients treat it as opaque. It is sealed with a MAC that also covers the key, because a garbled token or one for another key could delete
 * the wrong values. The digest key is public, so the seal protects only against mistakes.
 */
import { putChars } from "./bytes.ts";
import { Chaskey } from "./chaskey.ts";
import { ByteReader, KEY_BYTES_MAX, readDot } from "./codec.ts";
import type { DigestKey } from "./digest.ts";
import { includesDot, sameDot, type Dot } from "./dot.ts";
import { ConcordError } from "../errors.ts";
import type { EntryKey } from "./layout.ts";

/** Dots per token. If a key has more values, a write with the token leaves the rest in place. */
export const TOKEN_DOTS_MAX = 128;

const DOT_BYTES = 12;
const SEAL_BYTES = 8;

/**
 * The buffer in which all tokens are built: the dot count, the dots, and the key. After hashing, the seal overwrites the key. The token
 * consists of the dots and the seal.
 */
const scratch = Buffer.allocUnsafe(1 + TOKEN_DOTS_MAX * DOT_BYTES + Math.max(KEY_BYTES_MAX, SEAL_BYTES));

export function encodeToken(digestKey: DigestKey, key: EntryKey, dots: readonly Dot[]): string {
  const count = Math.min(dots.length, TOKEN_DOTS_MAX);
  let end = 1;
  for (let i = 0; i < count; i++) {
    const { incarnation, counter } = dots[i]!;
    end = scratch.writeUInt32LE(counter, putChars(scratch, incarnation, end));
  }
  return scratch.toString("base64url", 1, seal(digestKey, key, count));
}

export function withHidden(token: string, digestKey: DigestKey, key: EntryKey, hidden: readonly Dot[]): string {
  return `${token}.${encodeToken(digestKey, key, hidden)}`;
}

/** The first list. Throws `invalid` unless a node of this cluster issued it for this key. */
export function decodeToken(digestKey: DigestKey, key: EntryKey, token: string): Dot[] {
  const end = token.indexOf(".");
  return decodeList(digestKey, key, end === -1 ? token : token.slice(0, end));
}

/** The second list; undefined if the read has hidden nothing. It is empty if only collections were hidden. Throws like `decodeToken`. */
export function decodeHidden(digestKey: DigestKey, key: EntryKey, token: string): Dot[] | undefined {
  const plain = plainToken(token);
  const end = plain.indexOf(".");
  return end === -1 ? undefined : decodeList(digestKey, key, plain.slice(end + 1));
}

function decodeList(digestKey: DigestKey, key: EntryKey, text: string): Dot[] {
  const bytes = Buffer.from(text, "base64url");
  const count = (bytes.length - SEAL_BYTES) / DOT_BYTES;
  const hasValidLength = Number.isInteger(count) && count >= 0 && count <= TOKEN_DOTS_MAX;
  if (hasValidLength) bytes.copy(scratch, 1, 0, count * DOT_BYTES);
  if (!hasValidLength || scratch.compare(bytes, 0, bytes.length, 1, seal(digestKey, key, count)) !== 0) {
    throw new ConcordError("invalid", "the version token was not issued by this cluster for this key; read the key for a new one");
  }
  const dots: Dot[] = [];
  const reader = new ByteReader(bytes.subarray(0, count * DOT_BYTES));
  while (reader.left > 0) dots.push(readDot(reader));
  return dots;
}

/**
 * A client that saves a record sends its contested fields back unchanged, and has not decided on them. So the token of a client that has
 * read all alternatives has a suffix. Its write counts as a choice for each of those fields, and replaces the hidden list too. `some`: the
 * alternatives held only contested members, and so does the write.
 */
export type Resolves = "all" | "some";

export function resolvingToken({
  token,
  contested,
}: {
  readonly token: string;
  readonly contested?: { readonly isPartial: boolean } | undefined;
}): string {
  if (contested === undefined && !token.includes(".")) return token;
  return `${plainToken(token)}.${contested?.isPartial === true ? "some" : "all"}`;
}

export function resolvesOf(token: string): Resolves | undefined {
  return token.endsWith(".all") ? "all" : token.endsWith(".some") ? "some" : undefined;
}

function plainToken(token: string): string {
  return resolvesOf(token) === undefined ? token : token.slice(0, token.lastIndexOf("."));
}

export function tooManyWriters(): ConcordError {
  const message = "the key has changed, and has had more writers than a version token can name; read it again for a new token";
  return new ConcordError("condition-failed", message);
}

/**
 * Seals the dots in `scratch` and returns the end of the seal. Uses Chaskey, because one SHA-256 call takes longer than the rest of a
 * token.
 */
function seal(digestKey: DigestKey, key: EntryKey, count: number): number {
  if (sealer?.digestKey !== digestKey) sealer = { digestKey, chaskey: new Chaskey(digestKey) };
  const { chaskey } = sealer;
  const end = 1 + count * DOT_BYTES;
  scratch[0] = count;
  chaskey.hash(scratch, putChars(scratch, key, end));
  return scratch.writeUInt32LE(chaskey.lanes[1]!, scratch.writeUInt32LE(chaskey.lanes[0]!, end));
}

let sealer: { readonly digestKey: DigestKey; readonly chaskey: Chaskey } | undefined;

/**
 * Builds the dot list of a token. It starts with the writes whose values the key held, and for most keys ends there.
 *
 * Some values, such as counters, combine several writes. Then the first dot is repeated as a separator, followed by the combined writes.
 *
 * `more`: the writes that the `held` writes had seen. It is omitted entirely if it does not fit in a token.
 */
export function seenList(held: readonly Dot[], more: readonly Dot[]): readonly Dot[] {
  const [first] = held;
  if (first === undefined) return held;
  const list = [...held, first];
  for (const dot of more) {
    if (!includesDot(list, dot)) list.push(dot);
    // `asRepeatable` needs room for one more.
    if (list.length >= TOKEN_DOTS_MAX) return held;
  }
  return list;
}

/** The one list of a client that has seen all that these two name. */
export function joinLists(shown: readonly Dot[], hidden: readonly Dot[] | undefined): readonly Dot[] {
  if (hidden === undefined) return shown;
  const held = [...heldDots(shown), ...heldDots(hidden)];
  return hasMoreThanHeld(shown) || hasMoreThanHeld(hidden) ? seenList(held, [...shown, ...hidden]) : held;
}

/** The list for a client that may have to retry its write. The write's dot appears three times to mark this. */
export function asRepeatable(list: readonly Dot[]): readonly Dot[] {
  const held = heldDots(list);
  return held.length === 1 ? [held[0]!, held[0]!, held[0]!, ...list.slice(2)] : list;
}

export function isRepeat([first, second, third]: readonly Dot[]): boolean {
  return third !== undefined && sameDot(first!, second!) && sameDot(first!, third);
}

/** Whether the list has more writes after the held ones. */
export function hasMoreThanHeld(list: readonly Dot[]): boolean {
  return heldDots(list).length < list.length;
}

/** The writes whose values the key held. */
export function heldDots(list: readonly Dot[]): readonly Dot[] {
  const again = list.findIndex((dot, i) => i > 0 && sameDot(dot, list[0]!));
  return again === -1 ? list : list.slice(0, again);
}

/** All writes in the list, each once. */
export function allSeenDots(list: readonly Dot[]): readonly Dot[] {
  const held = heldDots(list);
  return held.length === list.length ? list : [...held, ...list.slice(held.length).filter((dot) => !includesDot(held, dot))];
}
