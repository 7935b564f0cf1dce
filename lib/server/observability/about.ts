/** Measures a node's requests and its disk, for GET /status. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { DiskView } from "../../core/interface/node-report.ts";
import { diskSpace } from "../../storage/disk-space.ts";
import type { ClientRequests, Meter } from "../../net/listener/meter.ts";
import type { RedisServer } from "../../api/redis/server.ts";

/** Sums the requests over HTTP and the Redis protocol. */
export function requestsOf({ clientRequests }: Pick<Meter, "clientRequests">, { counts }: Pick<RedisServer, "counts">): ClientRequests {
  const { reads, writes, refused, buckets } = clientRequests;
  return { reads: reads + counts.read, writes: writes + counts.write, refused: refused + counts.refused, buckets };
}

/** Returns a function that describes the disk. Its result is undefined if the file system cannot be queried. */
export function measureDisk(folder: string): () => DiskView | undefined {
  const bytesAtStart = usedBytes(folder);
  return () => {
    try {
      const { freeBytes, totalBytes } = diskSpace(folder);
      const used = usedBytes(folder);
      return { usedBytes: used, freeBytes, sizeBytes: totalBytes, grownBytes: used - bytesAtStart };
    } catch {
      return undefined;
    }
  };
}

function usedBytes(folder: string): number {
  try {
    const sizes = readdirSync(folder).map((name) => statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0);
    return sizes.reduce((sum, bytes) => sum + bytes, 0);
  } catch {
    // The storage reports disk failures.
    return 0;
  }
}
