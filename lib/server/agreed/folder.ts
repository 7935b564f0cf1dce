/** What the data folder holds about agreed keys: the list of prefixes, and the keys of a restored backup until they are loaded. */
import { createReadStream, existsSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { prefixesIn, writesIn } from "../../agree/keys/backup.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Put } from "../../core/interface/operation.ts";
import type { Clock, StorageChange } from "../../core/ports.ts";
import { fileError, replaceFileDurably } from "../../storage/atomic-file.ts";
import { piecesIn } from "../../storage/backup/backup-format.ts";
import { RESTORED_AGREED_FILE } from "../../storage/backup/restore.ts";
import { PREFIXES_FILE } from "../../storage/folder.ts";
import { syncFolder } from "../../storage/fsync.ts";

export interface AgreedFolder {
  /** The prefixes whose keys this node has left to etcd. */
  readonly stored: readonly string[];
  /** The prefixes of a restored backup whose agreed keys have not been loaded yet. */
  readonly restored: readonly string[];
}

const WRITES_AT_ONCE = 64;

/** Rejects with `damaged`: without its list, a node would serve agreed keys by itself. */
export async function readAgreedFolder(folder: string | undefined): Promise<AgreedFolder> {
  const has = (name: string): boolean => folder !== undefined && existsSync(join(folder, name));
  let restored: string[] = [];
  if (has(RESTORED_AGREED_FILE)) for await (const rows of restoredRows(folder!)) restored = [...restored, ...prefixesIn(rows)];
  return { stored: has(PREFIXES_FILE) ? await readPrefixes(join(folder!, PREFIXES_FILE)) : [], restored };
}

async function readPrefixes(path: string): Promise<string[]> {
  const prefixes = await readFile(path, "utf8")
    .then((text) => (JSON.parse(text) as { prefixes?: unknown }).prefixes)
    .catch(() => undefined);
  if (Array.isArray(prefixes) && prefixes.every((prefix) => typeof prefix === "string")) return prefixes;
  throw new ConcordError("damaged", `${path} cannot be read: delete it and start with --agree, and the node fetches the list again`);
}

/** Durable when it resolves. */
export async function savePrefixes(folder: string, prefixes: readonly string[]): Promise<void> {
  const path = join(folder, PREFIXES_FILE);
  try {
    await replaceFileDurably(path, `${JSON.stringify({ prefixes })}\n`);
  } catch (error) {
    throw new ConcordError("unavailable", `the agreed prefixes cannot be stored: ${fileError(path, error).message}`);
  }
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
