/**
 * The members of a stream: one for each record, the head, and those of its consumer groups (groups/group-members.ts).
 *
 * A record's name is its id, followed by a suffix that keeps it apart from a concurrent record with the same id. Its value is its fields.
 * The head remembers what removed records leave behind. It exists from the first removal on, and keeps an emptied stream in the store.
 */
import { ByteReader, ByteWriter } from "../data/bytes.ts";
import { ConcordError } from "../errors.ts";
import { wholeRecordSuffix } from "./ids.ts";

/**
 * The milliseconds in the upper 64 bits, and the sequence number in the lower. Key a Map or Set by `formatStreamId`: V8 hashes only the
 * lower 64 bits of a bigint, so all ids that end in -0 would collide.
 */
export type StreamId = bigint;

export const ID_PART_MAX = 2n ** 64n - 1n;
export const STREAM_ID_MAX: StreamId = 2n ** 128n - 1n;

export function streamId(ms: bigint, sequence: bigint): StreamId {
  return (ms << 64n) | sequence;
}

export function formatStreamId(id: StreamId): string {
  return `${id >> 64n}-${id & ID_PART_MAX}`;
}

/** Parses `<ms>-<sequence>`, or `<ms>` if there is a default `sequence`. */
export function parseStreamId(text: string, sequence?: bigint): StreamId | undefined {
  const [, first, second] = /^(\d{1,40})(?:-(\d{1,40}))?$/.exec(text) ?? [];
  const ms = first === undefined ? undefined : BigInt(first);
  const last = second === undefined ? sequence : BigInt(second);
  return ms === undefined || last === undefined || ms > ID_PART_MAX || last > ID_PART_MAX ? undefined : streamId(ms, last);
}

/** Sorts before all records. */
export const HEAD_NAME = "!";

/** Sorts after all suffixes. */
export const AFTER_SUFFIXES = "~";

/** Each part of the id is hexadecimal, after a letter for its length: `a` for one digit. So names sort like ids. */
const LENGTH_BASE = 0x60;

export function recordName(id: StreamId, suffix: string): string {
  const ms = (id >> 64n).toString(16);
  const sequence = (id & ID_PART_MAX).toString(16);
  return String.fromCharCode(LENGTH_BASE + ms.length) + ms + String.fromCharCode(LENGTH_BASE + sequence.length) + sequence + suffix;
}

/** Names the records of a stream that is written whole, in order. Nodes that write the same stream then write the same entries. */
export function createRecordNamer(): (id: StreamId, value: Uint8Array) => string {
  const counts = new Map<string, number>();
  return (id, value) => {
    const key = formatStreamId(id);
    const earlier = counts.get(key) ?? 0;
    counts.set(key, earlier + 1);
    return recordName(id, wholeRecordSuffix(earlier, value));
  };
}

export function idInName(name: string): StreamId {
  const middle = 1 + name.charCodeAt(0) - LENGTH_BASE;
  const end = middle + 1 + name.charCodeAt(middle) - LENGTH_BASE;
  return streamId(BigInt(`0x${name.slice(1, middle)}`), BigInt(`0x${name.slice(middle + 1, end)}`));
}

/** `words`: each field's name and value. A name may occur twice. */
export function encodeFields(words: readonly Uint8Array[]): Buffer {
  const writer = new ByteWriter(words.reduce((sum, word) => sum + word.length + 5, 0));
  for (const word of words) writer.bytes(word);
  return writer.view();
}

export function decodeFields(value: Uint8Array): Buffer[] {
  const words: Buffer[] = [];
  for (const reader = new ByteReader(value); reader.left > 0;) words.push(reader.bytes(reader.left));
  return words;
}

export interface StreamHead {
  /** The stream's last id is this or that of its last record, whichever is higher. */
  readonly lastId: StreamId;
  /** The highest id that XDEL has removed. */
  readonly maxDeletedId: StreamId;
  /** How many records were removed. */
  readonly removed: number;
}

export const NO_HEAD: StreamHead = { lastId: 0n, maxDeletedId: 0n, removed: 0 };

export function encodeHead({ lastId, maxDeletedId, removed }: StreamHead): Buffer {
  return Buffer.from(`${lastId.toString(16)} ${maxDeletedId.toString(16)} ${removed}`, "latin1");
}

export function decodeHead({ buffer, byteOffset, length }: Uint8Array): StreamHead {
  const [lastId, maxDeletedId, removed] = Buffer.from(buffer, byteOffset, length).toString("latin1").split(" ");
  return { lastId: BigInt(`0x${lastId}`), maxDeletedId: BigInt(`0x${maxDeletedId}`), removed: Number(removed) };
}

export function higherId(a: StreamId, b: StreamId): StreamId {
  return a > b ? a : b;
}

/** Concurrent heads count as the maximum of each part. Two nodes that trim the same records thus count them once. */
export function joinHeads(a: StreamHead, b: StreamHead): StreamHead {
  return {
    lastId: higherId(a.lastId, b.lastId),
    maxDeletedId: higherId(a.maxDeletedId, b.maxDeletedId),
    removed: Math.max(a.removed, b.removed),
  };
}

/** Throws `invalid` unless every node can read this member. */
export function checkStreamMember(name: string, value: Buffer): void {
  const isValid = name === HEAD_NAME ? /^([\da-f]{1,32} ){2}\d{1,16}$/.test(value.toString("latin1")) : isRecord(name, value);
  if (!isValid) throw new ConcordError("invalid", "this is no record of a stream; add records with XADD");
}

function isRecord(name: string, value: Buffer): boolean {
  try {
    const { length } = decodeFields(value);
    return length > 0 && length % 2 === 0 && /^[a-p][0-p]{3,60}$/.test(name) && name.startsWith(recordName(idInName(name), ""));
  } catch {
    return false;
  }
}
