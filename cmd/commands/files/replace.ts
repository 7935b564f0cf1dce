/** `concord import --replace`: deletes the keys of a node that were not in the file. */
import type { Client } from "../../../lib/client/sdk/client.ts";
import type { KeySet } from "../../../lib/client/formats/key-set.ts";

/** As many as one request takes. */
const KEYS_AT_ONCE = 1_000;

/** Returns how many there were. `prefix`: other keys are left alone. */
export async function deleteOthers(client: Client, keys: KeySet, prefix: string, dryRun: boolean): Promise<number> {
  let deleted = 0;
  let others: string[] = [];
  const flush = async (): Promise<void> => {
    deleted += dryRun ? others.length : await client.store.deleteMany(others);
    others = [];
  };
  for await (const { key } of client.entries({ prefix, values: false })) {
    if (keys.has(key)) continue;
    others.push(key);
    if (others.length === KEYS_AT_ONCE) await flush();
  }
  if (others.length > 0) await flush();
  return deleted;
}
