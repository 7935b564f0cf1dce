/**
 * Restores keys from a backup into a running cluster, for example after an accidental deletion.
 *
 * The backup is opened as a temporary in-process node without a port, and its export is imported into the cluster. The keys must be written
 * as new writes: the cluster has already seen the original dots and would treat them as deleted.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Client } from "../../lib/client/sdk/client.ts";
import { decode } from "../../lib/client/formats/encoding.ts";
import { linesOf } from "../../lib/client/formats/lines.ts";
import { parseLine } from "../../lib/client/formats/pairs.ts";
import { EXPORTED_CHARS_MAX } from "../../lib/client/formats/records.ts";
import { OTHER_DATABASES } from "../../lib/core/data/reserved-keys.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import { parsePolicyRule } from "../../lib/core/policy/names.ts";
import { createNode } from "../../lib/server/embedded.ts";
import { restoreBackup, type RestoreOptions } from "../../lib/storage/backup/restore.ts";
import { filesFailure } from "../cli/exit.ts";
import type { Progress } from "./files/progress.ts";
import { WAITING } from "./files/load-parts.ts";
import { createLoader, type Tally } from "./files/load.ts";

export interface RestoreInto extends Pick<RestoreOptions, "file" | "input" | "stopping"> {
  readonly prefix: string;
  /** Also restore keys that have a different value now. */
  readonly overwrites: boolean;
  /** Only counts what would be written. */
  readonly dryRun?: boolean;
  readonly onProgress?: Progress["show"];
  /** Called with the reason when the restore has to wait for the node. */
  readonly onWait: (why: string) => void;
}

export async function restoreInto(
  client: Client,
  { file, input, prefix, overwrites, dryRun = false, stopping, onWait, onProgress }: RestoreInto,
): Promise<Tally> {
  const { merge = [] } = await client.store.status();
  const rules = merge.map((rule) => parsePolicyRule(`${rule.prefix}=${rule.policy}`)).filter((rule) => typeof rule !== "string");
  const home = await mkdtemp(join(tmpdir(), "concord-restore-"));
  try {
    const folder = join(home, "data");
    const { keys } = await restoreBackup({ file, input, folder, stopping, onProgress }).catch((error: unknown) => {
      if (!(error instanceof ConcordError)) throw error;
      throw filesFailure(new ConcordError(error.code, error.message.replace(/name another folder$/, "$& with the variable TMPDIR")));
    });
    const node = await createNode({ folder, merge: rules, log: { silent: true } });
    try {
      await node.ready;
      const loader = createLoader({ client, hasFailover: false, dryRun, onlyNew: !overwrites, keys: undefined, onWait });
      let number = 0;
      // The empty prefix covers only database 0.
      for (const start of prefix === "" ? ["", OTHER_DATABASES] : [prefix]) {
        const response = await node.fetch(new Request(`http://localhost/v1/export?prefix=${encodeURIComponent(start)}`));
        if (response.status !== 200) throw new Error(`the restored node failed to export: ${await response.text()}`);
        for await (const { lines } of linesOf(decode(response.body!, "utf-8"), EXPORTED_CHARS_MAX)) {
          stopping.throwIfAborted();
          // Skip values that were already lost to disk damage when the backup was made.
          const intact = lines.filter((line) => !WAITING.test(line));
          await loader.add(intact.map((line) => parseLine(line, ++number)));
          onProgress?.("importing", number, keys);
        }
      }
      return await loader.end();
    } finally {
      await node.stop();
    }
  } finally {
    await rm(home, { recursive: true, force: true });
  }
}
