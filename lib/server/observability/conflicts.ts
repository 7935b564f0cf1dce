/** Counts conflicts, for doctor, the page and the metric. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { OTHER_DATABASES } from "../../core/data/reserved-keys.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Source } from "../../core/interface/remote.ts";

const COUNTED_MAX = 1_000;
const PAGE = { limit: 500, bytesMax: 256 * 1024 };

/** Every counter that several nodes have incremented must be read, so the result of a long count is reused. */
const LONG_MS = 200;
const REST_FACTOR = 20;

type Keys = Pick<Source, "conflicts">;

export interface ConflictCount {
  /** At most 1,000. */
  readonly keys: number;
  /** The values that reads of those keys hide. */
  readonly hidden: number;
}

/** The function resolves with undefined if some keys are out of reach. Concurrent callers share one count. */
export function createConflictCount(keys: Keys): () => Promise<ConflictCount | undefined> {
  let last: Promise<ConflictCount | undefined> = Promise.resolve(undefined);
  let validUntilMs = -Infinity;
  const run = async (): Promise<ConflictCount | undefined> => {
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

async function countUnresolved(keys: Keys): Promise<{ readonly count: ConflictCount; readonly pages: number }> {
  const hidden: number[] = [];
  let pages = 0;
  for (const prefix of ["", OTHER_DATABASES]) {
    let after: string | undefined;
    do {
      const { entries, cursor } = await keys.conflicts({ ...PAGE, prefix, ...(after !== undefined && { after }) });
      hidden.push(...entries.slice(0, COUNTED_MAX - hidden.length).map(({ value }) => value.siblings - 1));
      pages++;
      after = cursor;
      await nextTurn();
    } while (after !== undefined && hidden.length < COUNTED_MAX);
  }
  return { count: { keys: hidden.length, hidden: hidden.reduce((sum, one) => sum + one, 0) }, pages };
}
