/**
 * Finds the keys that very many writers have changed. Each write of a counter rewrites a record for each of them, and a collection's
 * version token hashes them all. Only keys that are written are examined, because only they cost time.
 */
import type { KvStores } from "../../cluster/kv/kv-stores.ts";
import { counterWritersIn } from "../../core/collections/entries.ts";
import { keyFromBytes, type EntryKey } from "../../core/data/layout.ts";
import { ownerOf, splitDatabase } from "../../core/data/reserved-keys.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Changed } from "../../core/store/change.ts";
import type { NodePart } from "../parts.ts";

const WRITERS_MAX = 2_000;

/** Of each second's writes. A key that is written often soon is among them. */
const EXAMINED_MAX = 64;
const REPORTED_MAX = 5;

export interface CrowdedKeys extends NodePart {
  onChanges(changes: readonly (Changed & { readonly entries?: readonly { readonly key: EntryKey }[] })[]): void;
}

export function watchCrowdedKeys(stores: KvStores): CrowdedKeys {
  /** No key has more writers than the cluster, so a young one examines nothing. */
  let isOld = true;
  const written = new Set<EntryKey>();
  let crowded: { readonly entry: EntryKey; readonly writers: number }[] = [];
  return {
    onChanges(changes) {
      if (!isOld || written.size >= EXAMINED_MAX) return;
      for (const { key, entries } of changes.slice(0, EXAMINED_MAX)) written.add(entries?.[0]?.key ?? key);
    },
    onTick() {
      isOld = stores.all().some(({ context }) => context.incarnationCount > WRITERS_MAX);
      const examined = isOld ? new Set([...crowded.map(({ entry }) => entry), ...written]) : [];
      const found = Array.from(examined, (entry) => ({ entry, writers: writersOf(stores, entry) }));
      const byKey = new Map(found.flatMap((one) => (one.writers > WRITERS_MAX ? [[ownerOf(one.entry), one] as const] : [])));
      crowded = [...byKey.values()].slice(0, REPORTED_MAX);
      written.clear();
    },
    attention: () => crowded.map(({ entry, writers }) => crowdedText(ownerOf(entry), writers)),
  };
}

/** `entry`: a key, or one of its members, which may be a counter. */
function writersOf(stores: KvStores, entry: EntryKey): number {
  const key = ownerOf(entry);
  if (!stores.isHere(key)) return 0;
  const store = stores.storeOf(key);
  try {
    return Math.max(store.collections.summaryOf(key)?.writers.size ?? 0, counterWritersIn(store.read(entry)));
  } catch (error) {
    if (error instanceof DamagedRecordError) return 0;
    throw error;
  }
}

function crowdedText(stored: EntryKey, writers: number): string {
  const { database, key } = splitDatabase(keyFromBytes(stored));
  return (
    `The key ${JSON.stringify(key)}${database === 0 ? "" : ` in database ${database}`} has had ${writers} writers, and each makes its writes slower. ` +
    "Go on with new keys that have a date or a site in their names, and delete this one: see examples/manual/sites.md."
  );
}
