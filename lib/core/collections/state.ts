/**
 * What a key with member entries shows. The result depends only on the entries, so nodes that hold the same ones agree.
 *
 * Concurrent writes can leave several types in one key. One wins: the key's own value, then hash, set, sorted set and list in this order.
 */
import { dotsShown, tagOf } from "../data/condition.ts";
import type { Context } from "../data/context.ts";
import type { DigestKey } from "../data/digest.ts";
import type { Dot } from "../data/dot.ts";
import { isExpired, type Siblings } from "../data/entry.ts";
import type { EntryKey } from "../data/layout.ts";
import { ttlFrom, winningTtl, type Ttl } from "../data/ttl-version.ts";
import { COLLECTION_TYPES } from "../interface/collections.ts";
import type { Policies } from "../policy/names.ts";
import { show } from "../policy/policy.ts";
import { dotsSeenIn } from "../policy/stored.ts";
import { baseOf, JoinedSource } from "./base.ts";
import type { Summary } from "./rows.ts";
import type { Source } from "./source.ts";
import { StoredMembers, type RowReader } from "./stored-members.ts";
import { wholeTypeOf } from "./whole.ts";

export interface Reading {
  readonly reader: RowReader;
  readonly digestKey: DigestKey;
  readonly policies: Policies;
  readonly nowMs: number;
}

export class KeyState {
  readonly key: EntryKey;
  /** The key's own values. */
  readonly own: Siblings;
  readonly summary: Summary | undefined;
  /** The key shows a value of its own that is no collection. */
  readonly isPlain: boolean;
  /** The members of the key's own value, if that is a hash or a set. */
  readonly base: Source | undefined;
  readonly ttl: Ttl;
  /**
   * Set if the deadline has passed, but a node that did not know of it may have written members afterwards. Those form a new collection
   * without a TTL, and only writes with timestamps up to this one have expired.
   */
  readonly expiredUntilMs: number | undefined;
  readonly #reading: Reading;
  readonly #live: Siblings;
  #tag: string | undefined;
  #source: Source | undefined | "unknown" = "unknown";

  /** `policy` can make a plain object or array count as a base. */
  constructor(reading: Reading, key: EntryKey, own: Siblings, summary: Summary | undefined, policy = reading.policies.of(key)) {
    const { nowMs } = reading;
    this.key = key;
    this.own = own;
    this.summary = summary;
    this.#reading = reading;
    this.#live = own.filter((sibling) => !isExpired(sibling, nowMs));
    const shown = show(policy, own, nowMs);
    const baseType = shown && wholeTypeOf(shown, policy);
    this.isPlain = shown !== undefined && baseType === undefined;
    this.base = baseType && baseOf(baseType, own, nowMs);
    const { deadline, latestMs = 0 } = summary ?? {};
    const hasPassed = deadline !== undefined && deadline.expiresAtMs !== 0 && deadline.expiresAtMs <= nowMs;
    this.expiredUntilMs = hasPassed && shown === undefined && latestMs > deadline.coversUntilMs ? deadline.coversUntilMs : undefined;
    this.ttl = this.expiredUntilMs === undefined ? (deadline ?? winningTtl(this.#live)) : ttlFrom(deadline!.version, 0);
  }

  /** The visible collection, which is never empty. */
  get source(): Source | undefined {
    if (this.#source === "unknown") this.#source = this.isPlain || this.hasExpired ? undefined : this.#visibleSource();
    return this.#source;
  }

  get exists(): boolean {
    return this.isPlain || this.source !== undefined || (this.base !== undefined && this.summary === undefined);
  }

  get hasExpired(): boolean {
    return this.ttl.expiresAtMs !== 0 && this.ttl.expiresAtMs <= this.#reading.nowMs;
  }

  /** Changes with each write, and when a field expires. */
  get tag(): string {
    const { digestKey, nowMs } = this.#reading;
    const members = this.summary && !this.isPlain ? `${this.summary.sum} ${this.#stored("hash").expired}` : "";
    return (this.#tag ??= tagOf(
      digestKey,
      this.key + members + (this.expiredUntilMs === undefined ? "" : " expired"),
      dotsShown(this.#live, nowMs),
    ));
  }

  /**
   * A version vector that covers the key's writes: the last dot of each writer. It stops at a gap in the context, because a member in the
   * gap has not been seen.
   */
  seenDots(context: Context): Dot[] {
    const highest = new Map<Dot["incarnation"], number>();
    for (const [incarnation, writer] of this.summary?.writers ?? []) highest.set(incarnation, writer.highest);
    for (const { incarnation, counter } of dotsSeenIn(this.own)) highest.set(incarnation, Math.max(counter, highest.get(incarnation) ?? 0));
    const seen: Dot[] = [];
    for (const [incarnation, counter] of highest) {
      const ranges = context.rangesOf(incarnation);
      if (ranges[0] === 1) seen.push({ incarnation, counter: Math.min(counter, ranges[1]!) });
    }
    return seen;
  }

  #visibleSource(): Source | undefined {
    const { base, summary } = this;
    const joined = base && summary ? new JoinedSource(base, this.#stored(base.type), () => this.tag) : base;
    if (joined !== undefined && joined.count > 0) return joined;
    for (const type of COLLECTION_TYPES) {
      const stored = summary !== undefined && summary.counts[type] > 0 && type !== base?.type ? this.#stored(type) : undefined;
      if (stored !== undefined && stored.count > 0) return stored;
    }
    return undefined;
  }

  #stored(type: Source["type"]): StoredMembers {
    return new StoredMembers(this.#reading.reader, this.key, type, this.summary!, this.#reading.nowMs, this.expiredUntilMs);
  }
}

/** Whether a version vector covers the dot. */
export function isCovered(vector: readonly Dot[], { incarnation, counter }: Dot): boolean {
  return vector.some((last) => last.incarnation === incarnation && last.counter >= counter);
}
