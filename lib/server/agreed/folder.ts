/** What the data folder holds about agreed keys: the list of prefixes, and the keys of a restored backup until they are loaded. */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { ExplainedDamageError, ConcordError } from "../../core/errors.ts";
import { fileError } from "../../core/system-errors.ts";
import { replaceFileDurably } from "../../storage/atomic-file.ts";
import { PREFIXES_FILE, RESTORED_AGREED_FILE } from "../../storage/folder.ts";

export interface AgreedFolder {
  /** The prefixes whose keys this node has left to etcd. */
  readonly stored: readonly string[];
  /** The prefixes of a restored backup whose agreed keys have not been loaded yet. */
  readonly restored: readonly string[];
}

/** Rejects with `damaged`: without its list, a node would serve agreed keys by itself. */
export async function readAgreedFolder(folder: string | undefined): Promise<AgreedFolder> {
  const has = (name: string): boolean => folder !== undefined && existsSync(join(folder, name));
  const restored = has(RESTORED_AGREED_FILE) ? await (await import("./restored.ts")).restoredPrefixes(folder!) : [];
  return { stored: has(PREFIXES_FILE) ? await readPrefixes(join(folder!, PREFIXES_FILE)) : [], restored };
}

async function readPrefixes(path: string): Promise<string[]> {
  const prefixes = await readFile(path, "utf8")
    .then((text) => (JSON.parse(text) as { prefixes?: unknown }).prefixes)
    .catch(() => undefined);
  if (Array.isArray(prefixes) && prefixes.every((prefix) => typeof prefix === "string")) return prefixes;
  throw new ExplainedDamageError(`${path} cannot be read: delete it and start with --agree, and the node fetches the list again`);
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
