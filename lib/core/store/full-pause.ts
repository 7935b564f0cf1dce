/**
 * A full node's repair runs to its end, because deletions travel among the values. It discards the values, and the next repair would
 * fetch them again. A spoke pays for those bytes, so it waits in proportion to them.
 */
import type { Now, StorageReader } from "../ports.ts";
import { hasDiskSpace } from "../rows/disk-space.ts";
import { MERGED_BYTES_MAX } from "./capacity.ts";

/** A minute for each 100 kB, which is 144 MB a day. */
const PAUSE_MS_PER_BYTE = 60_000 / 100_000;
const PAUSE_MS_MAX = 6 * 3_600_000;

export class FullDiskPause {
  readonly #reader: StorageReader;
  #untilMs = -Infinity;
  #refusedBytes = 0;

  constructor(reader: StorageReader) {
    this.#reader = reader;
  }

  onRepairEnded(refusedBytes: number, { monotonicMs }: Now): void {
    this.#refusedBytes = refusedBytes;
    this.#untilMs = monotonicMs + Math.min(PAUSE_MS_MAX, PAUSE_MS_PER_BYTE * refusedBytes);
  }

  /** It ends early when there is room for all that was refused, or for the largest entry. */
  isOn({ monotonicMs }: Now): boolean {
    return monotonicMs < this.#untilMs && !hasDiskSpace(this.#reader, Math.min(this.#refusedBytes, MERGED_BYTES_MAX));
  }
}
