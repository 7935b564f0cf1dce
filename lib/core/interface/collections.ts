/**
 * Hashes, sets, sorted sets, lists and streams, as commands read and change them ("Collections" in examples/manual/conflicts.md).
 *
 * Read: `collectionOf(kv.get(key), policy)` (lib/core/collections/whole.ts). The value's `tag` and `expiresAtMs` are the collection's.
 * Write: `kv.write([{ key, collection: { type, changes } }])`, with a condition if the changes depend on a read. The receipt reports what
 * each change found, so HSET or LPUSH needs no read. A delete, a touch and a write of a value work on a collection as on any key.
 */
import { ConcordError, type Limit } from "../errors.ts";

export const COLLECTION_TYPES = ["hash", "set", "zset", "list", "stream"] as const;

export type CollectionType = (typeof COLLECTION_TYPES)[number];

export const TYPE_NAMES = { hash: "hash", set: "set", zset: "sorted set", list: "list", stream: "stream" } as const;

/** Whether a collection of this type can be stored as one JSON value, as agreed keys and very long keys are. */
export function canBeWhole(type: CollectionType): type is "hash" | "set" {
  return type === "hash" || type === "set";
}

/** The members of a stream have a format of their own (lib/core/collections/stream.ts). */
export interface CollectionMember {
  /** A field name or an element. In a list: the element's position, which is opaque and sorts in list order. */
  readonly name: Buffer;
  /** The value of a field or of a list element; otherwise empty. */
  readonly value: Buffer;
  /** 0 unless the member is in a sorted set. */
  readonly score: number;
  /** When a field expires, in cluster time; 0 for never. */
  readonly expiresAtMs: number;
  /** The JSON text of the value, or of a set's element, if it was written as JSON. */
  readonly json?: string | undefined;
}

export interface Bound<T> {
  readonly at: T;
  readonly isExclusive?: boolean | undefined;
}

/** `min` and `max` mean the same in both directions. Equal scores are ordered by name. A list's order is by name. */
export type MemberRange = (
  | { readonly by: "name"; readonly min?: Bound<Uint8Array> | undefined; readonly max?: Bound<Uint8Array> | undefined }
  | { readonly by: "score"; readonly min?: Bound<number> | undefined; readonly max?: Bound<number> | undefined }
) & { readonly reverse?: boolean | undefined };

/** A view that reads members on demand. Use it before the next `await`: it is no snapshot. */
export interface Collection {
  readonly type: CollectionType;
  readonly count: number;
  get(name: Uint8Array): CollectionMember | undefined;
  /**
   * Reads as many members as the caller takes. The default is all of them: a sorted set by score, a hash or set of up to 128 members in
   * the order of writing, and the others by name. `wanted`, the number that the caller expects to take, only saves reads.
   */
  members(range?: MemberRange, wanted?: number): Iterable<CollectionMember>;
  /** In a hash, a set or a stream, it takes time in proportion to the result. */
  countIn(range: MemberRange): number;
  /**
   * The members at the indexes `start` to `stop` of the default order, both inclusive. Negative indexes count from the end, as in LRANGE.
   * With `reverse`, index 0 is the last member.
   */
  slice(start: number, stop: number, reverse?: boolean): CollectionMember[];
  /** The member's index in the default order. */
  rank(name: Uint8Array): number | undefined;
  /** Up to `count` distinct members, or exactly `count` if they may repeat. `random` is like Math.random. */
  random(count: number, mayRepeat: boolean, random: () => number): CollectionMember[];
}

export type MemberChange =
  /** Adds or overwrites a member, and counts as an addition even if nothing differs. A field loses its TTL unless `ttlMs` says otherwise. */
  | {
      readonly kind: "set";
      readonly name: Uint8Array;
      readonly value?: Uint8Array | undefined;
      readonly score?: number | undefined;
      /** Instead of `value`: valid, minified JSON text. */
      readonly json?: string | undefined;
      readonly ttlMs?: number | "keep" | undefined;
    }
  | { readonly kind: "remove"; readonly name: Uint8Array }
  /** Adds to a score, or to a field: a number requires a whole number there, and a decimal is given as text. A missing member counts as 0. */
  | { readonly kind: "increment"; readonly name: Uint8Array; readonly by: number | string }
  /** Changes the TTL of a field that exists; undefined means never. */
  | { readonly kind: "expire"; readonly name: Uint8Array; readonly ttlMs: number | undefined }
  | { readonly kind: "push"; readonly end: "left" | "right"; readonly value: Uint8Array; readonly json?: string | undefined }
  /** Adds a list element between two neighbours, given by name. */
  | { readonly kind: "insert"; readonly left: Uint8Array; readonly right: Uint8Array; readonly value: Uint8Array };

/**
 * Changes of one collection, applied in order and atomically. The key keeps its TTL, unless the operation has `ttlMs`, or `touch` without
 * `ttlMs`. A collection that is left empty is deleted. A write can have only one operation on a key whose collection it changes.
 */
export interface CollectionWrite {
  readonly type: CollectionType;
  readonly changes: readonly MemberChange[];
  /** First deletes whatever the key holds, with its TTL. */
  readonly replaces?: boolean | undefined;
  /** Only deletes the members that this node's disk has lost, which makes the others readable again. `type` and `changes` are ignored. */
  readonly dropsLost?: boolean | undefined;
}

/** From this size on, HTTP streams a collection, and lists and explanations give only an estimate of its size. */
export const LARGE_COLLECTION_BYTES = 256 * 1024;

/** The most changes in one write on any machine (write-limits.ts). The node serves nobody else while it applies them. */
export const MEMBERS_AT_ONCE_MAX = 250_000;

export interface CollectionResult {
  /** The number of members afterwards. */
  readonly count: number;
  /** For each change: its member before and after. */
  readonly outcomes: readonly { readonly before: CollectionMember | undefined; readonly after: CollectionMember | undefined }[];
}

export type CollectionErrorReason =
  /** The key holds a value, or a collection of another type. */
  | "wrong-type"
  | "not-an-integer"
  | "not-a-number"
  /** A field's sum would be over 2^53 - 1. */
  | "overflow"
  /** A score would be NaN. */
  | "nan"
  /** The key is stored as a whole value, which cannot hold this type or these bytes. The message says why. */
  | "unsupported";

/** Rejects a write. Nothing of it is applied. */
export class CollectionError extends ConcordError {
  readonly reason: CollectionErrorReason;

  constructor(reason: CollectionErrorReason, message: string, limit?: Limit) {
    super("invalid", message, { limit });
    this.reason = reason;
  }
}
