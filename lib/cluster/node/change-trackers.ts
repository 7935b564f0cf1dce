/** Tells transactions and WATCH which of their keys a write batch has changed: by a client's write, a merge, a repair or a sweep. */
import { keyToBytes, type EntryKey } from "../../core/data/layout.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import type { ChangeTracker, TrackedChanges } from "../../core/interface/operation.ts";
import { PrefixMap } from "../../core/prefix-map.ts";
import type { Changed } from "../../core/store/change.ts";
import type { WriteBatch } from "./write-batch.ts";

interface Tracked {
  readonly wanted: TrackedChanges;
  readonly keys: EntryKey[];
  readonly prefixes: EntryKey[];
  hasChanged: boolean;
}

export class ChangeTrackers {
  /** The trackers that have seen no change so far. */
  readonly #byKey = new Map<EntryKey, Set<Tracked>>();
  readonly #byPrefix = new PrefixMap<Tracked>();
  readonly #openBatch: () => WriteBatch;
  #inFlight: WriteBatch | undefined;

  constructor(openBatch: () => WriteBatch) {
    this.#openBatch = openBatch;
  }

  track(wanted: TrackedChanges): ChangeTracker {
    const tracked: Tracked = { wanted, keys: [], prefixes: [], hasChanged: false };
    return {
      add: (key) => this.#add(tracked, keyToBytes(key)),
      addPrefix: (prefix) => this.#addPrefix(tracked, keyToBytes(prefix)),
      hasChanged: () => tracked.hasChanged,
      isChanging: (key) => this.#inFlight?.changedKeys.has(keyToBytes(key)) === true,
      isPrefixChanging: () =>
        tracked.prefixes.some((prefix) => this.#inFlight?.changesUnder(prefix) || this.#openBatch().changesUnder(prefix)),
      stop: () => this.#remove(tracked),
    };
  }

  onWriting(batch: WriteBatch): void {
    this.#inFlight = batch;
  }

  onDurable({ outputs }: WriteBatch): void {
    this.#inFlight = undefined;
    if (this.#byKey.size === 0 && this.#byPrefix.isEmpty) return;
    for (const [output] of outputs) {
      if (output.type === "arrived") for (const key of output.keys) this.#report(key, undefined);
      else if (output.type === "changed") for (const change of output.changes) this.#report(change.key, change);
    }
  }

  #report(key: EntryKey, change: Changed | undefined): void {
    const owner = ownerOf(key);
    for (const trackers of this.#byPrefix.matching(owner)) this.#tell(trackers, change);
    this.#tell(this.#byKey.get(owner) ?? [], change);
  }

  #tell(trackers: Iterable<Tracked>, change: Changed | undefined): void {
    for (const tracked of trackers) {
      if (tracked.wanted === "writes" && change !== undefined && onlyRemoves(change)) continue;
      tracked.hasChanged = true;
      this.#remove(tracked);
    }
  }

  #add(tracked: Tracked, key: EntryKey): void {
    if (tracked.hasChanged) return;
    tracked.keys.push(key);
    this.#byKey.set(key, (this.#byKey.get(key) ?? new Set<Tracked>()).add(tracked));
  }

  #addPrefix(tracked: Tracked, prefix: EntryKey): void {
    if (tracked.hasChanged) return;
    tracked.prefixes.push(prefix);
    this.#byPrefix.add(prefix, tracked);
  }

  #remove(tracked: Tracked): void {
    for (const prefix of tracked.prefixes.splice(0)) this.#byPrefix.delete(prefix, tracked);
    for (const key of tracked.keys.splice(0)) {
      const others = this.#byKey.get(key);
      if (others?.delete(tracked) === true && others.size === 0) this.#byKey.delete(key);
    }
  }
}

/** A client's write of a collection has `entries`, which may add members. */
function onlyRemoves(change: Changed): boolean {
  return "isExpiry" in change || (!("entries" in change) && change.after.length === 0);
}
