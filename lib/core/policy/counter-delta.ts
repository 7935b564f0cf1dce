/**
 * Sends a counter without the shares that the receiver should already have. A counter gains a share with every writer that
 * increments it, so pushing all of them would make each increment cost more as the cluster ages.
 *
 * A delta lists the shares of the incarnations in the push's context. The receiver takes the other shares from its own copy, and accepts
 * the result only if it matches the content hash of the full value. Otherwise it refuses the push, and the sender repeats it in full.
 * Deltas are never stored.
 */
import { encodeSiblings, lastingTypeAt, siblingsIn } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { contentHash, type DigestKey } from "../data/digest.ts";
import { formatIncarnation } from "../data/dot.ts";
import type { Sibling, Siblings } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import { isZero } from "../data/lives.ts";
import { BASE_SHARES } from "./counter.ts";
import { CONTENT_TYPE_PREFIX } from "./names.ts";
import { COUNTER_TYPE, textOf } from "./stored.ts";

const DELTA_TYPE = CONTENT_TYPE_PREFIX + "delta";

/** Below this size a record is not worth the risk of a second round trip. */
const RECORD_BYTES_MIN = 200;

/** Bounds the hashing that one entry can cause. */
const SIBLINGS_MAX = 8;

export class CounterDeltas {
  readonly #context: Context;
  #listed: ReadonlySet<string> | undefined;

  /** `context` is the context of the push. */
  constructor(context: Context) {
    this.#context = context;
  }

  /** Returns the same record if there is nothing to leave out. */
  shorten(record: Uint8Array): Uint8Array {
    if (record.length < RECORD_BYTES_MIN || !mentions(record, COUNTER_TYPE)) return record;
    const siblings = siblingsIn(record);
    if (siblings.length > SIBLINGS_MAX) return record;
    const shortened = siblings.map((sibling) => {
      const shares = sibling.contentType === COUNTER_TYPE ? sharesIn(sibling) : [];
      const listed = shares.filter((share) => this.#isListed(share));
      return listed.length === shares.length ? sibling : { ...sibling, contentType: DELTA_TYPE, value: Buffer.from(listed.join(",")) };
    });
    return shortened.every((sibling, i) => sibling === siblings[i]) ? record : encodeSiblings(shortened);
  }

  /** The full record; undefined if the values held here lack a share or have another version of one. Throws `malformed`. */
  restore(digestKey: DigestKey, key: EntryKey, record: Uint8Array, readHeld: () => Siblings): Uint8Array | undefined {
    if (!mentions(record, DELTA_TYPE)) return record;
    const siblings = siblingsIn(record);
    if (siblings.every(({ contentType }) => contentType !== DELTA_TYPE)) return record;
    if (siblings.length > SIBLINGS_MAX) return undefined;
    const counters = readHeld().filter((held) => held.contentType === COUNTER_TYPE || isZero(held));
    const omitted = counters.slice(0, SIBLINGS_MAX).map((held) => sharesIn(held).filter((share) => !this.#isListed(share)));
    const restored = siblings.map((sibling): Sibling | undefined => {
      if (sibling.contentType !== DELTA_TYPE) return sibling;
      const candidates = omitted.map((shares) => Buffer.from(`{"shares":{${[...shares, ...sharesIn(sibling)].sort().join(",")}}}`));
      const value = candidates.find((bytes) => contentHash(digestKey, key, COUNTER_TYPE, bytes) === sibling.digest);
      return value && { ...sibling, contentType: COUNTER_TYPE, value };
    });
    return restored.includes(undefined) ? undefined : encodeSiblings(restored as Sibling[]);
  }

  #isListed(share: string): boolean {
    this.#listed ??= new Set([...BASE_SHARES, ...Array.from(this.#context.incarnations(), formatIncarnation)]);
    return this.#listed.has(share.slice(1, 17));
  }
}

/** Each share as its text, `"<name>":[<counter>,<sum>]`. */
function sharesIn(sibling: Sibling): string[] {
  return textOf(sibling).match(/"[0-9a-f:]{16,27}-?":\[[-0-9.,]{1,80}\]/g) ?? [];
}

/** Rules out nearly all records without decoding them. */
function mentions(record: Uint8Array, contentType: string): boolean {
  const typeAt = lastingTypeAt(record);
  if (typeAt >= 0 && record[typeAt] !== contentType.length) return false;
  return Buffer.from(record.buffer, record.byteOffset, record.byteLength).includes(contentType, 0, "latin1");
}
