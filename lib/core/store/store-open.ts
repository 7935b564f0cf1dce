/**
 * Opens a store: reads its totals, checks them against the entries, and rebuilds them from the entries if they disagree.
 *
 * The check is essential. A dot that is in the context but has no value counts as deleted, and the deletion would spread to the peers. Lost
 * dots must therefore be removed from the context. If it is known exactly which dots were lost, only those are removed (quarantine.ts).
 * Otherwise the context is reduced to the dots of the remaining entries, which loses any deletions that no other node has received yet.
 *
 * A small or rescued store is checked completely before use. A large one is opened immediately and scrubbed in the background (scrub.ts).
 */
import { rebuildDerived } from "../collections/rebuild.ts";
import { TOTALS } from "../collections/rows.ts";
import { shareOf } from "./budget.ts";
import { hasHistoryRows, leaveHistory } from "../history/leave-history.ts";
import { Scrub } from "./scrub.ts";
import type { ScrubFinding } from "./scrub-findings.ts";
import { decodeSiblings, encodeSiblings } from "../data/codec.ts";
import { Context } from "../data/context.ts";
import { loadContext, rowsOfContext } from "../rows/context-rows.ts";
import { decodeMeta, encodeMeta, metaOf, type Meta } from "../rows/store-records.ts";
import { DamagedRecordError } from "../rows/damaged.ts";
import { contentHash, shortHash } from "../data/digest.ts";
import { dotOfKey, type Dot } from "../data/dot.ts";
import { hasExpiryRow, sweepAt } from "./expiry.ts";
import type { Sibling, Siblings } from "../data/entry.ts";
import { ConcordError } from "../errors.ts";
import {
  prefixEnd,
  CONTEXT,
  dotAtEnd,
  ENTRY,
  entryAt,
  EXPIRY,
  FORGOTTEN,
  HORIZONS,
  INDEX,
  indexAt,
  keyOfRow,
  MARK,
  markAt,
  META,
  SEVERAL,
  severalAt,
  UNCHECKED,
} from "../data/layout.ts";
import { mayConflict } from "../policy/stored.ts";
import { encodeMark, joinMarks, readMark, UNKNOWN } from "../rows/mark.ts";
import type { Storage, StorageChange, StorageKey } from "../ports.ts";
import { Store, type StoreOptions } from "./store.ts";
import { Tally } from "../data/tally.ts";
import { compareStamps, STAMP_ZERO, type Stamp } from "../data/time.ts";
import { hasRows, readPastDamage, valueAt } from "../rows/walk.ts";
import { withDeadlines } from "../data/lives.ts";

/** A store with up to this many values and bytes is scrubbed while it is opened, which takes about 100 ms. */
export const SCRUB_AT_OPEN_MAX = 20_000;
export const SCRUB_AT_OPEN_BYTES_MAX = 16 * 1024 * 1024;

/** Changes per batch during a rebuild: a few MB. */
const REBUILD_BATCH = 10_000;

const PAGE_ROWS = 1024;

export interface Opened {
  readonly store: Store;
  /** Why the store was rebuilt from its entries; undefined if it was not. */
  readonly rebuilt: string | undefined;
  /** The damage that was fixed without a rebuild, if any. */
  readonly healed: string | undefined;
}

/** Throws ConcordError: `malformed` for an entry that cannot be decoded, or an error from the storage. */
export async function openStore(storage: Storage, options: StoreOptions): Promise<Opened> {
  const isRescued = valueAt(storage, UNCHECKED) !== undefined;
  // The names of some deletions may be missing too.
  if (isRescued) await clear(storage, FORGOTTEN);
  let loaded = await load(storage, options, isRescued);
  const rebuilt = loaded.problem;
  if (isRescued || rebuilt !== undefined) await options.beforeCorrection?.();
  if ((isRescued || rebuilt !== undefined) && valueAt(storage, HORIZONS) !== undefined)
    await storage.write([{ key: HORIZONS, value: undefined }]);
  if (rebuilt !== undefined) {
    await rebuild(storage, options);
    loaded = await load(storage, options, false);
  }
  if (loaded.problem !== undefined) throw new ConcordError("damaged", `the store cannot be rebuilt: ${loaded.problem}`);
  if (isRescued) await storage.write([{ key: UNCHECKED, value: undefined }]);
  const { store, healed } = loaded;
  // A rebuild may have changed member entries without the rows that are derived from them.
  if (store.collections.isStale) await writeSteps(storage, store, rebuildDerived(store.collections));
  if (options.history !== "keep" && hasHistoryRows(storage))
    await writeSteps(storage, store, leaveHistory(store, options.history === "keep-id"));
  return { store, rebuilt, healed };
}

