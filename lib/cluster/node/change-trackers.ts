/** Tells running transactions which of their keys a write batch has changed: by a client's write, a merge, a repair or a sweep. */
import { keyToBytes, type EntryKey } from "../../core/data/layout.ts";
import type { ChangeTracker } from "../../core/interface/operation.ts";
import type { WriteBatch } from "./write-batch.ts";

export class ChangeTrackers {
  /** The keys of each tracker that has seen no change so far. */
  readonly #unchanged = new Set<Set<EntryKey>>();
  #inFlight: WriteBatch | undefined;

  track(): ChangeTracker {
    const keys = new Set<EntryKey>();
    this.#unchanged.add(keys);
    return {
      add: (key) => void keys.add(keyToBytes(key)),
      hasChanged: () => !this.#unchanged.has(keys),
      isChanging: (key) => this.#inFlight?.changedKeys.has(keyToBytes(key)) === true,
      stop: () => void this.#unchanged.delete(keys),
    };
  }

  onWriting(batch: WriteBatch): void {
    this.#inFlight = batch;
  }

  onDurable(batch: WriteBatch): void {
    this.#inFlight = undefined;
    for (const keys of this.#unchanged) if (overlap(keys, batch.changedKeys)) this.#unchanged.delete(keys);
  }
}

function overlap(a: ReadonlySet<EntryKey>, b: ReadonlySet<EntryKey>): boolean {
  if (a.size > b.size) return overlap(b, a);
  for (const key of a) if (b.has(key)) return true;
  return false;
}
