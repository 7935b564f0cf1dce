/**
 * The storage layout of a partitioned node. Each copy of a partition is a complete store (lib/core/data/layout.ts) under a prefix:
 *
 *   P <partition> <row>    a row of that partition's store
 *   Rc <partition>         the state of this node's copy of the partition
 *   Rn                     a note of the ring's state machine
 *   Rp                     the mode: the number of partitions, and the last --copies
 *   Rt                     the layout table (lib/cluster/ring/table.ts)
 *
 * The rows of an unpartitioned store start with lower-case letters, so both layouts can share a storage during a conversion.
 */
import { bytesOfChars, charsOfBytes, malformed } from "../data/bytes.ts";
import type { Partition } from "../data/placement.ts";
import type { StorageKey } from "../ports.ts";

export const PARTITIONED = "P";
export const PARTITIONED_CODE = PARTITIONED.charCodeAt(0);
export const PREFIX_BYTES = 2;
export const MODE: StorageKey = "Rp";
export const NOTE: StorageKey = "Rn";
export const TABLE: StorageKey = "Rt";

export function prefixOf(partition: Partition): string {
  return PARTITIONED + String.fromCharCode(partition);
}

/** Sorts after all rows of a partition: no kind of row is this byte. */
export const ROWS_END = "\xff";

/** The length of a row's partition prefix; 0 if it has none. */
export function prefixBytesOf(key: StorageKey): number {
  return key.charCodeAt(0) === PARTITIONED_CODE && key.length > PREFIX_BYTES ? PREFIX_BYTES : 0;
}

/** The letter of a row's kind, behind any partition prefix, as a character code. */
export function kindOfKey(key: StorageKey): number {
  return key.charCodeAt(prefixBytesOf(key));
}

/** The kinds that a range may contain; `end` is exclusive. If the range lies within one partition, they are those behind the prefix. */
export function kindsIn(from: StorageKey, to: StorageKey): [first: number, end: number, isPrefixed: boolean] {
  const isPrefixed = prefixBytesOf(from) > 0 && prefixBytesOf(to) > 0 && from.charCodeAt(1) === to.charCodeAt(1);
  const at = isPrefixed ? PREFIX_BYTES : 0;
  // A range usually ends at the first byte of the next kind, and then contains no key of that kind.
  const end = to === "" ? 0 : to.charCodeAt(at) + (to.length > at + 1 ? 1 : 0);
  return [from === "" ? 0 : from.charCodeAt(at), end, isPrefixed];
}

/** The partition that a row belongs to, as part of its store or as its state. */
export function partitionOfRow(key: StorageKey): Partition | undefined {
  if (prefixBytesOf(key) > 0) return key.charCodeAt(PARTITIONED.length);
  return key.startsWith(COPY) ? key.charCodeAt(COPY.length) : undefined;
}

const COPY = "Rc";

export function copyAt(partition: Partition): StorageKey {
  return COPY + String.fromCharCode(partition);
}

/** The position of a state in this list is its stored value. */
const COPY_STATES = ["filling", "ready", "closed", "dropping"] as const;

/** Only a `ready` copy serves clients. */
export type CopyState = (typeof COPY_STATES)[number];

export interface CopyRecord {
  readonly state: CopyState;
  /** A byte string that is stored with the state, such as the mark under which the copy was closed. */
  readonly detail: string;
}

export function encodeCopy({ state, detail }: CopyRecord): Uint8Array {
  return bytesOfChars(String.fromCharCode(COPY_STATES.indexOf(state)) + detail);
}

/** Throws `malformed`. */
export function decodeCopy(bytes: Uint8Array): CopyRecord {
  const state = COPY_STATES[bytes[0] ?? -1];
  if (state === undefined) throw malformed("an unknown state of a copy");
  return { state, detail: charsOfBytes(bytes, 1, bytes.length) };
}

/** What makes a node partitioned. Once there is a layout table, its number of copies applies instead. */
export interface RingMode {
  readonly partitions: number;
  readonly copies: number;
}

export function encodeMode({ partitions, copies }: RingMode): Uint8Array {
  return Uint8Array.of(Math.log2(partitions), copies);
}

export function decodeMode(bytes: Uint8Array): RingMode {
  return { partitions: 2 ** bytes[0]!, copies: bytes[1]! };
}
