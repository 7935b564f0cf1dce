/**
 * The quick way to take over a key from a peer, for the most frequent case: the key is new here and has one value.
 *
 * There is nothing to compare such a value with. So only its name and its hash are checked, and its bytes are stored as they came.
 * Everything else, and everything that has to be refused, goes the general way (Store.merge).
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

/** The store, as far as it is needed here. */
export interface ArrivalStore {
  readonly options: { readonly digestKey: DigestKey };
  readonly context: Context;
  /** The identity under which this node makes its writes. */
  readonly incarnation: Incarnation | undefined;
}

/** What is needed only while the entry is taken over. */
export interface ArrivalParts {
  readonly arrival: Arrival;
  readonly stamp: Stamp;
  /** The hash of the content: the first sixteen characters. */
  readonly digest: Hash128;
}

/** Returns undefined if the entry is not as simple as that. Throws `malformed`. */
export function arrivalOf({ key, record, gone }: WireEntry, here: ArrivalStore, nowMs: number): ArrivalParts | undefined {
  if (gone.length > 0 || record.length === 0 || record.length > MERGED_BYTES_MAX) return undefined;
  const lone = singleSibling(record);
  if (lone === undefined) return undefined;
  const { dot, stamp, expiresAtMs, contentType, touched } = lone.head;
  if (touched !== undefined || expiresAtMs !== 0 || isFarAhead(stamp, nowMs)) return undefined;
  const { context, incarnation } = here;
  if (context.has(dot) || dot.incarnation === incarnation) return undefined;
  if (context.incarnationCount >= INCARNATIONS_MAX || context.incarnationCount + context.exceptionCount >= RANGES_MAX) return undefined;
  const digest = contentHashIn(here.options.digestKey, key, contentType, record, lone.valueAt);
  for (let i = 0; i < 16; i++) if (digest.charCodeAt(i) !== record[lone.digestAt + i]) return undefined;
  return { arrival: new Arrival(key, record, dot), stamp, digest };
}
