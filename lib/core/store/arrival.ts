/**
 * Fast path for merging the most common entry from a peer: a key that is new here and has one value.
 *
 * There is nothing to compare such a value with, so only its dot and hash are checked, and its bytes are stored as received. All other
 * entries, including those that must be rejected, take the general path (Store.merge).
 */
import type { MergeOutcome } from "./change.ts";
import { decodeSiblings, INCARNATIONS_MAX, singleSibling, RANGES_MAX } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { contentHashIn, type DigestKey, type Hash128 } from "../data/digest.ts";
import type { Dot, Incarnation } from "../data/dot.ts";
import { NO_SIBLINGS, type Siblings } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import type { WireEntry } from "../wire/message.ts";
import { MERGED_BYTES_MAX } from "./capacity.ts";
import { isFarAhead, type Stamp } from "../data/time.ts";

export class Arrival implements MergeOutcome {
  readonly key: EntryKey;
  readonly record: Uint8Array;
  readonly arrived: Dot;
  #siblings: Siblings | undefined;

  constructor(key: EntryKey, record: Uint8Array, arrived: Dot) {
    this.key = key;
    this.record = record;
    this.arrived = arrived;
  }

  get before(): Siblings {
    return NO_SIBLINGS;
  }

  get after(): Siblings {
    return (this.#siblings ??= decodeSiblings(this.record));
  }

  get theirs(): Siblings {
    return this.after;
  }

  get farAhead(): number {
    return 0;
  }
}

/** The part of the store that the fast path needs. */
export interface ArrivalStore {
  readonly options: { readonly digestKey: DigestKey };
  readonly context: Context;
  readonly incarnation: Incarnation | undefined;
}

/** An arrival, plus data that is only needed while it is being stored. */
export interface ArrivalParts {
  readonly arrival: Arrival;
  readonly stamp: Stamp;
  /** The content hash is the first 16 characters. */
  readonly digest: Hash128;
}

/** Returns undefined if the entry does not qualify for the fast path. Throws `malformed`. */
export function arrivalOf({ key, record, gone }: WireEntry, store: ArrivalStore, nowMs: number): ArrivalParts | undefined {
  if (gone.length > 0 || record.length === 0 || record.length > MERGED_BYTES_MAX) return undefined;
  const single = singleSibling(record);
  if (single === undefined) return undefined;
  const { dot, stamp, expiresAtMs, contentType, touched } = single.head;
  if (touched !== undefined || expiresAtMs !== 0 || isFarAhead(stamp, nowMs)) return undefined;
  const { context, incarnation } = store;
  if (context.has(dot) || dot.incarnation === incarnation) return undefined;
  if (context.incarnationCount >= INCARNATIONS_MAX || context.incarnationCount + context.exceptionCount >= RANGES_MAX) return undefined;
  const digest = contentHashIn(store.options.digestKey, key, contentType, record, single.valueAt);
  for (let i = 0; i < 16; i++) if (digest.charCodeAt(i) !== record[single.digestAt + i]) return undefined;
  return { arrival: new Arrival(key, record, dot), stamp, digest };
}
