/**
 * Persists the received versions (received-versions.ts) in an append-only file. Each change is one line, and the last line of a key wins.
 * The file is compacted when most of its lines are obsolete. A line that a crash has truncated is skipped.
 */
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { replaceFile } from "../../../storage/atomic-file.ts";
import { ReceivedVersions, type ReceivedVersion } from "./received-versions.ts";

const RECEIVED_FILE = "concord-mqtt-heard";

const FILE_MODE = 0o600;

/** The file is compacted when it has this many lines more than twice the number of keys. */
const LINES_SPARE = 10_000;

/**
 * Without a `folder`, the versions are only kept in memory. After a write error, `onProblem` is called once and the file is no longer
 * updated.
 */
export function openReceivedVersions(folder: string | undefined, onProblem: (problem: string) => void): ReceivedVersions {
  if (folder === undefined) return new ReceivedVersions([], () => undefined);
  const path = join(folder, RECEIVED_FILE);
  const before = readLines(path);
  let lines = Infinity;
  const change = (key: string, versions: readonly ReceivedVersion[]): void => {
    if (lines < 0) return;
    try {
      if (lines > 2 * received.size + LINES_SPARE) lines = rewrite(path, received);
      else appendFileSync(path, lineOf(key, versions), { mode: FILE_MODE });
      lines++;
    } catch (error) {
      lines = -1;
      onProblem(error instanceof Error ? error.message : String(error));
    }
  };
  const received = new ReceivedVersions(before, change);
  return received;
}

function rewrite(path: string, received: ReceivedVersions): number {
  const text = [...received.all()].map(([key, versions]) => lineOf(key, versions)).join("");
  replaceFile(path, text);
  return received.size;
}

function lineOf(key: string, versions: readonly ReceivedVersion[]): string {
  const rows = versions.map(({ mark, clock }) => [mark, Object.fromEntries([...clock].map(([node, counter]) => [node, String(counter)]))]);
  return `${JSON.stringify([key, rows])}\n`;
}

function readLines(path: string): Map<string, readonly ReceivedVersion[]> {
  const keys = new Map<string, readonly ReceivedVersion[]>();
  let text = "";
  try {
    text = readFileSync(path, "utf8");
  } catch {
    // The file does not exist at the first start.
  }
  for (const line of text.split("\n")) {
    try {
      const [key, rows] = JSON.parse(line) as [string, [string, Record<string, string>][]];
      const versions = rows.map(([mark, clock]) => ({ mark, clock: new Map(Object.entries(clock).map(([node, n]) => [node, BigInt(n)])) }));
      keys.delete(key);
      if (versions.length > 0) keys.set(key, versions);
    } catch {
      // A truncated or hand-edited line.
    }
  }
  return keys;
}
