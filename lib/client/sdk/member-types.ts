/** The client's public types for the types of keys and the members of collections. */

/** A `string` is any single value: JSON, text or bytes. A `zset` is a sorted set. */
export type KeyType = "string" | "counter" | "hash" | "list" | "set" | "zset" | "stream";

/**
 * A hash has `name` and `value`, a set `name`, a sorted set `name` and `score`, a list `id` and `value`, and a stream `id` and `fields`.
 * The texts are what a Redis client sees. Bytes that are not UTF-8 are U+FDD0, `base64:` and their base64.
 */
export interface Member {
  readonly name?: string | undefined;
  /** A list element's id is opaque, and stays the same when other elements come and go. */
  readonly id?: string | undefined;
  readonly value?: string | undefined;
  readonly score?: number | undefined;
  /** Names and values in turn. */
  readonly fields?: readonly string[] | undefined;
  /** Remaining time to live of a hash's field. */
  readonly expiresInMs?: number | undefined;
}

export interface MembersOptions {
  readonly signal?: AbortSignal | undefined;
  /** Start at the far end. */
  readonly reverse?: boolean | undefined;
  /** A Redis pattern such as `user:*`, for the name. In a list it is for the value, and in a stream for the id. */
  readonly match?: string | undefined;
}

export interface MemberPageOptions extends MembersOptions {
  /** From 1 to 1,000. Default: 100. */
  readonly limit?: number | undefined;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | undefined;
}

export interface MemberPage {
  readonly type: KeyType;
  /** The number of members in the whole collection. A string or a counter has none. */
  readonly count: number;
  readonly members: readonly Member[];
  /** Undefined on the last page. A short or empty page need not be the last. */
  readonly cursor: string | undefined;
  readonly etag: string;
  readonly token: string;
  readonly siblings: number;
  readonly expiresInMs: number | undefined;
}

export interface MemberChanges {
  readonly type: Exclude<KeyType, "string" | "counter">;
  /** Members to add or overwrite. A list element without an `id` is pushed, and a stream's record without one gets the time. */
  readonly set?: readonly Member[] | undefined;
  /** Names, or the ids of a list or a stream. */
  readonly remove?: readonly string[] | undefined;
  /** Where a list's elements are pushed. Default: `"right"`. */
  readonly end?: "left" | "right" | undefined;
}

export interface ChangeOptions {
  /** How many nodes must have the change on disk before the call resolves. Default: 1. */
  readonly copies?: number;
  readonly signal?: AbortSignal | undefined;
}

export interface MembersChanged {
  /** The number of members afterwards. */
  readonly count: number;
  readonly added: number;
  readonly removed: number;
  /** The ids of a stream's new records. */
  readonly ids?: readonly string[];
}

export interface MemberCalls<K = string> {
  /** Reads one page, at a cost that does not depend on the collection's size. Returns undefined if the key does not exist. */
  memberPage(key: K, options?: MemberPageOptions): Promise<MemberPage | undefined>;
  /**
   * Iterates over a collection of any size, fetching pages as needed. A hash or a set is ordered by name, and a sorted set by score.
   * Rejects with `wrong-type` for a string or a counter.
   */
  members(key: K, options?: MembersOptions): AsyncIterable<Member>;
  /**
   * Applies up to 1,000 changes atomically, removals first, and creates the key if it is missing. Rejects with `wrong-type` if the key holds
   * another type. If the response is lost, the call is not retried.
   */
  changeMembers(key: K, changes: MemberChanges, options?: ChangeOptions): Promise<MembersChanged>;
}
