/** What the parts of a draft share. */
import type { KvValue } from "../interface/kv.ts";
import type { KeyOperation, LocalKv } from "../interface/operation.ts";
import type { PolicyName } from "../policy/names.ts";

export interface DraftOptions {
  /** Reads a key that is not in the draft's snapshot. Without it, such a read throws `elsewhere`. */
  readonly get?: ((key: string) => KvValue | undefined) | undefined;
  /** Adds the keys with a prefix to the read set, if the store has one. */
  readonly addPrefix?: ((prefix: string) => void) | undefined;
  /** Without it, a deletion of what a key does not show is no write. */
  readonly mayHideExpired?: LocalKv["mayHideExpired"] | undefined;
  /** Cluster time. */
  readonly nowMs: () => number;
  /** Like Math.random. */
  readonly random: () => number;
  /** The configured merge policy of a key, which decides whether a JSON value is a hash or a set. */
  readonly policyOf: (key: string) => PolicyName;
  /** Awaited between the steps of a large change. */
  readonly pause?: (() => Promise<void> | undefined) | undefined;
  /** Resolves when no other transaction builds a large write (large-turns.ts). */
  readonly takeLargeTurn?: (() => Promise<void>) | undefined;
  /** The store only puts and deletes. Hashes and sets are then written whole, and other collections are refused. */
  readonly storesWholeValues?: boolean | undefined;
}

export interface DraftedKey {
  /** What the store held when the key was first read. */
  readonly base: KvValue | undefined;
  current: KvValue | undefined;
  /** One operation that turns `base` into `current`; undefined if nothing has changed. */
  operation: KeyOperation | undefined;
}

export type Expiry = Pick<KvValue, "expiresAtMs" | "expiresInMs">;

export const NEVER: Expiry = { expiresAtMs: 0, expiresInMs: undefined };

/** What a value lacks until it is stored. */
export const UNSTORED = { token: "", dot: "", siblings: 1, writer: "", writtenMs: 0 } as const;

export function expiryAfter(ttlMs: number | undefined, nowMs: number): Expiry {
  return ttlMs === undefined ? NEVER : { expiresAtMs: nowMs + ttlMs, expiresInMs: ttlMs };
}
