/**
 * Converts a single store into partitions, within one storage.
 *
 * Each partition gets the rows of its keys and the whole old context. The context is what records deletions: without it, a peer that still
 * holds a deleted value would bring it back. Dots are unchanged, so old tokens stay valid.
 *
 * The old rows stay untouched until one batch commits the new ones. A crash before that batch leaves the old store and some rows that the
 * next start removes. A crash after it leaves the partitions, and the next start removes the rest of the old store.
 */
import { CLEARING } from "../collections/rows.ts";
import { decodeSiblings } from "../data/codec.ts";
import { ENTRY, EXPIRY, INDEX, keyOfRow, MARK, META, prefixEnd, SEVERAL, type EntryKey } from "../data/layout.ts";
import { Tally } from "../data/tally.ts";
import { ExplainedDamageError } from "../errors.ts";
import type { Storage, StorageChange, StorageKey } from "../ports.ts";
import { RowPack } from "../rows/row-pack.ts";
import { rowsOfContext } from "../rows/context-rows.ts";
import { decodeMeta, encodeMeta, metaOf } from "../rows/store-records.ts";
import { hasRows, readPastDamage, type Row } from "../rows/walk.ts";
import { Scrub } from "../store/scrub.ts";
import { openStore } from "../store/store-open.ts";
import type { Store, StoreOptions } from "../store/store.ts";
import { copyAt, encodeCopy, encodeMode, MODE, PARTITIONED, prefixOf, ROWS_END, type RingMode } from "./partition-rows.ts";
import { allPartitions, partitionOf } from "./slots.ts";

export interface ConversionProgress {
  readonly step: "checking" | "copying" | "clearing";
  /** The finished part of this step, from 0 to 1. An estimate. */
  readonly done: number;
}

/** Called often. The conversion waits for the result, so the caller can let other work run. */
export type OnProgress = (progress: ConversionProgress) => Promise<void> | void;

/** The kinds of rows that belong to one key, and where they name it. Rows of other kinds are derived, and rebuilt when a store opens. */
const KEYED_ROWS: readonly (readonly [kind: string, keyOf: (row: Row) => EntryKey])[] = [
  ...[ENTRY, MARK, SEVERAL, CLEARING].map((kind) => [kind, ({ key }: Row) => key.slice(kind.length)] as const),
  ...[INDEX, EXPIRY].map((kind) => [kind, ({ value }: Row) => keyOfRow(value)] as const),
];

/** All rows of a single store sort after this key, and all rows of a partitioned node before it. */
const SINGLE_STORE_FROM = "a";

const BATCH_ROWS = 16_384;
const BATCH_BYTES = 8 * 1024 * 1024;
const PAGE_ROWS_MAX = 1_024;

export function hasSingleStore(storage: Storage): boolean {
  return hasRows(storage, SINGLE_STORE_FROM, ROWS_END);
}

/** Every partition ends up as a `ready` copy. Throws like `openStore`; the old store is then still complete. */
export async function convertToPartitions(storage: Storage, options: StoreOptions, mode: RingMode, onProgress: OnProgress): Promise<void> {
  await discardConversion(storage);
  const store = await checkedStore(storage, options, onProgress);
  const tallies = await copyRows(storage, store, mode.partitions, onProgress);
  const { context } = store;
  const record = storage.get(META);
  const stamp = record === undefined ? { ms: 0, tick: 0 } : decodeMeta(record).stamp;
  const contextRows = rowsOfContext(context);
  const totals = new RowPack();
  for (const [partition, tally] of tallies.entries()) {
    // The writes of other partitions count as removed here.
    tally.gone = context.dotCount() - tally.count;
    const meta = { key: META, value: encodeMeta(metaOf(tally, stamp, options.digestKey)) };
    for (const { key, value } of [...contextRows, meta]) totals.add(prefixOf(partition) + key, value);
  }
  await storage.write(totals);
  const ready = encodeCopy({ state: "ready", detail: "" });
  await storage.write([
    ...tallies.map((_, partition) => ({ key: copyAt(partition), value: ready })),
    { key: MODE, value: encodeMode(mode) },
  ]);
  await clearSingleStore(storage, onProgress, 2 * store.count);
}

