/**
 * Opens a node's data as one store, or as partitions. Data that is partitioned stays so, with or without the `copies` option. A single
 * store is converted if that option is given.
 */
import type { PlacementPlan } from "../../cluster/replica/placement.ts";
import { onRing } from "../../cluster/ring/ring.ts";
import { decodeTable } from "../../cluster/ring/table.ts";
import { META } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import {
  clearSingleStore,
  convertToPartitions,
  discardConversion,
  hasPartitionRows,
  hasSingleStore,
  type OnProgress,
} from "../../core/partitions/conversion.ts";
import { hasCopies, openPartitions, storedMode } from "../../core/partitions/open-partitions.ts";
import { MODE, TABLE, type RingMode } from "../../core/partitions/partition-rows.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import { COPIES_DEFAULT, PARTITIONS_DEFAULT } from "../../core/partitions/slots.ts";
import type { Log, Storage, StorageReader } from "../../core/ports.ts";
import { decodeMeta } from "../../core/rows/store-records.ts";
import { valueAt } from "../../core/rows/walk.ts";
import { openStore } from "../../core/store/store-open.ts";
import type { Store, StoreOptions } from "../../core/store/store.ts";
import { diskSpace } from "../../storage/disk-space.ts";
import type { DiskStorage } from "../../storage/disk.ts";
import { reservedBytes } from "../../storage/lmdb/reserve.ts";
import { nextRound } from "../../storage/next-round.ts";
import type { LinkLimits } from "../links/http-links.ts";
import { linesOfOpening } from "../observability/log-lines.ts";
import type { NodeOptions } from "../options.ts";

export type NodeData = (
  | { readonly store: Store; readonly ring?: undefined }
  | { readonly store?: undefined; readonly ring: RingMode & { readonly stores: PartitionStores } }
) & {
  readonly isEmpty: boolean;
  /** The latest timestamp on disk. */
  readonly stampMs: number;
};

export interface OpenDataDeps {
  readonly storage: Storage;
  /** Undefined unless the storage is the data folder's. */
  readonly disk: DiskStorage | undefined;
  readonly log: Log;
  readonly storeOptions: StoreOptions;
}

type DataOptions = Pick<NodeOptions, "copies" | "partitions" | "folder" | "mqtt">;

/** The base protocol assumes all keys on each node, and reverse polls carry no requests of clients. */
export const RING_LINK_LIMITS: LinkLimits = {
  neverPolls: true,
  baseRefusal: "a partitioned cluster does not replicate with stores that speak only the base protocol",
};

/** A long conversion logs its progress this often. */
const PROGRESS_EVERY_MS = 2_000;

/** The partitions may take this much more space than the single store did: each gets few dots of an index block. */
const LARGER_SHARE = 1.6;

/** Rejects with ConcordError: `invalid` if the options contradict the data, `disk-full`, or an error from opening a store. */
export async function openData(deps: OpenDataDeps, options: DataOptions): Promise<NodeData> {
  const { storage, log, storeOptions } = deps;
  const wasPartitioned = isPartitioned(storage);
  if (!wasPartitioned && options.copies === undefined) return openSingleStore(deps, options);
  if (options.mqtt !== undefined)
    throw invalid("a partitioned node cannot use an MQTT broker, because other stores there expect all keys on each node: remove --mqtt");
  const mode = wasPartitioned
    ? modeOfData(storage, options)
    : { copies: options.copies!, partitions: options.partitions ?? PARTITIONS_DEFAULT };
  if (!wasPartitioned && hasSingleStore(storage)) await convert(deps, options, mode);
  if (hasSingleStore(storage)) {
    log.write("info", "finishing an interrupted conversion: removing the old rows");
    await clearSingleStore(storage, () => undefined);
  }
  const { stores, rebuilt, healed } = await openPartitions(storage, storeOptions, mode.partitions, mode.copies);
  const open = stores.held().filter((partition) => stores.get(partition) !== undefined);
  for (const partition of open)
    for (const { level, text } of linesOfOpening(rebuilt.get(partition), healed.get(partition), stores.get(partition)!.quarantine.size))
      log.write(level, `partition ${partition}: ${text}`);
  const stampMs = Math.max(0, ...open.map((partition) => stampOf(stores.storageOf(partition))));
  return { ring: { ...mode, stores }, isEmpty: stores.durableTotals().count === 0, stampMs };
}

