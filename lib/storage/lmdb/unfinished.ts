/**
 * Handles a data file whose creation was interrupted by a power loss.
 *
 * LMDB does not sync the first pages of a new file. Until the folder's marker is in place no write has been acknowledged, so an unreadable
 * file can safely be recreated.
 */
import { stat, unlink } from "node:fs/promises";
import { join } from "node:path";
import { ConcordError } from "../../core/errors.ts";
import { formatOf } from "../folder.ts";
import { DATA_FILE, probe } from "./probe.ts";

/** Like `probe`, but removes a damaged file if the folder has no marker yet. */
export async function probeOrRemake(folder: string, fresh: boolean): Promise<void> {
  const path = join(folder, DATA_FILE);
  const before = await inodeOf(path);
  try {
    await probe(folder, fresh);
  } catch (error) {
    if (!fresh || !(error instanceof ConcordError) || error.code !== "damaged") throw error;
    // Another process may already have replaced the damaged file, or placed the marker and acknowledged writes.
    if ((await inodeOf(path)) !== before || (await formatOf(folder)) !== undefined) throw error;
    await unlink(path);
  }
}

async function inodeOf(path: string): Promise<number | undefined> {
  const found = await stat(path).catch(() => undefined);
  return found?.ino;
}
