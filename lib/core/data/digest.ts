/**
 * Digests: short hashes by which two stores of any size are compared.
 *
 * The digest of a store is the SUM of the hashes of its parts, modulo 2^128 (AdHash, Bellare and Micciancio, 1997). A sum does not depend
 * on the order, and a part can be subtracted again. So each write updates it at once, and it can be computed in advance what the digest
 * will be after a repair.
 *
 * A store has two of them. `root` is the sum over the contents: equal on all nodes that hold the same data, however it came about.
 * `dotRoot` is the sum over the names of the writes (dot.ts): equal if two nodes hold the very same writes.
 *
 * All hashes use the key of the cluster. Without it nobody can construct other data with the same sum. Contents are hashed with SHA-256,
 * cut to 128 bits; the short names of writes with Chaskey-12, which takes a tenth of the time.
 *
 * This is the only file that imports object-hash, which makes the hash that people see.
 */
import { hash } from "node:crypto";
import objectHash from "object-hash";
import { putChars, uint32At } from "./bytes.ts";
import { Chaskey } from "./chaskey.ts";
import type { Incarnation } from "./dot.ts";
import { ConcordError } from "../errors.ts";
import { canonicalJson, validateJson } from "../json/json.ts";

/** Sixteen bytes, one a character. */
export type Hash128 = string;

/** Sixteen secret bytes shared by a cluster. Nodes with different keys never find their digests equal. */
export type DigestKey = Uint8Array;

/** Used when a cluster has no key: the digests then guard against accidents, not against an attacker. */
export const DEFAULT_DIGEST_KEY: DigestKey = Buffer.from("concord-no-key-1", "latin1");

export class Digest {
  /** Least significant lane first. */
  readonly #lanes = new Uint32Array(4);

  static fromHash(hash128: Hash128): Digest {
    const digest = new Digest();
    digest.add(hash128);
    return digest;
  }

  add(hash128: Hash128): void {
    let carry = 0;
    for (let lane = 0; lane < 4; lane++) {
      const sum = this.#lanes[lane]! + laneOf(hash128, lane) + carry;
      this.#lanes[lane] = sum;
      carry = sum > 0xffff_ffff ? 1 : 0;
    }
  }

  /** Adds the hash that stands in these bytes, or with -1 subtracts it. */
  addAt(bytes: Uint8Array, at: number, sign: 1 | -1): void {
    const lanes = this.#lanes;
    let carry = 0;
    for (let lane = 0; lane < 4; lane++) {
      const sum = lanes[lane]! + sign * uint32At(bytes, at + 4 * lane) + carry;
      lanes[lane] = sum;
      carry = Math.floor(sum / 2 ** 32);
    }
  }

  addDot(hasher: DotHasher): void {
    const sums = hasher.lanes;
    let carry = 0;
    for (let lane = 0; lane < 4; lane++) {
      const sum = this.#lanes[lane]! + sums[lane]! + carry;
      this.#lanes[lane] = sum;
      carry = sum > 0xffff_ffff ? 1 : 0;
    }
  }

  subtractDot(hasher: DotHasher): void {
    const sums = hasher.lanes;
    let borrow = 0;
    for (let lane = 0; lane < 4; lane++) {
      const difference = this.#lanes[lane]! - sums[lane]! - borrow;
      this.#lanes[lane] = difference;
      borrow = difference < 0 ? 1 : 0;
    }
  }

  subtract(hash128: Hash128): void {
    let borrow = 0;
    for (let lane = 0; lane < 4; lane++) {
      const difference = this.#lanes[lane]! - laneOf(hash128, lane) - borrow;
      this.#lanes[lane] = difference;
      borrow = difference < 0 ? 1 : 0;
    }
  }

  clone(): Digest {
    const copy = new Digest();
    copy.#lanes.set(this.#lanes);
    return copy;
  }

  get isZero(): boolean {
    return this.#lanes.every((lane) => lane === 0);
  }

  equals(other: Digest): boolean {
    return this.#lanes.every((lane, i) => lane === other.#lanes[i]);
  }

