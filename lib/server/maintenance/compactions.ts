/** Decides when to compact the data file: on request, and when more than half of a large file is free. */
import type { CompactionView } from "../../core/interface/status.ts";
import type { Rest } from "../../core/pace.ts";
import type { Clock, Log } from "../../core/ports.ts";
import { ConcordError } from "../../core/errors.ts";
import type { CompactableStorage } from "../../storage/lmdb/compaction.ts";

export interface Compactions {
  /** Starts a compaction unless one is running. Returns its number, as shown in the status. Throws `invalid` for an in-memory node. */
  begin(): number;
  /** Undefined for an in-memory node. */
  view(): CompactionView | undefined;
  onTick(): void;
}

export interface CompactionsDeps {
  /** Undefined for an in-memory node. */
  readonly disk: Pick<CompactableStorage, "compact" | "usage"> | undefined;
  readonly clock: Clock;
  readonly log: Log;
  readonly stopping: AbortSignal;
  readonly rest: Rest;
  /** Starts a scrub. Compaction cannot copy damaged records. */
  readonly scrub: () => void;
}

const FILE_BYTES_MIN = 64 * 1024 * 1024;
const EMPTY_SHARE_MIN = 0.5;
/** A written row may copy a page of about this size. */
const PAGE_BYTES = 4_096;
const CHECK_EVERY_MS = 60_000;
/** The retry delay after a failure. The cause rarely goes away sooner. */
const RETRY_MS = 60 * 60_000;
/** How long the file usage is cached, because the status may be polled every second. */
const USAGE_CACHE_MS = 5_000;

export function createCompactions({ disk, clock, log, stopping, rest, scrub }: CompactionsDeps): Compactions {
  let number = 0;
  let running = false;
  let records = 0;
  /** The rows written until the last check. */
  let checkedRows = 0;
  let last: CompactionView["last"];
  let nextCheckMs = clock.now().monotonicMs + CHECK_EVERY_MS;

  let usage: ReturnType<CompactableStorage["usage"]>;
  let usageMs = -Infinity;
  const currentUsage = (): typeof usage => {
    const { monotonicMs } = clock.now();
    if (monotonicMs - usageMs >= USAGE_CACHE_MS) {
      usage = disk?.usage();
      usageMs = monotonicMs;
    }
    return usage;
  };

  const run = async (storage: NonNullable<typeof disk>): Promise<void> => {
    const { wallMs: atMs, monotonicMs } = clock.now();
    const begun = { number, atMs, bytesBefore: storage.usage()?.bytes ?? 0 };
    const tookMs = (): number => Math.round(clock.now().monotonicMs - monotonicMs);
    try {
      const { bytesBefore, bytesAfter } = await storage.compact(stopping, (sliceMs, rows) => {
        records += rows;
        return rest(sliceMs);
      });
      last = { ...begun, tookMs: tookMs(), bytesAfter };
      log.write("info", `compacted the data file: ${mib(bytesBefore)} before, ${mib(bytesAfter)} now`);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      last = { ...begun, tookMs: tookMs(), why };
      nextCheckMs = clock.now().monotonicMs + RETRY_MS;
      if (error instanceof ConcordError && error.code === "damaged") scrub();
      if (!stopping.aborted) log.write("warn", `could not compact the data file: ${why}`);
    } finally {
      running = false;
      usageMs = -Infinity;
    }
  };

  const begin = (storage: NonNullable<typeof disk>): number => {
    if (running) return number;
    running = true;
    records = 0;
    number++;
    void run(storage);
    return number;
  };

  return {
    begin() {
      if (disk === undefined) throw new ConcordError("invalid", "this node keeps its data in memory: there is no file to compact");
      return begin(disk);
    },
    view() {
      const now = currentUsage();
      if (now === undefined) return undefined;
      return {
        fileBytes: now.bytes,
        emptyBytes: now.freeBytes,
        fileRecords: now.rows,
        ...(running && { running: number, records }),
        ...(last && { last }),
      };
    },
    onTick() {
      const { monotonicMs } = clock.now();
      if (disk === undefined || running || monotonicMs < nextCheckMs) return;
      nextCheckMs = monotonicMs + CHECK_EVERY_MS;
      const now = currentUsage();
      if (now === undefined) return;
      // Heavy writes keep many pages free and reuse them. A compaction would slow them down, and the file would grow back at once.
      const isInUse = (now.writtenRows - checkedRows) * PAGE_BYTES >= now.freeBytes;
      checkedRows = now.writtenRows;
      const isWasteful = !isInUse && now.bytes >= FILE_BYTES_MIN && now.freeBytes > EMPTY_SHARE_MIN * now.bytes;
      if (isWasteful) begin(disk);
    },
  };
}

function mib(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}
