/**
 * Files that hold secrets: the cluster key, tokens, the private key of a certificate. A secret comes by file and by nothing else, because
 * arguments and environments are shown to other programs of the machine.
 *
 * A file that other users can change is refused: they could let themselves in. One that they can only read is taken, because that is how container
 * platforms hand secrets to a program (modes 0440 and 0444, on a file system of the container's own), and the log says so, because anywhere
 * else nobody would notice that a secret is public.
 * No message ever quotes what is in a file.
 */
import { closeSync, fstatSync, openSync, readFileSync, statSync, type Stats } from "node:fs";
import { ConcordError } from "../../core/errors.ts";

/** Hundreds of tokens, or a long chain of certificates. */
const FILE_BYTES_MAX = 256 * 1024;

/** For whom the file's text may be readable. */
export type Readers = "owner" | "anybody";

/** `what` names the file in messages: "the cluster key file". Throws `invalid`. */
export function readTextFile(path: string, what: string, readers: Readers): string {
  let file: number;
  try {
    file = openSync(path, "r");
  } catch (error) {
    throw invalid(`${what} ${path} cannot be read: ${reasonOf(error)}`);
  }
  try {
    const stats = fstatSync(file);
    if (!stats.isFile()) throw invalid(`${what} ${path} is not a file`);
    if (stats.size > FILE_BYTES_MAX) throw invalid(`${what} ${path} has ${stats.size} bytes; ${FILE_BYTES_MAX} are the most`);
    if (readers === "owner" && mayOthers(stats, 0o022)) {
      throw invalid(`${what} ${path} can be changed by other users: type chmod 600 ${path}`);
    }
    return readFileSync(file, "utf8");
  } finally {
    closeSync(file);
  }
}

/** The lines that say something: without comments, which begin with #, and without empty ones. */
export function linesOf(text: string): { readonly number: number; readonly text: string }[] {
  const lines = text.replace(/^\ufeff/, "").split(/\r?\n/);
  return lines.map((line, i) => ({ number: i + 1, text: line.replace(/(^|\s)#.*$/, "").trim() })).filter((line) => line.text !== "");
}

/** A line for the log when other users of this machine can read the secret. */
export function publicityOf(path: string, what: string): string | undefined {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined || !mayOthers(stats, 0o044)) return undefined;
  return `other users of this machine can read ${what} ${path}: type chmod 600 ${path}, unless it is mounted into a container like this`;
}

/** `bits`: of a mode, those of the group and of all. */
function mayOthers({ mode, uid }: Stats, bits: number): boolean {
  // Windows has no such bits, and says that everybody may do everything.
  if (process.platform === "win32") return false;
  // What an administrator hands to a program is readable by the program's group.
  const isHandedOver = uid === 0 && process.getuid?.() !== 0;
  return (mode & bits & (isHandedOver ? 0o037 : 0o077)) !== 0;
}

export function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}

function reasonOf(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "ENOENT") return "there is no such file";
  if (code === "EACCES") return "this user may not read it";
  return String(code ?? error);
}
