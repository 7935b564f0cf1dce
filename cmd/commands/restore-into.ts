/**
 * Writes keys of a backup anew into a cluster that runs: what was deleted by mistake is back on all nodes, and nothing has to be stopped.
 *
 * The backup becomes a node for a moment, in this process and without a port, which shows each key as it was shown then; what it exports is imported. New writes
 * they are because of the deletions: a node that came back with the old ones would be told that they are deleted.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Client } from "../../lib/client/sdk/client.ts";
import { decode } from "../../lib/client/formats/encoding.ts";
import { linesOf } from "../../lib/client/formats/lines.ts";
import { parseLine } from "../../lib/client/formats/pairs.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import { parsePolicyRule } from "../../lib/core/policy/names.ts";
import { createNode } from "../../lib/server/embedded.ts";
import { restoreBackup } from "../../lib/storage/backup/restore.ts";
import { filesFailure } from "../cli/exit.ts";
import { createLoader, type Tally } from "./files/load.ts";

export interface RestoreInto {
  readonly file: string;
  readonly prefix: string;
  /** Keys that hold something else now get the value of the backup, too. */
  readonly overwrites: boolean;
  readonly stopping: AbortSignal;
  /** Why it waits for the node. */
  readonly onWait: (why: string) => void;
}

/** A key without a value. */
const WAITING = /^\{"key":"(?:[^"\\]|\\.)*","waiting":true\}$/;

export async function restoreInto(client: Client, { file, prefix, overwrites, stopping, onWait }: RestoreInto): Promise<Tally> {
  const { merge = [] } = await client.store.status();
  const rules = merge.map((rule) => parsePolicyRule(`${rule.prefix}=${rule.policy}`)).filter((rule) => typeof rule !== "string");
  const home = await mkdtemp(join(tmpdir(), "concord-restore-"));
  try {
    const folder = join(home, "data");
    await restoreBackup({ file, folder, stopping }).catch((error: unknown) => {
      if (!(error instanceof ConcordError)) throw error;
      throw filesFailure(new ConcordError(error.code, error.message.replace(/name another folder$/, "$& with the variable TMPDIR")));
    });
    const node = await createNode({ folder, merge: rules, log: { silent: true } });
    try {
      await node.ready;
      const answer = await node.fetch(new Request(`http://localhost/v1/export?prefix=${encodeURIComponent(prefix)}`));
      if (answer.status !== 200) throw new Error(`the restored node does not export: ${await answer.text()}`);
      const loader = createLoader({ client, hasFailover: false, dryRun: false, onlyNew: !overwrites, keys: undefined, onWait });
      let number = 0;
      for await (const { lines } of linesOf(decode(answer.body!, "utf-8"))) {
        stopping.throwIfAborted();
        // What the disk of that node had lost when the backup was made.
        const whole = lines.filter((line) => !WAITING.test(line));
        await loader.add(whole.map((line) => parseLine(line, ++number)));
      }
      return await loader.end();
    } finally {
      await node.stop();
    }
  } finally {
    await rm(home, { recursive: true, force: true });
  }
}
