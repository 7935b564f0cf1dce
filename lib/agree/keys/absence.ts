/**
 * Finds out whether a key that is absent now and was absent earlier has existed in between, which Redis's WATCH must notice. A deleted key
 * leaves no trace at the current revision, and etcd's watch does not say when it has caught up. So each revision in between is read.
 */
import { isEtcdError } from "../client/error.ts";
import type { Operation } from "../client/messages.ts";
import type { EtcdAccess } from "./commit.ts";
import { LIMITS } from "./checks.ts";

/** Keys times revisions. Beyond it the keys count as created, so the client repeats its transaction. */
const READS_MAX = 32 * LIMITS.keys;

/** Resolves with a function that reports whether any of the keys, 128 at most, has existed since this call. */
export async function noteAbsence({ link, names }: EtcdAccess, keys: readonly string[]): Promise<() => Promise<boolean>> {
  const readsAt = (revision?: number): Operation[] => keys.map((key) => ({ range: { key: names.keys + key, revision, countOnly: true } }));
  const read = async (success: readonly Operation[]) => {
    const { header, results } = await link.read((client, options) => client.txn({ success }, options));
    return { ...header, exists: results.some(({ count }) => count > 0) };
  };
  const first = await read(readsAt());
  return async () => {
    const last = await read(readsAt());
    const between = last.revision - first.revision - 1;
    if (first.exists || last.exists || last.clusterId !== first.clusterId || between * keys.length > READS_MAX) return true;
    const reads = Array.from({ length: Math.max(between, 0) }, (_, at) => readsAt(first.revision + 1 + at)).flat();
    try {
      while (reads.length > 0) if ((await read(reads.splice(0, LIMITS.keys))).exists) return true;
      return false;
    } catch (error) {
      if (isEtcdError((error as Error).cause, "compacted")) return true;
      throw error;
    }
  };
}