async function writeSteps(storage: Storage, store: Store, steps: Generator<void>): Promise<void> {
  for (let isDone = false; !isDone;) {
    isDone = steps.next().done === true;
    await storage.write(store.takeChanges());
    store.markDurable();
  }
}

type Loaded =
  | { readonly store: Store; readonly problem: undefined; readonly healed: string | undefined }
  | { readonly problem: string; readonly store?: undefined };

async function load(storage: Storage, options: StoreOptions, isRescued: boolean): Promise<Loaded> {
  try {
    const record = storage.get(META);
    if (record === undefined) {
      if (hasRows(storage, "", "\xff")) return { problem: "its metadata record is missing" };
      return { store: new Store(storage, options, undefined, new Context()), problem: undefined, healed: undefined };
    }
    const meta = decodeMeta(record);
    if (meta.keyFingerprint !== shortHash(options.digestKey, EMPTY)) return { problem: "its digests were made with another cluster key" };
    const store = new Store(storage, options, meta, loadContext(storage));
    const finding = scrubAtOpen(store, isRescued);
    if (finding?.kind === "broken") return { problem: finding.problem };
    if (finding?.kind === "damaged") store.applyFix(finding.fix);
    const unaccounted = store.tally.unaccounted(store.context);
    if (unaccounted !== 0) return { problem: `${Math.abs(unaccounted)} of the writes that it has seen are unaccounted for` };
    if (finding?.kind !== "damaged") return { store, problem: undefined, healed: undefined };
    await options.beforeCorrection?.();
    await storage.write(store.takeChanges());
    store.markDurable();
    return { store, problem: undefined, healed: finding.problem };
  } catch (error) {
    if (error instanceof DamagedRecordError) return { problem: error.message };
    if (error instanceof ConcordError && error.code === "malformed") return { problem: error.message };
    throw error;
  }
}

function scrubAtOpen(store: Store, isRescued: boolean): ScrubFinding | undefined {
  const { budget } = store.options;
  const scrub = isRescued || store.count <= shareOf(budget, SCRUB_AT_OPEN_MAX) ? new Scrub(store) : undefined;
  const finding = scrub?.runWithin(isRescued ? Infinity : shareOf(budget, SCRUB_AT_OPEN_BYTES_MAX));
  store.wasOpenedUnchecked = finding === undefined || scrub?.hasMisplacedRows === true;
  return finding;
}

/** Recomputes everything from the entries. The metadata record is written last, so that a crash restarts the rebuild. */
async function rebuild(storage: Storage, options: StoreOptions): Promise<void> {
  const known = recordedMeta(storage);
  await storage.write([{ key: META, value: undefined }]);
  await markLost(storage);
  for (const prefix of [CONTEXT, INDEX, EXPIRY, SEVERAL, TOTALS, FORGOTTEN]) await clear(storage, prefix);
  const sameKey = known?.keyFingerprint === shortHash(options.digestKey, EMPTY);
  const sums: Sums = { tally: new Tally(options.digestKey), stamp: known?.stamp ?? STAMP_ZERO };
  let batch: StorageChange[] = [];
  for (let from: StorageKey | undefined = ENTRY; from !== undefined;) {
    const { rows, damaged, next } = readPastDamage(storage, from, prefixEnd(ENTRY), PAGE_ROWS);
    for (const row of rows) {
      const siblings = intactSiblings(options, row.key, decodeSiblings(row.value), sameKey);
      batch.push(...(siblings.length === 0 ? lostEntry(storage, row.key) : recount(options, row.key, siblings, sums)));
    }
    if (damaged !== undefined) batch.push(...lostEntry(storage, damaged));
    from = next;
    if (batch.length < REBUILD_BATCH && from !== undefined) continue;
    await storage.write(batch);
    batch = [];
  }
  const meta = { key: META, value: encodeMeta(metaOf(sums.tally, sums.stamp, options.digestKey)) };
  await storage.write([...rowsOfContext(contextOfIndex(storage)), meta]);
}

