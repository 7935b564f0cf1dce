/**
 * The values that a store holds now: their records, the indexes over them, and their totals. They are changed together, and only here.
 */
import type { Arrival } from "./arrival.ts";
import type { DotListener, SiblingListener } from "./change.ts";
import { decodeSiblings, encodeSiblings, NO_RECORD } from "../data/codec.ts";
import type { Hash128 } from "../data/digest.ts";
import { includesDot, type Dot } from "../data/dot.ts";
import { holds, type Sibling, type Siblings } from "../data/entry.ts";
import { DueSiblings, sweepAt } from "./expiry.ts";
import { entryAt, severalAt, type EntryKey } from "../data/layout.ts";
import { NewKeys } from "./new-keys.ts";
import type { EncodedValue, StoredValue } from "./plain-write.ts";
import type { Overlay } from "../rows/overlay.ts";
import { RECENT_REMOVALS_MAX, RecentRemovals } from "./removals.ts";
import type { Tally } from "../data/tally.ts";

export class LiveSet {
  readonly recentRemovals = new RecentRemovals(RECENT_REMOVALS_MAX);
  readonly due: DueSiblings;
  readonly #overlay: Overlay;
  readonly #tally: Tally;
  readonly #ownName: string;
  /** Only if the store was empty when it was opened. */
  readonly #newKeys: NewKeys | undefined;
  /** The last key that was read held something. Then the next probably does, too, and the filter would be asked in vain. */
  #wasHeld = false;
  #dotListeners: readonly DotListener[] = [];
  #siblingListeners: readonly SiblingListener[] = [];

  /** `isEmpty`: there is nothing in the storage. */
  constructor(overlay: Overlay, tally: Tally, ownName: string, isEmpty: boolean) {
    this.due = new DueSiblings(overlay);
    this.#overlay = overlay;
    this.#tally = tally;
    this.#ownName = ownName;
    this.#newKeys = isEmpty ? new NewKeys() : undefined;
  }

  /** The stored record of a key; undefined if it holds nothing. */
  recordOf(key: EntryKey): Uint8Array | undefined {
    const record = !this.#wasHeld && this.#newKeys?.isNew(key) === true ? undefined : this.#overlay.get(entryAt(key));
    this.#wasHeld = record !== undefined;
    return record;
  }

  listen(listener: DotListener): () => void {
    this.#dotListeners = [...this.#dotListeners, listener];
    return () => void (this.#dotListeners = this.#dotListeners.filter((other) => other !== listener));
  }

  listenToSiblings(listener: SiblingListener): () => void {
    this.#siblingListeners = [...this.#siblingListeners, listener];
    return () => void (this.#siblingListeners = this.#siblingListeners.filter((other) => other !== listener));
  }

  /**
   * Replaces what a key holds. `by`: the writes that did it. Returns the new record; `received`: the record if a peer has sent it in the same form.
   */
  replace(key: EntryKey, before: Siblings, siblings: Siblings, by: readonly Dot[], received?: Uint8Array): Uint8Array {
    const reasons = before.length === 0 ? by : reasonsIn(by, before, siblings);
    for (const sibling of before) {
      if (holds(siblings, sibling)) continue;
      this.#setLive(key, sibling, false);
      if (by.length > 0) this.recentRemovals.add(sibling.dot, key, reasons, sibling);
    }
    for (const sibling of siblings) if (!holds(before, sibling)) this.#setLive(key, sibling, true);
    const record = siblings.length === 0 ? NO_RECORD : (received ?? encodeSiblings(siblings));
    this.#newKeys?.note(key);
    this.#overlay.set(entryAt(key), siblings.length === 0 ? undefined : record);
    if (siblings.length > 1 !== before.length > 1) this.#overlay.set(severalAt(key), siblings.length > 1 ? key : undefined);
    this.#tally.keyCount += Math.sign(siblings.length) - Math.sign(before.length);
    this.#tally.gone += before.length - siblings.length;
    return record;
  }

  /** The same for a new key. */
  add(arrival: Arrival, digest: Hash128): void {
    const { key, record, arrived } = arrival;
    this.#overlay.set(entryAt(key), record);
    this.#overlay.setIndex(arrived, key);
    this.#tally.add(arrived, digest);
    for (const listener of this.#dotListeners) listener(arrived, true, key);
    for (const listener of this.#siblingListeners) listener(arrived, true, key, arrival.after[0]);
    this.#countNew(key);
  }

  /** The same for a plain write (plain-write.ts). */
  replacePlain(key: EntryKey, old: StoredValue | undefined, written: EncodedValue): void {
    this.#overlay.setFrom(entryAt(key), written.memory, written.length);
    if (old !== undefined) {
      this.#setStoredLive(key, old, false);
      this.recentRemovals.addStored(old, key, written.dot);
    }
    this.#setStoredLive(key, written, true);
    if (old === undefined) this.#countNew(key);
  }

  /** To be called when the listeners have been told: a scrub goes by how the count changes after that. */
  #countNew(key: EntryKey): void {
    this.#newKeys?.note(key);
    this.#tally.keyCount++;
    this.#tally.gone--;
  }

  #setStoredLive(key: EntryKey, value: StoredValue | EncodedValue, live: boolean): void {
    const { dot, record, digestAt } = value;
    this.#tally.addStored(dot, record, digestAt, live ? 1 : -1);
    this.#overlay.setIndex(dot, live ? key : undefined);
    for (const listener of this.#dotListeners) listener(dot, live, key);
    if (this.#siblingListeners.length === 0) return;
    const [sibling] = decodeSiblings("memory" in value ? value.memory.copy(0, value.length) : record);
    for (const listener of this.#siblingListeners) listener(dot, live, key, sibling);
  }

  /** The disk has lost this value. */
  lose(dot: Dot, key: EntryKey): void {
    for (const listener of this.#dotListeners) listener(dot, false, key);
    for (const listener of this.#siblingListeners) listener(dot, false, key, undefined);
  }

  #setLive(key: EntryKey, sibling: Sibling, live: boolean): void {
    const { dot, digest, expiresAtMs } = sibling;
    if (live) this.#tally.add(dot, digest);
    else this.#tally.subtract(dot, digest);
    const row = live ? key : undefined;
    this.#overlay.setIndex(dot, row);
    if (expiresAtMs !== 0) this.#overlay.set(sweepAt(sibling, this.#ownName), row);
    for (const listener of this.#dotListeners) listener(dot, live, key);
    for (const listener of this.#siblingListeners) listener(dot, live, key, sibling);
  }
}

/** A peer names what it has replaced beside what it has written: that is no reason. Alone it is all that there is to tell. */
function reasonsIn(by: readonly Dot[], before: Siblings, after: Siblings): readonly Dot[] {
  // A write of this node names itself alone, and replaces others.
  if (by.length === 1) return by;
  const gone = before.filter((sibling) => !holds(after, sibling)).map(({ dot }) => dot);
  const reasons = by.filter((dot) => !includesDot(gone, dot));
  return reasons.length === 0 ? by : reasons;
}
