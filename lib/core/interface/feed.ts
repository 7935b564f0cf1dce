/**
 * The feed tells a reader which keys have changed since its checkpoint (lib/core/feed/PROTOCOL.md). A checkpoint has one position for each
 * part of the keyspace: the only store, each partition of a ring, and etcd.
 */
import type { KvValue } from "./kv.ts";

/** Only its part can read it. Both texts consist of letters, digits, `-`, `_` and `~`. */
export interface FeedPosition {
  readonly head: string;
  /** What rarely changes and may be large, so that a reader need not send it each time. "" if there is none. */
  readonly base: string;
}

export interface FeedRequest {
  readonly prefix: string;
  /** One for each part. Without them, the pages list all keys first. */
  readonly since: readonly FeedPosition[] | undefined;
  /** Of all parts together. */
  readonly limit: number;
  readonly bytesMax: number;
}

/** The present state of a key that may have changed. */
export interface FeedChange<Value = KvValue> {
  readonly key: string;
  /** Undefined if the key is gone. */
  readonly value: Value | undefined;
  readonly token: string;
  /** The key is gone, and still stores something that has expired. */
  readonly isExpired: boolean;
}

export interface FeedPage<Value = KvValue> {
  readonly kind: "page";
  readonly changes: readonly FeedChange<Value>[];
  readonly position: FeedPosition;
  readonly more: boolean;
}

/**
 * - `behind`: this copy lacks writes that the reader has seen.
 * - `foreign`: it has none of them.
 * - `forgotten`: it cannot name all keys that were deleted since.
 * - `unavailable`: it cannot tell now.
 * - `unsupported`: the cluster has no feed.
 */
export interface FeedRefusal {
  readonly kind: "behind" | "foreign" | "forgotten" | "unavailable" | "unsupported";
  readonly why: string;
}

export type FeedOutcome<Value = KvValue> = FeedPage<Value> | FeedRefusal;

/** Some parts of the keyspace, for one prefix. */
export interface FeedSource {
  /** Positions are valid only under the same layout. */
  readonly layout: string;
  readonly parts: number;
  /** No other source has keys with the prefix. */
  readonly hasAll: boolean;
  /** One outcome for each part. Rejects with `malformed` if a position is none. */
  read(request: FeedRequest): Promise<FeedOutcome[]>;
}
