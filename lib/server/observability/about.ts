/** The parts of GET /status that describe the process, its disk and its requests. lib/cluster/kv/kv.ts adds the store and the peers. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { diskSpace } from "../../storage/disk-space.ts";
import type { ClientRequests, Meter } from "../../net/listener/meter.ts";
import type { RedisServer } from "../../api/redis/server.ts";

export interface AboutDeps {
  /** Undefined for an in-memory node. */
  readonly folder: string | undefined;
  readonly requests: () => ClientRequests;
  /** The last hour. */
  readonly history: () => object;
  readonly slowMs: () => number | undefined;
  /** Additional status fields. */
  readonly others: () => Readonly<Record<string, unknown>>;
}

export type About = (withHistory?: boolean) => Readonly<Record<string, unknown>>;

export function createAbout({ folder, requests, history, slowMs, others }: AboutDeps): About {
  const startedMs = performance.now();
  const bytesAtStart = usedBytes(folder);
  return (withHistory = false) => {
    const { reads, writes, refused } = requests();
    return {
      uptimeMs: Math.round(performance.now() - startedMs),
      ...others(),
      requests: { reads, writes, refused, slowMs: slowMs() },
      ...(folder !== undefined && { disk: diskOf(folder, bytesAtStart) }),
      ...(withHistory && { history: history() }),
    };
  };
}

/** Sums the requests over HTTP and the Redis protocol. */
export function requestsOf({ clientRequests }: Pick<Meter, "clientRequests">, { counts }: Pick<RedisServer, "counts">): ClientRequests {
  const { reads, writes, refused, buckets } = clientRequests;
  return { reads: reads + counts.read, writes: writes + counts.write, refused: refused + counts.refused, buckets };
}

/** Undefined if the file system cannot be queried. */
function diskOf(folder: string, bytesAtStart: number): object | undefined {
  try {
    const { freeBytes, totalBytes } = diskSpace(folder);
    const used = usedBytes(folder);
    return { usedBytes: used, freeBytes, sizeBytes: totalBytes, grownBytes: used - bytesAtStart };
  } catch {
    return undefined;
  }
}

function usedBytes(folder: string | undefined): number {
  if (folder === undefined) return 0;
  try {
    const sizes = readdirSync(folder).map((name) => statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0);
    return sizes.reduce((sum, bytes) => sum + bytes, 0);
  } catch {
    // The storage reports disk failures.
    return 0;
  }
}
