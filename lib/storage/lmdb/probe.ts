/**
 * Test-reads a data file in a child process before this process opens it.
 *
 * LMDB trusts its memory-mapped file. A truncated or corrupt file often kills the reader with SIGBUS or SIGSEGV, which tells the operator
 * nothing. So a child reads both ends of the database and then as much as it can in 200 ms. It reads everything if the file is shorter than
 * its header says. If the child crashes, the file is damaged.
 *
 * The page structure is then validated separately (page-check.ts), because some damage crashes only a later write.
 *
 * Damage beyond the time limit is not found here. Checksums and search-check.ts catch flipped bits, but a lost page may still crash the node. Starts are
 * therefore counted in a file that a clean shutdown removes, and the third unclean start in a row checks everything. A crash loop thus ends
 * in a clear error.
 */
import { readFile, rm, stat, writeFile } from "node:fs/promises";
import { constants } from "node:os";
import { join } from "node:path";
import { ConcordError } from "../../core/errors.ts";
import { damagedStore, lockedFolder, storageError } from "../failure.ts";
import { checkPages, hasDamagedMeta } from "./page-check.ts";
import { readInChild, type Ending } from "./probe-child.ts";

export const DATA_FILE = "data.mdb";

/** The time limit for the child, and again for the page check. About 50,000 records on a slow core. */
const READ_MS = 200;
/** Enough to read 30 GB at 50 MB/s. */
const GIVE_UP_MS = 600_000;
/** After this many starts without a clean shutdown, the whole file is checked. */
const STARTS_MAX = 2;
const STARTS_FILE = ".concord-starts";

interface Finding {
  readonly holders?: readonly number[];
  readonly message?: string;
  readonly code?: number | string;
}

/** Returns if the data file can be opened or created. Throws ConcordError `damaged`, `locked` or `storage-failed`. */
export async function probe(folder: string, fresh: boolean): Promise<void> {
  const begun = await countStart(folder);
  if (!(await hasData(folder))) {
    if (fresh) return;
    throw damagedStore(folder, `${DATA_FILE} is missing or empty`);
  }
  const readMs = begun < STARTS_MAX ? READ_MS : GIVE_UP_MS;
  const ending = await readInChild(folder, readMs, GIVE_UP_MS);
  const finding = findingOf(folder, ending);
  // LMDB maps as many pages as the newer meta page claims, and does not validate the second one.
  if (finding.code === constants.errno.ENOMEM && hasDamagedMeta(join(folder, DATA_FILE)))
    throw damagedStore(folder, "a meta page is invalid");
  if (finding.message !== undefined) throw storageError(folder, Object.assign(new Error(finding.message), { code: finding.code }));
  const [holder] = finding.holders ?? [];
  if (holder !== undefined) throw lockedFolder(folder, `process ${holder}`);
  const problem = await checkPages(join(folder, DATA_FILE), readMs);
  if (problem !== undefined) throw damagedStore(folder, problem);
}

/** The process that has the folder open, by its id in its own namespace. Undefined also if the file cannot be read. */
export async function askForHolder(folder: string): Promise<string | undefined> {
  const hasStopped = (await stat(join(folder, STARTS_FILE)).catch(() => undefined)) === undefined;
  if (hasStopped) return undefined;
  const { exitCode, output } = await readInChild(folder, 0, GIVE_UP_MS);
  return exitCode === 0 ? (JSON.parse(output) as Finding).holders?.[0]?.toString() : undefined;
}

/** LMDB leaves an empty file if it is killed while creating one. */
async function hasData(folder: string): Promise<boolean> {
  try {
    const { size } = await stat(join(folder, DATA_FILE));
    return size > 0;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
    throw storageError(folder, error);
  }
}

/** Records a clean shutdown, or makes the next start check the whole file. */
export async function recordStop(folder: string, isDamaged: boolean): Promise<void> {
  const path = join(folder, STARTS_FILE);
  await (isDamaged ? writeFile(path, String(STARTS_MAX), { mode: 0o600 }) : rm(path, { force: true })).catch(() => undefined);
}

/** Returns the number of earlier starts since the last clean shutdown. Write errors are ignored. */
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
    const message = `the check of the data in ${folder} was stopped by ${signal}: check whether memory ran out, then start this node again`;
    throw new ConcordError("storage-failed", message);
  }
  // Windows has no signals; a crash gives an exit code of 0xC0000000 or more.
  if (signal !== null || (exitCode ?? 0) >= 0xc000_0000) {
    throw damagedStore(folder, `reading it crashed with ${signal ?? exitCode}${complaint ? `: ${complaint}` : ""}`);
  }
  throw storageError(folder, new Error(`its check ended with ${exitCode}: ${complaint ?? "no reason given"}`));
}
