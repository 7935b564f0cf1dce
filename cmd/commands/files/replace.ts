/** The second half of `concord import --replace`: deletes the keys that were not in the input. */
import type { Client } from "../../../lib/client/sdk/client.ts";
import type { KeySet } from "../../../lib/client/formats/key-set.ts";
import { splitDatabase } from "../../../lib/core/data/reserved-keys.ts";

/** The limit of one delete request. */
const BATCH_KEYS = 1_000;

/** Deletes the keys that start with `prefix` and are not in `keys`. Returns their number. */
export async function deleteOthers(client: Client, keys: KeySet, prefix: string, dryRun: boolean): Promise<number> {
  const scope = `import --replace prefix=${splitDatabase(prefix).key}`;
  let deleted = 0;
  let others: string[] = [];
  const flush = async (): Promise<void> => {
    deleted += dryRun ? others.length : await client.store.deleteMany(others, { scope });
    others = [];
  };
  for await (const { key } of client.entries({ prefix, values: false })) {
    if (keys.has(key)) continue;
    others.push(key);
    if (others.length === BATCH_KEYS) await flush();
  }
  if (others.length > 0) await flush();
  return deleted;
}
