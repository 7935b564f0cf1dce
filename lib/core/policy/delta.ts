/**
 * Leaves out of a push what the receiver should already have. Deltas are never stored.
 *
 * - A large value that the change has left in place, as `EXPIRE` does. The receiver finds it in its own copy by dot and hash.
 * - The older shares of a counter. It gains a share with every writer that increments it, so pushing all of them would make each increment
 *   cost more as the cluster ages. A delta lists the shares of the incarnations in the push's context. The receiver takes the others from
 *   its own copy, and accepts the result only if it matches the content hash of the full value.
 *
 * If the receiver cannot restore a value, it refuses the push, and the sender repeats it in full.
 */
import { encodeSiblings, lastingTypeAt, NO_RECORD, siblingsIn } from "../data/codec.ts";
import type { Context } from "../data/context.ts";
import { contentHash, type DigestKey } from "../data/digest.ts";
import { formatIncarnation, includesDot, sameDot, type Dot } from "../data/dot.ts";
import { dotsOf, holds, type Sibling, type Siblings } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import { isZero } from "../data/lives.ts";
import { BASE_SHARES } from "./counter.ts";
import { CONTENT_TYPE_PREFIX } from "./names.ts";
import { COUNTER_TYPE, textOf } from "./stored.ts";

const DELTA_TYPE = CONTENT_TYPE_PREFIX + "delta";

/** Below this size a record or a value is not worth the risk of a second round trip. */
const BYTES_MIN = 200;

/** Bounds the hashing that one entry can cause. */
const SIBLINGS_MAX = 8;

const NO_BYTES = new Uint8Array(0);

/** The large values that a change has left in place. Undefined for the usual change, which leaves one new value. */
export function keptBy({ before, after }: { readonly before: Siblings; readonly after: Siblings }): Dot[] | undefined {
  if (after.length < 2) return undefined;
  return dotsOf(after.filter((one) => one.value.length >= BYTES_MIN && holds(before, one)));
}

/** The receiver's copy. */
export interface Holder {
  readonly options: { readonly digestKey: DigestKey };
  readonly context: Context;
  read(key: EntryKey): Siblings;
}

export class Deltas {
  readonly #context: Context;
  #listed: ReadonlySet<string> | undefined;

  /** `context` is the context of the push. */
  constructor(context: Context) {
    this.#context = context;
  }

  /** Returns the same record if there is nothing to leave out. `kept`: values that are older than all changes of this push. */
  shorten(record: Uint8Array, kept: readonly Dot[] = []): Uint8Array {
    if (record.length < BYTES_MIN || (kept.length === 0 && !mentions(record, COUNTER_TYPE))) return record;
    const siblings = siblingsIn(record);
    if (siblings.length > SIBLINGS_MAX) return record;
    const shortened = siblings.map((one) => (includesDot(kept, one.dot) ? deltaOf(one, NO_BYTES) : this.#withListedShares(one)));
    return shortened.every((sibling, i) => sibling === siblings[i]) ? record : encodeSiblings(shortened);
  }

  /** The full record; undefined if the holder lacks a value or a share. Throws `malformed`. */
  restore(key: EntryKey, record: Uint8Array, holder: Holder): Uint8Array | undefined {
    if (!mentions(record, DELTA_TYPE)) return record;
    const siblings = siblingsIn(record);
    if (!siblings.some(isDelta)) return record;
    if (siblings.length > SIBLINGS_MAX) return undefined;
    const held = holder.read(key);
    // The merge would drop a value that was replaced here, so its bytes are not needed.
    const isReplaced = (one: Sibling): boolean => isDelta(one) && holder.context.has(one.dot) && !holds(held, one);
    const restored = siblings
      .filter((one) => !isReplaced(one))
      .map((one) => (isDelta(one) ? (filledIn(one, held) ?? this.#withAllShares(one, key, held, holder)) : one));
    if (restored.includes(undefined)) return undefined;
    return restored.length === 0 ? NO_RECORD : encodeSiblings(restored as Sibling[]);
  }

  #withListedShares(sibling: Sibling): Sibling {
    const shares = sibling.contentType === COUNTER_TYPE ? sharesIn(sibling) : [];
    const listed = shares.filter((share) => this.#isListed(share));
    return listed.length === shares.length ? sibling : deltaOf(sibling, Buffer.from(listed.join(",")));
  }

  #withAllShares(delta: Sibling, key: EntryKey, held: Siblings, { options }: Holder): Sibling | undefined {
    const counters = held.filter((one) => one.contentType === COUNTER_TYPE || isZero(one));
    const omitted = counters.slice(0, SIBLINGS_MAX).map((one) => sharesIn(one).filter((share) => !this.#isListed(share)));
    const candidates = omitted.map((shares) => Buffer.from(`{"shares":{${[...shares, ...sharesIn(delta)].sort().join(",")}}}`));
    const value = candidates.find((bytes) => contentHash(options.digestKey, key, COUNTER_TYPE, bytes) === delta.digest);
    return value && { ...delta, contentType: COUNTER_TYPE, value };
  }

  #isListed(share: string): boolean {
    this.#listed ??= new Set([...BASE_SHARES, ...Array.from(this.#context.incarnations(), formatIncarnation)]);
    return this.#listed.has(share.slice(1, 17));
  }
}

function deltaOf(sibling: Sibling, value: Uint8Array): Sibling {
  return { ...sibling, contentType: DELTA_TYPE, value };
}

function isDelta({ contentType }: Sibling): boolean {
  return contentType === DELTA_TYPE;
}

function filledIn(delta: Sibling, held: Siblings): Sibling | undefined {
  const same = held.find(({ dot, digest }) => sameDot(dot, delta.dot) && digest === delta.digest);
  return same && { ...delta, contentType: same.contentType, value: same.value };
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
