/**
 * Creates a data folder for a restore or a rescue, whole or not at all.
 *
 * The files are written to a subfolder, and moved into place when they are durable, the marker last. The subfolder is made first and
 * removed last, so after a crash a node refuses the folder (../folder.ts), and the next attempt knows that it may start over.
 */
import { readdir, readFile, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { ConcordError } from "../../core/errors.ts";
import { fileError } from "../../core/system-errors.ts";
import { replaceFileDurably } from "../atomic-file.ts";
import { diskSpace } from "../disk-space.ts";
import { MARKER_FILE, RESTORED_AGREED_FILE, UNFINISHED } from "../folder.ts";
import { syncFile, syncFolder } from "../fsync.ts";
import { DATA_FILE } from "../lmdb/probe.ts";
import { makeFolders } from "../make-folders.ts";

/** A folder that cannot be moved keeps its damaged files here. No node takes it for empty then, but a restore does. */
export const DAMAGED = "damaged";

/** In the subfolder: the names that are being moved, one on each line. A later attempt deletes nothing else. */
const MOVING = ".moving";

/** Allows for LMDB's overhead, and for the space that a node needs to start. */
const LARGER_SHARE = 1.3;
const RESERVE_BYTES = 32 * 1024 * 1024;

/** `fill` resolves with the files that it wrote beside the database. After a rejection, the folder is as empty as it was. */
export async function createFolder(folder: string, fill: (unfinished: string) => Promise<string[]>): Promise<void> {
  const found = await stateOf(folder);
  const unfinished = join(folder, UNFINISHED);
  try {
    await makeFolders(unfinished).catch((error: unknown) => Promise.reject(fileError(folder, error)));
    if (found === "interrupted") await discard(folder);
    await moveInto(folder, [DATA_FILE, ...(await fill(unfinished))]);
  } catch (error) {
    await discard(folder);
    if (found !== "interrupted") await rm(found === "empty" ? unfinished : folder, { recursive: true, force: true });
    throw error;
  }
  await rm(unfinished, { recursive: true, force: true });
}

/** Throws `invalid` if the folder holds anything else. */
async function stateOf(folder: string): Promise<"missing" | "empty" | "interrupted"> {
  if ((await stat(folder).catch(() => undefined)) === undefined) return "missing";
  const names = await readdir(folder).catch(() => {
    throw new ConcordError("invalid", `${folder} is not a readable folder: name another one`);
  });
  const isInterrupted = names.includes(UNFINISHED) && !names.includes(MARKER_FILE);
  const harmless = [UNFINISHED, DAMAGED, "lost+found", ...(isInterrupted ? await movedInto(folder) : [])];
  const existing = names.find((name) => !harmless.includes(name));
  if (existing !== undefined) throw new ConcordError("invalid", `${folder} holds ${existing}: name a new folder, or an empty one`);
  return isInterrupted ? "interrupted" : "empty";
}

/** Releases up to 0.8.0 kept no list. */
async function movedInto(folder: string): Promise<string[]> {
  const listed = await readFile(join(folder, UNFINISHED, MOVING), "utf8").catch(() => "");
  return [DATA_FILE, RESTORED_AGREED_FILE, ...listed.split("\n")];
}

/** Removes what an attempt has written, but keeps the subfolder. */
async function discard(folder: string): Promise<void> {
  const unfinished = join(folder, UNFINISHED);
  const left = await readdir(unfinished).catch(() => undefined);
  if (left === undefined) return;
  const moved = await movedInto(folder);
  // The marker goes first, because it declares the folder whole.
  if (moved.includes(MARKER_FILE)) await rm(join(folder, MARKER_FILE), { force: true });
  for (const name of await readdir(folder)) if (moved.includes(name)) await rm(join(folder, name), { recursive: true, force: true });
  await syncFolder(folder);
  for (const name of left) await rm(join(unfinished, name), { recursive: true, force: true });
}

async function moveInto(folder: string, names: readonly string[]): Promise<void> {
  const unfinished = join(folder, UNFINISHED);
  const all = [...names, MARKER_FILE];
  await syncFile(join(unfinished, DATA_FILE));
  await replaceFileDurably(join(unfinished, MOVING), all.join("\n"));
  for (const name of all) {
    await rename(join(unfinished, name), join(folder, name));
    await syncFolder(folder);
  }
}

/** Throws `disk-full` unless about `bytes` of rows fit. */
export function checkSpace(folder: string, bytes: number): void {
  const { freeBytes } = diskSpace(folder);
  const neededBytes = LARGER_SHARE * bytes + RESERVE_BYTES;
  if (freeBytes >= neededBytes) return;
  const [free, needed] = [freeBytes, neededBytes].map((size) => Math.ceil(size / 2 ** 20));
  throw new ConcordError(
    "disk-full",
    `the disk of ${folder} has ${free} MiB free, and the data needs ${needed}: free some space, or name another folder`,
  );
}
