/**
 * Looks at a data file in a child process before this one opens it.
 *
 * lmdb reads its file through a memory map and trusts what it finds there: a file that was cut short, or whose pages are zeros or
 * noise, often gives no error but kills the process that reads it (SIGBUS, SIGSEGV). A node that dies so at every start says nothing
 * to its operator. So a child goes first: it opens the file, reads the tree's both ends and then as much as it can in a fifth of a
 * second, and reads everything when the file is shorter than it says of itself, which is rarely harmless. If it dies, that is the
 * finding.
 *
 * Then its pages are read once more without lmdb (page-check.ts), because a structure that is broken need not kill its reader: it
 * may wait for the next write. A file that is damaged further in passes. A bit flipped there is found by the record's checksum; a page lost there may still
 * kill the node, whose supervisor starts it again. Reading every page at every start would cost more than that is worth; but starts
 * are counted in a small file, which an orderly end removes, and the third in a row without one reads everything. So a file that
 * kills its reader ends in a refusal that says why, and not in a loop.
 */
import { readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ConcordError } from "../../core/errors.ts";
import { damagedStore, lockedFolder, storageError } from "../failure.ts";
import { checkPages } from "./page-check.ts";
import { readInChild, type Ending } from "./probe-child.ts";

export const DATA_FILE = "data.mdb";

/** For the child and for the pages, each: some 50,000 records on one slow core; a node with a million still opens in a second. */
const READ_MS = 200;
/** Reading everything, at 50 MB/s from a slow disk, is 30 GB. Longer, and somebody should look. */
const GIVE_UP_MS = 600_000;
/** Starts without an orderly end after which everything is read: somebody who kills a node twice waits once. */
const STARTS_MAX = 2;
const STARTS_FILE = ".concord-starts";

interface Finding {
  readonly holders?: readonly number[];
  readonly message?: string;
  readonly code?: number | string;
}

/** Returns when the data file can be opened, or may be made. Throws ConcordError `damaged`, `locked` or `storage-failed`. */
export async function probe(folder: string, fresh: boolean): Promise<void> {
  const begun = await countStart(folder);
  if (!(await hasData(folder))) {
    if (fresh) return;
    throw damagedStore(folder, `${DATA_FILE} is missing or empty`);
  }
  const readMs = begun < STARTS_MAX ? READ_MS : GIVE_UP_MS;
  const ending = await readInChild(folder, readMs, GIVE_UP_MS);
  const finding = findingOf(folder, ending);
  if (finding.message !== undefined) throw storageError(folder, Object.assign(new Error(finding.message), { code: finding.code }));
  const [holder] = finding.holders ?? [];
  if (holder !== undefined) throw lockedFolder(folder, `process ${holder}`);
  const problem = await checkPages(join(folder, DATA_FILE), readMs);
  if (problem !== undefined) throw damagedStore(folder, problem);
}

/** An empty file is what lmdb leaves behind when it is killed while it makes one. */
async function hasData(folder: string): Promise<boolean> {
  try {
    const { size } = await stat(join(folder, DATA_FILE));
    return size > 0;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
    throw storageError(folder, error);
  }
}

/** The folder was closed as it should be. */
export async function forgetStarts(folder: string): Promise<void> {
  await rm(join(folder, STARTS_FILE), { force: true }).catch(() => undefined);
}

/** Returns how many starts came before this one since the folder was last closed. A file that cannot be written counts nothing. */
async function countStart(folder: string): Promise<number> {
  const path = join(folder, STARTS_FILE);
  const text = await readFile(path, "utf8").catch(() => "0");
  const begun = /^[0-9]{1,6}$/.test(text) ? Number(text) : 0;
  await writeFile(path, String(begun + 1), { mode: 0o600 }).catch(() => undefined);
  return begun;
}

function findingOf(folder: string, { exitCode, signal, output, complaints }: Ending): Finding {
  if (exitCode === 0 && output !== "") return JSON.parse(output) as Finding;
  const [complaint] = complaints.trim().split("\n");
  if (signal === "SIGKILL" || signal === "SIGTERM") {
    const message = `the check of the data in ${folder} was stopped by ${signal}: see whether memory ran out, then start this node again`;
    throw new ConcordError("storage-failed", message);
  }
  // Windows has no signals: a crash there is an exit code from 0xC0000000 upwards.
  if (signal !== null || (exitCode ?? 0) >= 0xc000_0000) {
    throw damagedStore(folder, `reading it crashed with ${signal ?? exitCode}${complaint ? `: ${complaint}` : ""}`);
  }
  throw storageError(folder, new Error(`its check ended with ${exitCode}: ${complaint ?? "no reason given"}`));
}
