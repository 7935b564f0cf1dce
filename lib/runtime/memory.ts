/** The figure from which a node's memory budgets follow. Node.js sizes its heap by the machine or container: half of it, up to 4 GiB. */
import { getHeapStatistics } from "node:v8";

const MIB = 1024 * 1024;

/** `--max-old-space-size` may exceed the container. Without a container, `constrainedMemory` is 0 or huge. */
export const MEMORY_BYTES = Math.min(getHeapStatistics().heap_size_limit, process.constrainedMemory() || Infinity);

/** For the writes in one stage: in a transaction, or waiting for the disk. Each byte is copied several times. The largest value fits. */
export const WRITES_BYTES_MAX = MIB * Math.min(128, Math.max(24, Math.floor(MEMORY_BYTES / 16 / MIB)));

/** The size of a cache, from its size on a large machine. It shrinks as the budget for writes does. */
export function cacheBytes(largestBytes: number): number {
  return (largestBytes * WRITES_BYTES_MAX) / (128 * MIB);
}
