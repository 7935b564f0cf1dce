/**
 * Detects file changes by polling every two seconds.
 *
 * Polling also works where notifications do not: on network file systems, and on platforms that swap a symlink to a folder of secrets. A
 * change is reported only after the files have been stable for one interval, because a certificate and its key are written one after the
 * other.
 */
import { statSync } from "node:fs";

export interface FileWatch {
  stop(): void;
}

const POLL_EVERY_MS = 2_000;

/** Call this before reading the files, so that no change is missed. `onChange` must not throw. */
export function watchFiles(paths: readonly string[], onChange: () => void, everyMs = POLL_EVERY_MS): FileWatch {
  let reported = fingerprintAll(paths);
  let last = reported;
  const timer = setInterval(() => {
    const current = fingerprintAll(paths);
    const isUnchanged = current === last;
    last = current;
    if (!isUnchanged || current === reported) return;
    reported = current;
    onChange();
  }, everyMs);
  timer.unref();
  return { stop: () => clearInterval(timer) };
}

/** A string that changes when any of the files is modified, created or removed. */
function fingerprintAll(paths: readonly string[]): string {
  return paths.map(fingerprint).join(" ");
}

function fingerprint(path: string): string {
  const stats = statSync(path, { throwIfNoEntry: false, bigint: true });
  return stats === undefined ? "-" : `${stats.ino}:${stats.size}:${stats.mtimeNs}:${stats.ctimeNs}`;
}