/** Quarantines keys whose entry is missing or damaged, so that they are not reported as nonexistent. */
async function markLost(storage: Storage): Promise<void> {
  const isWhole = !hasDamage(storage, INDEX);
  for (let from: StorageKey | undefined = INDEX; from !== undefined;) {
    const { rows, next } = readPastDamage(storage, from, prefixEnd(INDEX), PAGE_ROWS);
    const lost = new Map<StorageKey, Dot[]>();
    for (const row of rows) {
      const key = keyOfRow(row.value);
      const record = valueAt(storage, entryAt(key));
      if (record !== undefined && record !== "damaged") continue;
      // If any index row is unreadable, the key may have lost more dots than the readable rows list.
      lost.set(markAt(key), isWhole ? [...(lost.get(markAt(key)) ?? []), dotOfKey(dotAtEnd(row.key))] : []);
    }
    const marks = Array.from(lost, ([at, dots]) => {
      const mark = joinMarks(readMark(storage, at), { dots, isCertain: isWhole });
      return { key: at, value: encodeMark(mark) };
    });
    // A record under a damaged key makes its true key read as damaged.
    const removals = marks.map(({ key }) => ({ key: entryAt(key.slice(MARK.length)), value: undefined }));
    if (marks.length > 0) await storage.write([...marks, ...removals]);
    from = next;
  }
}

/** Removes a damaged entry and marks its key. */
function lostEntry(storage: Storage, at: StorageKey): StorageChange[] {
  const mark = markAt(at.slice(ENTRY.length));
  const known = readMark(storage, mark) ?? UNKNOWN;
  return [
    { key: at, value: undefined },
    { key: mark, value: encodeMark(known) },
  ];
}

function hasDamage(storage: Storage, prefix: string): boolean {
  for (let from: StorageKey | undefined = prefix; from !== undefined;) {
    const { damaged, next } = readPastDamage(storage, from, prefixEnd(prefix), PAGE_ROWS);
    if (damaged !== undefined) return true;
    from = next;
  }
  return false;
}

/** The context of all live dots. The index yields them in counter order, which makes insertion fast. */
function contextOfIndex(storage: Storage): Context {
  const context = new Context();
  for (let from: StorageKey | undefined = INDEX; from !== undefined;) {
    const { rows, next } = readPastDamage(storage, from, prefixEnd(INDEX), PAGE_ROWS);
    for (const { key } of rows) context.add(dotOfKey(dotAtEnd(key)));
    from = next;
  }
  return context;
}

interface Sums {
  readonly tally: Tally;
  /** The latest timestamp of this node's own writes. The clocks of other nodes may be far ahead. */
  stamp: Stamp;
}

/** Adds the values of one key to the totals, and returns its rows. */
function recount(options: StoreOptions, at: StorageKey, siblings: Siblings, sums: Sums): StorageChange[] {
  const key = Buffer.from(at.slice(ENTRY.length), "latin1");
  const rows: StorageChange[] = [{ key: at, value: encodeSiblings(siblings) }];
  if (mayConflict(siblings)) rows.push({ key: severalAt(key.toString("latin1")), value: key });
  for (const sibling of siblings) {
    sums.tally.add(sibling.dot, sibling.digest);
    if (sibling.writer === options.name && compareStamps(sibling.stamp, sums.stamp) > 0) sums.stamp = sibling.stamp;
    rows.push({ key: indexAt(sibling.dot.incarnation, sibling.dot.counter), value: key });
    if (hasExpiryRow(sibling)) rows.push({ key: sweepAt(sibling, options.name), value: key });
  }
  sums.tally.keyCount++;
  return rows;
}

/** The siblings that match their hash; the others are fetched from peers later. After a change of the digest key, all are rehashed. */
function intactSiblings(options: StoreOptions, at: StorageKey, siblings: Siblings, sameKey: boolean): Siblings {
  const key = at.slice(ENTRY.length);
  const hashed = siblings.map((sibling): Sibling => ({
    ...sibling,
    digest: contentHash(options.digestKey, key, sibling.contentType, sibling.value),
  }));
  return sameKey ? withDeadlines(hashed.filter((sibling, i) => sibling.digest === siblings[i]!.digest)) : hashed;
}

function recordedMeta(storage: Storage): Meta | undefined {
  try {
    const record = storage.get(META);
    return record === undefined ? undefined : decodeMeta(record);
  } catch {
    return undefined;
  }
}

async function clear(storage: Storage, prefix: string): Promise<void> {
  for (let from: StorageKey | undefined = prefix; from !== undefined;) {
    const { rows, damaged, next } = readPastDamage(storage, from, prefixEnd(prefix), REBUILD_BATCH);
    const keys = [...rows.map(({ key }) => key), ...(damaged === undefined ? [] : [damaged])];
    if (keys.length > 0) await storage.write(keys.map((key) => ({ key, value: undefined })));
    from = next;
  }
}

const EMPTY = new Uint8Array(0);
