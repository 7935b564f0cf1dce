/** Opens a node's data as partitions, and converts a single store first. */
import { decodeTable } from "../../cluster/ring/table.ts";
import { ConcordError } from "../../core/errors.ts";
import {
  clearSingleStore,
  convertToPartitions,
  discardConversion,
  hasSingleStore,
  type OnProgress,
} from "../../core/partitions/conversion.ts";
import { hasCopies, hasPartitionRows, isPartitioned } from "../../core/partitions/detect.ts";
import { openPartitions, storedMode } from "../../core/partitions/open-partitions.ts";
import { TABLE, type RingMode } from "../../core/partitions/partition-rows.ts";
import { COPIES_DEFAULT, PARTITIONS_DEFAULT } from "../../core/partitions/slots.ts";
import type { Log, Storage } from "../../core/ports.ts";
import { valueAt } from "../../core/rows/walk.ts";
import { diskSpace } from "../../storage/disk-space.ts";
import type { DiskStorage } from "../../storage/disk.ts";
import { reservedBytes } from "../../storage/lmdb/reserve.ts";
import { nextRound } from "../../storage/next-round.ts";
import { linesOfOpening } from "../observability/log-lines.ts";
import { stampOf, type DataOptions, type NodeData, type OpenDataDeps } from "../node-data.ts";

/** A long conversion logs its progress this often. */
const PROGRESS_EVERY_MS = 2_000;

/** The partitions may take this much more space than the single store did: each gets few dots of an index block. */
const LARGER_SHARE = 1.6;

export async function openRingData(deps: OpenDataDeps, options: DataOptions): Promise<NodeData> {
  const { storage, log, storeOptions } = deps;
  const wasPartitioned = isPartitioned(storage);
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

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}
