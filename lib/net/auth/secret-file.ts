/**
 * Reads files that contain secrets: the cluster key, tokens and private keys. Secrets are only accepted from files, because other programs
 * on the machine can see arguments and environment variables.
 *
 * A file that other users can write is rejected, because they could grant themselves access. A file that they can only read is accepted
 * with a warning, because container platforms mount secrets with mode 0440 or 0444. No message ever quotes the contents of a file.
 */
import { closeSync, fstatSync, openSync, readFileSync, statSync, type Stats } from "node:fs";
import { ConcordError } from "../../core/errors.ts";
import { fileError } from "../../core/system-errors.ts";
import { textOfFile } from "../../runtime/text-file.ts";

/** Enough for hundreds of tokens or a long certificate chain. */
const FILE_BYTES_MAX = 256 * 1024;

/** Who is meant to read the file: "owner" marks a secret. */
export type Readers = "owner" | "anybody";

/** `what` names the file in messages: "the cluster key file". Throws `invalid`. */
export function readTextFile(path: string, what: string, readers: Readers): string {
  let file: number;
  try {
    file = openSync(path, "r");
  } catch (error) {
    throw fileError(`${what} ${path}`, error, "read");
  }
  try {
    const stats = fstatSync(file);
    if (!stats.isFile()) throw invalid(`${what} ${path} is not a file`);
    if (stats.size > FILE_BYTES_MAX) throw invalid(`${what} ${path} has ${stats.size} bytes; the limit is ${FILE_BYTES_MAX}`);
    if (readers === "owner" && othersHaveAccess(stats, 0o022)) {
      throw invalid(`${what} ${path} can be changed by other users: run chmod 600 ${path}`);
    }
    return textOfFile(readFileSync(file), `${what} ${path}`);
  } finally {
    closeSync(file);
  }
}

/** Returns the non-empty lines with their numbers, without # comments. */
export function linesOf(text: string): { readonly number: number; readonly text: string }[] {
  const lines = text.split(/\r?\n/);
  return lines.map((line, i) => ({ number: i + 1, text: line.replace(/(^|\s)#.*$/, "").trim() })).filter((line) => line.text !== "");
}

/** Returns a warning if other users of this machine can read the file. */
export function permissionWarning(path: string, what: string): string | undefined {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined || !othersHaveAccess(stats, 0o044)) return undefined;
  return `other users of this machine can read ${what} ${path}: run chmod 600 ${path}, unless it is a secret mounted into a container`;
}

/** `bits` selects the group and world permission bits to test. */
function othersHaveAccess({ mode, uid }: Stats, bits: number): boolean {
  // Windows has no such bits and reports full access for all users.
  if (process.platform === "win32") return false;
  // Allow group read access to a file owned by root, which is how administrators provide secrets to a service.
  const isProvidedByRoot = uid === 0 && process.getuid?.() !== 0;
  return (mode & bits & (isProvidedByRoot ? 0o037 : 0o077)) !== 0;
}

export function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}