/** Removes what an uncommitted conversion has written. */
export function discardConversion(storage: Storage): Promise<void> {
  return clear(storage, PARTITIONED, prefixEnd(PARTITIONED), () => undefined);
}

/** Removes the old store after a committed conversion. */
export function clearSingleStore(storage: Storage, onProgress: OnProgress, expectedRows = Infinity): Promise<void> {
  return clear(storage, SINGLE_STORE_FROM, ROWS_END, (rows) => onProgress({ step: "clearing", done: Math.min(1, rows / expectedRows) }));
}

/**
 * Scrubs the whole store, however large. The partitions derive their removal accounting from what is copied, so a value that the disk had
 * lost would afterwards pass for a deletion, and be deleted on all nodes.
 */
async function checkedStore(storage: Storage, options: StoreOptions, onProgress: OnProgress): Promise<Store> {
  const { store } = await openStore(storage, options);
  const scrub = new Scrub(store);
  let step = scrub.step();
  for (; !step.done; step = scrub.step()) await onProgress({ step: "checking", done: Math.min(1, scrub.records / (2 * store.count + 1)) });
  const { finding } = step;
  if (finding.kind === "sound") return store;
  if (finding.kind === "damaged") store.applyFix(finding.fix);
  else store.invalidate();
  await storage.write(store.takeChanges());
  return (await openStore(storage, options)).store;
}

/** Returns the totals of each partition. */
async function copyRows(storage: Storage, store: Store, partitions: number, onProgress: OnProgress): Promise<Tally[]> {
  const tallies = allPartitions(partitions).map(() => new Tally(store.options.digestKey));
  let copied = 0;
  for (const [kind, keyOf] of KEYED_ROWS) {
    for (const rows of batchesOf(storage, kind, prefixEnd(kind))) {
      const sorted = tallies.map((): StorageChange[] => []);
      for (const row of rows) {
        const partition = partitionOf(keyOf(row), partitions);
        sorted[partition]!.push({ key: prefixOf(partition) + row.key, value: row.value });
        if (kind === ENTRY) countEntry(tallies[partition]!, row);
      }
      await storage.write(RowPack.of(sorted.flat()));
      copied += rows.length;
      await onProgress({ step: "copying", done: Math.min(1, copied / (2 * store.count + 1)) });
    }
  }
  const rest = store.dotRoot.clone();
  for (const { dotRoot } of tallies) rest.subtract(dotRoot.toHash());
  if (!rest.isZero) throw new ExplainedDamageError("the disk lost values while they were divided into partitions; start the node again");
  return tallies;
}

function countEntry(tally: Tally, { value }: Row): void {
  for (const { dot, digest } of decodeSiblings(value)) tally.add(dot, digest);
  tally.keyCount++;
}

async function clear(storage: Storage, from: StorageKey, to: StorageKey, onCleared: (rows: number) => Promise<void> | void): Promise<void> {
  let cleared = 0;
  const damaged: StorageKey[] = [];
  for (const rows of batchesOf(storage, from, to, damaged)) {
    const pack = new RowPack();
    for (const key of [...rows.map((row) => row.key), ...damaged.splice(0)]) pack.add(key, undefined);
    if (pack.length > 0) await storage.write(pack);
    await onCleared((cleared += pack.length));
  }
}

/** Reads a range in batches of limited size. Damaged rows are skipped, and their keys are added to `damagedKeys`. */
function* batchesOf(storage: Storage, start: StorageKey, to: StorageKey, damagedKeys: StorageKey[] = []): Generator<Row[]> {
  let batch: Row[] = [];
  let bytes = 0;
  let pageRows = 1;
  for (let from: StorageKey | undefined = start; from !== undefined;) {
    const { rows, damaged, next } = readPastDamage(storage, from, to, pageRows);
    const pageBytes = rows.reduce((sum, { value }) => sum + value.length, 0);
    // The size of a value is unknown until it is read, so pages grow only while they are small.
    pageRows = 8 * pageBytes < BATCH_BYTES ? Math.min(PAGE_ROWS_MAX, 2 * pageRows) : Math.ceil(pageRows / 2);
    if (damaged !== undefined) damagedKeys.push(damaged);
    batch.push(...rows);
    bytes += pageBytes;
    from = next;
    if (from !== undefined && batch.length < BATCH_ROWS && bytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
}
