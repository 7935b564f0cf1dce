/**
 * When the data file is compacted (storage/compaction.ts): when somebody asks for it, and by itself when most of a large file is empty. Small files are left as
 * they are.
 */
import type { CompactionView } from "../../core/interface/status.ts";
import type { Clock, Log } from "../../core/ports.ts";
import { ConcordError } from "../../core/errors.ts";
import type { CompactableStorage } from "../../storage/lmdb/compaction.ts";

export interface Compactions {
  /** Begins one, or joins in. Returns the number by which the status speaks of it. Throws `invalid` for data in memory. */
  begin(): number;
  /** Undefined in memory. */
  view(): CompactionView | undefined;
  onTick(): void;
}

export interface CompactionsDeps {
  /** Undefined in memory. */
  readonly disk: Pick<CompactableStorage, "compact" | "usage"> | undefined;
  readonly clock: Clock;
  readonly log: Log;
  readonly stopping: AbortSignal;
  /** Has damaged records looked for, which cannot be copied. */
  readonly scrub: () => void;
}

const FILE_BYTES_MIN = 64 * 1024 * 1024;
const EMPTY_SHARE_MIN = 0.5;
const LOOK_EVERY_MS = 60_000;
/** What stood in the way is seldom gone sooner. */
const AGAIN_MS = 60 * 60_000;
/** Those who look at the status every second see what was so a moment ago. */
const USAGE_HOLDS_MS = 5_000;

export function createCompactions({ disk, clock, log, stopping, scrub }: CompactionsDeps): Compactions {
  let number = 0;
  let running = false;
  let last: CompactionView["last"];
  let lookMs = clock.now().monotonicMs + LOOK_EVERY_MS;

  let [usage, usageMs]: [ReturnType<CompactableStorage["usage"]>, number] = [undefined, -Infinity];
  const currentUsage = (): typeof usage => {
    const { monotonicMs } = clock.now();
    if (monotonicMs - usageMs >= USAGE_HOLDS_MS) [usage, usageMs] = [disk?.usage(), monotonicMs];
    return usage;
  };

  const run = async (storage: NonNullable<typeof disk>): Promise<void> => {
    const { wallMs: atMs, monotonicMs } = clock.now();
    const begun = { number, atMs, bytesBefore: storage.usage()?.bytes ?? 0 };
    const tookMs = (): number => Math.round(clock.now().monotonicMs - monotonicMs);
    try {
      const { bytesBefore, bytesAfter } = await storage.compact(stopping);
      last = { ...begun, tookMs: tookMs(), bytesAfter };
      log.write("info", `its data file was compacted: ${mib(bytesBefore)} before, ${mib(bytesAfter)} now`);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      last = { ...begun, tookMs: tookMs(), why };
      lookMs = clock.now().monotonicMs + AGAIN_MS;
      if (error instanceof ConcordError && error.code === "damaged") scrub();
      if (!stopping.aborted) log.write("warn", `its data file was not compacted: ${why}`);
    } finally {
      running = false;
      usageMs = -Infinity;
    }
  };

  const begin = (storage: NonNullable<typeof disk>): number => {
    if (running) return number;
    running = true;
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
      return { fileBytes: now.bytes, emptyBytes: now.freeBytes, ...(running && { running: number }), ...(last && { last }) };
    },
    onTick() {
      const { monotonicMs } = clock.now();
      if (disk === undefined || running || monotonicMs < lookMs) return;
      lookMs = monotonicMs + LOOK_EVERY_MS;
      const now = currentUsage();
      if (now !== undefined && now.bytes >= FILE_BYTES_MIN && now.freeBytes > EMPTY_SHARE_MIN * now.bytes) begin(disk);
    },
  };
}

function mib(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}