export function isPartitioned(storage: Storage): boolean {
  return valueAt(storage, MODE) !== undefined || hasCopies(storage);
}

/** The data in the form that a replica takes. */
export function placementOf({ store, ring }: NodeData, options: NodeOptions): Store | PlacementPlan {
  // No existing ring can know a port that the system has only just picked.
  const isUnknown = "port" in options && options.port === 0 && options.address === undefined;
  return ring === undefined
    ? store
    : onRing(ring.stores, { ...(isUnknown && { foundAfterMs: 0 }), ...options.ringTuning, copies: ring.copies, zone: options.zone });
}

async function openSingleStore(deps: OpenDataDeps, options: DataOptions): Promise<NodeData> {
  const { storage, log, storeOptions } = deps;
  if (options.partitions !== undefined) throw invalid("--partitions only applies to a partitioned cluster: add --copies=3, or remove it");
  if (hasPartitionRows(storage)) {
    log.write("warn", "a conversion to partitions was interrupted, and is undone because --copies is not given; no data is lost");
    await discardConversion(storage);
  }
  const { store, rebuilt, healed } = await openStore(storage, storeOptions);
  for (const { level, text } of linesOfOpening(rebuilt, healed, store.quarantine.size)) log.write(level, text);
  return { store, isEmpty: store.count === 0, stampMs: stampOf(storage) };
}

/** The stored mode. A node without copies may still change its number of partitions. */
function modeOfData(storage: Storage, { copies, partitions }: DataOptions): RingMode {
  const table = valueAt(storage, TABLE);
  const stored = storedMode(storage) ?? (table === undefined || table === "damaged" ? undefined : decodeTable(table));
  if (stored === undefined && partitions === undefined)
    throw invalid("the record of the number of partitions is damaged: start the node with the cluster's --partitions (64 by default)");
  if (stored !== undefined && partitions !== undefined && partitions !== stored.partitions && hasCopies(storage)) {
    const advice = "remove --partitions, or export the data and import it into a new cluster";
    throw invalid(`the data is divided into ${stored.partitions} partitions, and that number cannot change to ${partitions}: ${advice}`);
  }
  return { partitions: partitions ?? stored!.partitions, copies: copies ?? stored?.copies ?? COPIES_DEFAULT };
}

async function convert(deps: OpenDataDeps, options: DataOptions, mode: RingMode): Promise<void> {
  const { storage, disk, log, storeOptions } = deps;
  if (hasPartitionRows(storage)) log.write("info", "an earlier conversion was interrupted; removing what it wrote");
  await discardConversion(storage);
  if (disk !== undefined) checkSpace(disk, options.folder!);
  log.write("info", `converting the data into ${mode.partitions} partitions; it is safe to stop the node meanwhile`);
  const begunMs = performance.now();
  await convertToPartitions(storage, storeOptions, mode, progressInto(log));
  log.write("info", `converted the data into ${mode.partitions} partitions in ${((performance.now() - begunMs) / 1_000).toFixed(1)} s`);
}

function progressInto(log: Log): OnProgress {
  let loggedMs = performance.now();
  return ({ step, done }) => {
    if (performance.now() - loggedMs >= PROGRESS_EVERY_MS) {
      loggedMs = performance.now();
      log.write("info", `converting: ${STEPS[step]}, ${Math.floor(100 * done)} %`);
    }
    return nextRound();
  };
}

const STEPS = {
  checking: "checking the data (step 1 of 3)",
  copying: "writing the partitions (step 2 of 3)",
  clearing: "removing the old rows (step 3 of 3)",
} as const;

/** Both forms of the data are on disk for a while. */
function checkSpace(disk: DiskStorage, folder: string): void {
  const usage = disk.usage();
  if (usage === undefined) return;
  const needed = LARGER_SHARE * usage.bytes - usage.freeBytes + reservedBytes(folder);
  const { freeBytes } = diskSpace(folder);
  if (freeBytes >= needed) return;
  const [free, wanted] = [freeBytes, needed].map((bytes) => Math.ceil(bytes / 2 ** 20));
  const advice = "free some space, or start without --copies; the data is unchanged";
  throw new ConcordError(
    "disk-full",
    `converting ${folder} into partitions needs ${wanted} MiB, and its disk has ${free} MiB free: ${advice}`,
  );
}

function stampOf(storage: StorageReader): number {
  const record = storage.get(META);
  return record === undefined ? 0 : decodeMeta(record).stamp.ms;
}

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}