  toHash(): Hash128 {
    return charsOfLanes(this.#lanes);
  }

  toHex(): string {
    return Buffer.from(this.toHash(), "latin1").toString("hex");
  }
}

/** The hash of one sibling's content. `key` is the entry's key as a byte string. Throws `malformed` for text that is no JSON. */
export function contentHash(digestKey: DigestKey, key: string, contentType: string, value: Uint8Array): Hash128 {
  return contentHashIn(digestKey, key, contentType, value, 0).slice(0, 16);
}

/** The same for a value that is what `bytes` hold from `from` on. Of the answer the first sixteen characters count: to cut them off takes its time. */
export function contentHashIn(digestKey: DigestKey, key: string, contentType: string, bytes: Uint8Array, from: number): string {
  const hashed = hashOfContent(digestKey, key, contentType, bytes, from, contentType === "");
  return hashed ?? hashOfContent(digestKey, key, "", canonicalBytes(bytes.subarray(from)), 0, false)!;
}

/** Undefined only when the value is to be `plain`, and is not. */
function hashOfContent(
  digestKey: DigestKey,
  key: string,
  contentType: string,
  bytes: Uint8Array,
  from: number,
  plain: boolean,
): string | undefined {
  const value = from === 0 ? bytes : bytes.subarray(from);
  if (plain && !isPlainJson(value)) return undefined;
  const valueBytes = value.length;
  const size = 24 + key.length + 3 * contentType.length + valueBytes;
  const buffer = size <= scratch.length ? scratch : Buffer.allocUnsafe(size);
  buffer.set(digestKey, 0);
  buffer[16] = CONTENT_TAG;
  buffer[17] = key.length;
  buffer[18] = key.length >>> 8;
  const typeAt = putChars(buffer, key, 19);
  const typeBytes = contentType === "" ? 0 : putType(buffer, typeAt + 2, contentType);
  buffer[typeAt] = typeBytes;
  buffer[typeAt + 1] = typeBytes >>> 8;
  const valueAt = typeAt + 2 + typeBytes;
  buffer.set(value, valueAt);
  return hash("sha256", beginning(buffer, valueAt + valueBytes), "binary");
}

/** Most values have the media type of the one before. */
let lastType = { text: "", bytes: Buffer.alloc(0) };

/** Returns how many bytes it takes. */
function putType(target: Buffer, at: number, text: string): number {
  if (text !== lastType.text) lastType = { text, bytes: Buffer.from(text, "utf8") };
  target.set(lastType.bytes, at);
  return lastType.bytes.length;
}

/**
 * JSON text without an object and without an escape is its own canonical form, so that most values are hashed as they are. Short ones are gone through here,
 * because two native calls cost as much as some hundred bytes.
 */
function isPlainJson(value: Uint8Array): boolean {
  if (value.length > 128) return !value.includes(OPENING_BRACE) && !value.includes(BACKSLASH);
  for (let i = 0; i < value.length; i++) if (value[i] === OPENING_BRACE || value[i] === BACKSLASH) return false;
  return true;
}

/** The hash of one dot. */
export function dotHash(digestKey: DigestKey, incarnation: Incarnation, counter: number): Hash128 {
  if (sharedHasher?.digestKey !== digestKey) sharedHasher = new DotHasher(digestKey);
  sharedHasher.hash(incarnation, counter);
  return charsOfLanes(sharedHasher.lanes);
}

/** Hashes dots into four lanes of its own, least significant first, so that a sum takes them without a string in between. */
export class DotHasher {
  readonly digestKey: DigestKey;
  readonly #chaskey: Chaskey;
  /** That of the last dot, and its two words. */
  #incarnation = "";
  readonly #halves = new Int32Array(2);

  constructor(digestKey: DigestKey) {
    this.digestKey = digestKey;
    this.#chaskey = new Chaskey(digestKey);
  }

  get lanes(): Uint32Array {
    return this.#chaskey.lanes;
  }

  hash(incarnation: Incarnation, counter: number): void {
    const halves = this.#halves;
    if (incarnation !== this.#incarnation) {
      this.#incarnation = incarnation;
      halves[0] = laneOf(incarnation, 0);
      halves[1] = laneOf(incarnation, 1);
    }
    this.#chaskey.hashWords(halves[0]!, halves[1]!, counter);
  }
}

let sharedHasher: DotHasher | undefined;

function charsOfLanes(lanes: Uint32Array): Hash128 {
  return Buffer.from(lanes.buffer, lanes.byteOffset, lanes.byteLength).toString("latin1");
}

/** The first eight bytes of the keyed hash of some bytes: to compare contexts and keys, and to tag what a key holds. */
export function shortHash(digestKey: DigestKey, bytes: Uint8Array): string {
  const size = 17 + bytes.length;
  const buffer = size <= scratch.length ? scratch : Buffer.allocUnsafe(size);
  buffer.set(digestKey, 0);
  buffer[16] = SHORT_TAG;
  buffer.set(bytes, 17);
  return hash("sha256", buffer.subarray(0, size), "binary").slice(0, 8);
}

/** The one hash that people compare: over the store's contents alone, so that equal data has equal hashes. 40 hexadecimal digits. */
export function storeHash(root: Digest, count: number): string {
  return objectHash({ root: root.toHex(), count }, { respectType: false });
}

const CONTENT_TAG = 1;
const SHORT_TAG = 3;
const scratch = Buffer.allocUnsafe(4096);

/** A view costs as much as a fifth of the hash; the first so many bytes are kept as one when they were asked for once. */
const VIEWS_TO = 512;
const views = new Array<Buffer | undefined>(VIEWS_TO).fill(undefined);

function beginning(buffer: Buffer, length: number): Buffer {
  if (buffer !== scratch || length >= VIEWS_TO) return buffer.subarray(0, length);
  return (views[length] ??= scratch.subarray(0, length));
}

const OPENING_BRACE = 0x7b;
const BACKSLASH = 0x5c;

function canonicalBytes(json: Uint8Array): Uint8Array {
  try {
    return Buffer.from(canonicalJson(minified(Buffer.from(json.buffer, json.byteOffset, json.byteLength).toString("utf8"))), "utf8");
  } catch (cause) {
    throw new ConcordError("malformed", "a value that is said to be JSON and is not", { cause });
  }
}

/**
 * White space outside of strings stands at an end or beside one of these marks. A string may look the same, and is then walked for
 * nothing; no space that counts is ever missed.
 */
const SPACED = /^[ \t\n\r]|[ \t\n\r]$|[[{:,][ \t\n\r]|[ \t\n\r][\]}:,]/;

/** What was written as bytes may have spaces between its parts (api/v1), and is stored and handed on with them. */
function minified(text: string): string {
  if (!SPACED.test(text)) return text;
  const checked = validateJson(text);
  if (!checked.ok) throw new Error(checked.problem);
  return checked.text;
}

function laneOf(hash128: Hash128, lane: number): number {
  const at = 4 * lane;
  return (
    (hash128.charCodeAt(at) |
      (hash128.charCodeAt(at + 1) << 8) |
      (hash128.charCodeAt(at + 2) << 16) |
      (hash128.charCodeAt(at + 3) << 24)) >>>
    0
  );
}
