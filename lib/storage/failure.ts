/**
 * Turns disk errors into messages that name the folder and the fix.
 *
 * LMDB reports an errno, or its own code from −30799 upwards. Node's file functions report a name such as ENOSPC.
 */
import { constants, userInfo } from "node:os";
import { ConcordError, ExplainedDamageError } from "../core/errors.ts";
import { fileError, systemError } from "../core/system-errors.ts";
import { diskSpace } from "./disk-space.ts";

/** lmdb.h: the file has outgrown its memory map. */
const MAP_FULL = -30_792;
/** lmdb.h: a page has the wrong type. */
export const CORRUPTED = -30_796;
/**
 * lmdb.h: PAGE_NOTFOUND, CORRUPTED, PANIC, VERSION_MISMATCH, INVALID, and the codes that a correct program gets only from a damaged file:
 * CURSOR_FULL, PAGE_FULL, INCOMPATIBLE, BAD_TXN.
 */
const DAMAGE: ReadonlySet<unknown> = new Set([-30_797, CORRUPTED, -30_795, -30_794, -30_793, -30_787, -30_786, -30_784, -30_782]);

const { ENOSPC, EDQUOT, EFBIG, EIO, EACCES, EPERM } = constants.errno;
/** An exhausted quota or a file size limit (ulimit) is reported as a full disk. */
const NO_SPACE: ReadonlySet<unknown> = new Set([ENOSPC, EDQUOT, EFBIG, MAP_FULL, "ENOSPC", "EDQUOT", "EFBIG"]);

const NOT_ALLOWED: ReadonlySet<unknown> = new Set([EACCES, EPERM, "EACCES", "EPERM"]);

/** The largest single write of LMDB. With less free space, a short write is attributed to a full disk. */
const LARGEST_WRITE_BYTES = 32 * 1024 * 1024;

/** Recovery advice for a folder whose data is unusable. */
export function recoveryAdvice(folder: string): string {
  return (
    `move the folder away; then restore a backup (concord restore FILE --data=${folder}), or start again, so that this node copies the data from its peers. ` +
    `To keep its intact keys instead, run concord restore MOVED_FOLDER --data=${folder}`
  );
}

export function damagedStore(folder: string, detail: string, cause?: unknown): ConcordError {
  return new ExplainedDamageError(`the data in ${folder} is damaged (${detail.trim()}): ${recoveryAdvice(folder)}`, { cause });
}

/** Adds the folder and recovery advice to a `damaged` error from a higher layer. Returns other errors unchanged. */
export function withRecoveryAdvice(folder: string | undefined, error: unknown): unknown {
  const isBare = error instanceof ConcordError && error.code === "damaged" && !(error instanceof ExplainedDamageError);
  return isBare && folder !== undefined ? damagedStore(folder, error.message, error) : error;
}

export function lockedFolder(folder: string, holder: string): ConcordError {
  return new ConcordError(
    "locked",
    `${folder} is already open in ${holder}: stop that process first, or give this node a folder of its own`,
  );
}

/** Converts an error of LMDB or of Node's file functions. */
export function storageError(folder: string, cause: unknown): ConcordError {
  if (cause instanceof ConcordError) return cause;
  const code = (cause as { readonly code?: unknown } | null | undefined)?.code;
  const detail = cause instanceof Error ? cause.message : String(cause);
  if (DAMAGE.has(code)) return damagedStore(folder, detail, cause);
  if (NO_SPACE.has(code) || (code === EIO && isFull(folder))) {
    const message =
      `the disk that holds ${folder} is full (${detail}): free some space, or raise the quota, then start this node again; ` +
      "all acknowledged writes are safe";
    return new ConcordError("disk-full", message, { cause });
  }
  if (NOT_ALLOWED.has(code)) {
    const message =
      `the user that runs this node (${userName()}) may not write in ${folder} (${detail}): ` +
      "make that user the owner of the folder and its contents (chown -R), or name another folder";
    return new ConcordError("storage-failed", message, { cause });
  }
  const name = Object.entries(constants.errno).find(([, number]) => number === code)?.[0] ?? code;
  const known = name === "EROFS" ? fileError(folder, { code: name }) : systemError({ code: name });
  if (known !== undefined) return new ConcordError("storage-failed", known.message, { cause });
  const message = `the storage in ${folder} failed (${detail}): check the disk and the system log, then start this node again`;
  return new ConcordError("storage-failed", message, { cause });
}

function userName(): string {
  try {
    return userInfo().username;
  } catch {
    // A user in a container often has no name.
    return `number ${process.getuid?.() ?? "unknown"}`;
  }
}

/** LMDB reports a short write as EIO, and a disk that has just filled up causes short writes. */
function isFull(folder: string): boolean {
  try {
    return diskSpace(folder).freeBytes < LARGEST_WRITE_BYTES;
  } catch {
    return false;
  }
}
