/** Counts the keys whose concurrent values a client must resolve, for doctor and the page. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { OTHER_DATABASES, splitDatabase } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import type { KvValue, NodeStatus } from "../../core/interface/kv.ts";
import type { Source } from "../../core/interface/remote.ts";

const COUNTED_MAX = 1_000;
const PAGE = { limit: 500, bytesMax: 256 * 1024 };

/** Every counter that several nodes have incremented must be read, so the result of a long count is reused. */
const LONG_MS = 200;
const REST_FACTOR = 20;

type Keys = Pick<Source, "conflicts">;

/** The function resolves with undefined if some keys are out of reach. Concurrent callers share one count. */
export function createConflictCount(keys: Keys): () => Promise<number | undefined> {
  let last: Promise<number | undefined> = Promise.resolve(undefined);
  let validUntilMs = -Infinity;
  const run = async (): Promise<number | undefined> => {
    const startMs = performance.now();
    validUntilMs = Infinity;
    try {
      const { count, pages } = await countUnresolved(keys);
      const tookMs = performance.now() - startMs;
      validUntilMs = pages > 2 && tookMs > LONG_MS ? performance.now() + REST_FACTOR * tookMs : -Infinity;
      return count;
    } catch (error) {
      validUntilMs = -Infinity;
      if (error instanceof ConcordError) return undefined;
      throw error;
    }
  };
  return () => (performance.now() < validUntilMs ? last : (last = run()));
}

async function countUnresolved(keys: Keys): Promise<{ readonly count: number; readonly pages: number }> {
  let count = 0;
  let pages = 0;
  for (const prefix of ["", OTHER_DATABASES]) {
    let after: string | undefined;
    do {
      const { entries, cursor } = await keys.conflicts({ ...PAGE, prefix, ...(after !== undefined && { after }) });
      count += entries.filter(({ value }) => needsClient(value)).length;
      pages++;
      after = cursor;
      await nextTurn();
    } while (after !== undefined && count < COUNTED_MAX);
  }
  return { count: Math.min(count, COUNTED_MAX), pages };
}

/** A receipt outlasts its cause if a push has brought the nodes in sync. */
export function attentionOfOversized({ repairs, peers }: Pick<NodeStatus, "repairs" | "peers">): string[] {
  const differs = (peer: string) => peers.some((one) => (one.formerAddress ?? one.address) === peer && one.inSync !== true);
  const keys = new Set(repairs.flatMap(({ peer, oversizedKey }) => (oversizedKey !== undefined && differs(peer) ? oversizedKey : [])));
  return Array.from(keys, splitDatabase).map(
    ({ database, key }) =>
      `The concurrent values of the key ${JSON.stringify(key)}${database === 0 ? "" : ` in database ${database}`} are too large to merge. ` +
      "Until you overwrite or delete it on this node, repairs do not complete, and keys that were deleted elsewhere may stay here.",
  );
}

/** The other rules merge all values into one. A collection has siblings only if the key has several types. */
export function needsClient({ rule, collection }: KvValue): boolean {
  return rule === "latest" || rule === "siblings" || collection !== undefined;
}
