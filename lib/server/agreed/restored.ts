/** The agreed keys of a restored backup. They wait in a file of the data folder until the node has loaded them. */
import { createReadStream } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { prefixesIn, writesIn } from "../../agree/keys/backup.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Put } from "../../core/interface/operation.ts";
import type { Clock, StorageChange } from "../../core/ports.ts";
import { piecesIn } from "../../storage/backup/backup-format.ts";
import { RESTORED_AGREED_FILE } from "../../storage/folder.ts";
import { syncFolder } from "../../storage/fsync.ts";

const WRITES_AT_ONCE = 64;

export async function restoredPrefixes(folder: string): Promise<string[]> {
  const prefixes: string[] = [];
  for await (const rows of restoredRows(folder)) prefixes.push(...prefixesIn(rows));
  return prefixes;
}

/** Passes each restored key to `write`, and then removes the file. Safe to repeat after a failure. */
export async function loadRestored(folder: string, clock: Clock, write: (operation: Put) => Promise<unknown>): Promise<void> {
  const create = (operation: Put): Promise<unknown> =>
    write(operation).catch((error: unknown) => {
      if (!(error instanceof ConcordError && error.code === "condition-failed")) throw error;
    });
  for await (const rows of restoredRows(folder))
    for (let at = 0; at < rows.length; at += WRITES_AT_ONCE)
      await Promise.all(writesIn(rows.slice(at, at + WRITES_AT_ONCE), clock.now().wallMs).map(create));
  await rm(join(folder, RESTORED_AGREED_FILE));
  await syncFolder(folder);
}

async function* restoredRows(folder: string): AsyncGenerator<readonly StorageChange[], void, void> {
  const path = join(folder, RESTORED_AGREED_FILE);
  try {
    for await (const { agreed = [] } of piecesIn(createReadStream(path))) yield agreed;
  } catch (error) {
    throw new ConcordError("damaged", `${path} cannot be read (${(error as Error).message}): restore the backup again`);
  }
}
