/**
 * Background work on collections: finishing deletions that a restart has interrupted, removing expired collections, and removing a deadline
 * or removal marks whose members are gone.
 *
 * An expired collection is hidden at once, but removed only when the peers' writes up to its deadline have arrived. One of them may have
 * extended the TTL, and removed members could not come back.
 */
import { scoreChars, SCORE_BYTES } from "../../core/collections/ids.ts";
import { CLEARING, DUE, LEFTOVER } from "../../core/collections/rows.ts";
import { CollectionWriter, pendingState, type ChangedEntry } from "../../core/collections/writer.ts";
import { prefixEnd, type EntryKey } from "../../core/data/layout.ts";
import type { Slice } from "../../core/pace.ts";
import type { Now } from "../../core/ports.ts";
import type { Changed } from "../../core/store/change.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "../../core/store/expiry.ts";
import type { Store } from "../../core/store/store.ts";
import type { ClusterMember } from "../membership/member.ts";

/** While clients keep writing, summaries never match. A peer that has been alive for this long has then delivered its older writes. */
export const DELIVERY_MS = 15_000;

/** How long a peer that is down can keep expired collections on the disk. */
const ABSENCE_MS_MAX = 3_600_000;

type SweepPeer = Pick<ClusterMember, "status" | "sinceMs" | "agreedMs">;

export interface SweptCollections {
  readonly entries: ChangedEntry[];
  readonly changes: (Changed & { readonly isExpiry: true })[];
}

export class CollectionSweep {
  readonly #store: Store;
  readonly #peers: () => readonly SweepPeer[];
  readonly #isRepairing: () => boolean;
  /** Keys without members, and when that was noticed. Their members may still be on the way. */
  #leftovers: { readonly keys: EntryKey[]; readonly sinceMs: number } | undefined;

  constructor(store: Store, peers: () => readonly SweepPeer[], isRepairing: () => boolean) {
    this.#store = store;
    this.#peers = peers;
    this.#isRepairing = isRepairing;
  }

  /** Removes about `limit` entries. */
  slice(now: Now, limit: number, mayExpire: boolean, slice: Slice): SweptCollections {
    const swept: SweptCollections = { entries: [], changes: [] };
    const store = this.#store;
    if (!store.collections.isUsed) return swept;
    // The first collection is always taken, so that expiring strings cannot starve the collections.
    const isFull = (): boolean => swept.entries.length >= limit || (swept.entries.length > 0 && slice.isOver);
    const run = (key: EntryKey, work: (writer: CollectionWriter) => void): void => {
      if (isFull()) return;
      const writer = new CollectionWriter(store, key, now.wallMs);
      const { bytes = 0 } = store.collections.summaryOf(key) ?? {};
      work(writer);
      slice.spend(bytes);
      swept.entries.push(...writer.entries);
    };
    const keysIn = (prefix: string, end = prefixEnd(prefix)): string[] =>
      store.reader.range(prefix, end, limit).rows.map(({ key }) => key.slice(prefix.length));
    for (const key of keysIn(CLEARING)) if (!store.collections.driven.has(key)) run(key, (writer) => writer.continueClearing());
    if (!mayExpire) return swept;
    const expire = (row: string): void => {
      const key = row.slice(SCORE_BYTES);
      run(key, (writer) => {
        const state = pendingState(store, key, now.wallMs);
        if (!state.hasExpired && !state.hasPartlyExpired) return store.collections.dropRow(DUE + row);
        if (state.base !== undefined) writer.removeOwnValue();
        if (state.hasExpired) writer.clear();
        else writer.removeExpired();
        if (!state.isString) swept.changes.push({ key, before: state.own, after: store.read(key), isExpiry: true });
      });
    };
    const deliveredMs = this.#deliveredUntil(now);
    for (const row of keysIn(DUE, DUE + scoreChars(deliveredMs + 1))) expire(row);
    store.foreignRows.take(DUE, DUE + scoreChars(deliveredMs + 1 + SWEEP_FOREIGN_AFTER_MS), limit, ({ key: row }) => {
      if (isFull()) return false;
      const { hasExpired, hasPartlyExpired } = pendingState(store, row.slice(DUE.length + SCORE_BYTES), deliveredMs);
      if (hasExpired || hasPartlyExpired) expire(row.slice(DUE.length));
      return true;
    });
    const leftovers = (this.#leftovers ??= { keys: keysIn(LEFTOVER), sinceMs: now.monotonicMs });
    const isSettled = this.#peers().every(({ agreedMs = -Infinity }) => agreedMs > leftovers.sinceMs);
    if (!isSettled && leftovers.keys.length > 0 && this.#deliveredUntil(now, false) < now.wallMs - (now.monotonicMs - leftovers.sinceMs))
      return swept;
    for (const key of leftovers.keys)
      if (store.reader.get(LEFTOVER + key) !== undefined && !store.quarantine.hasLostMembers(key)) run(key, (writer) => writer.clear());
    this.#leftovers = undefined;
    return swept;
  }

  /** The cluster time up to which this node has the writes of all peers. */
  #deliveredUntil({ wallMs, monotonicMs }: Now, givesUp = true): number {
    let behindMs = 0;
    for (const { agreedMs = -Infinity, status, sinceMs } of this.#peers()) {
      const isSteady = status === "alive" && wallMs - sinceMs > DELIVERY_MS && !this.#isRepairing();
      behindMs = Math.max(behindMs, Math.min(monotonicMs - agreedMs, isSteady ? DELIVERY_MS : givesUp ? ABSENCE_MS_MAX : Infinity));
    }
    return Math.floor(wallMs - behindMs);
  }
}
