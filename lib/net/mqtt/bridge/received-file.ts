/**
 * The file of what was heard (heard-versions.ts): a line for each change, the last one of a key counts. It is written anew when it has grown to several times
 * what it says. A line that was cut short by a crash is passed over.
 */
import { appendFileSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { HeardVersions, type HeardVersion } from "./received-versions.ts";

export const HEARD_FILE = "concord-mqtt-heard";

const FILE_MODE = 0o600;

/** Beyond twice as many lines as there are keys. */
const LINES_SPARE = 10_000;

/** `folder`: undefined keeps it in memory. `onProblem` is told once when the file cannot be written; then it is in memory as well. */
export function openHeard(folder: string | undefined, onProblem: (problem: string) => void): HeardVersions {
  if (folder === undefined) return new HeardVersions([], () => undefined);
  const path = join(folder, HEARD_FILE);
  const before = readLines(path);
  let lines = Infinity;
  const change = (key: string, versions: readonly HeardVersion[]): void => {
    if (lines < 0) return;
    try {
      if (lines > 2 * heard.size + LINES_SPARE) lines = rewrite(path, heard);
      else appendFileSync(path, lineOf(key, versions), { mode: FILE_MODE });
      lines++;
    } catch (error) {
      lines = -1;
      onProblem(error instanceof Error ? error.message : String(error));
    }
  };
  const heard = new HeardVersions(before, change);
  return heard;
}

function rewrite(path: string, heard: HeardVersions): number {
  const text = [...heard.all()].map(([key, versions]) => lineOf(key, versions)).join("");
  writeFileSync(`${path}.new`, text, { mode: FILE_MODE });
  renameSync(`${path}.new`, path);
  return heard.size;
}

function lineOf(key: string, versions: readonly HeardVersion[]): string {
  const said = versions.map(({ mark, clock }) => [mark, Object.fromEntries([...clock].map(([node, counter]) => [node, String(counter)]))]);
  return `${JSON.stringify([key, said])}\n`;
}

function readLines(path: string): Map<string, readonly HeardVersion[]> {
  const keys = new Map<string, readonly HeardVersion[]>();
  let text = "";
  try {
    text = readFileSync(path, "utf8");
  } catch {
    // The first start.
  }
  for (const line of text.split("\n")) {
    try {
      const [key, said] = JSON.parse(line) as [string, [string, Record<string, string>][]];
      const versions = said.map(([mark, clock]) => ({ mark, clock: new Map(Object.entries(clock).map(([node, n]) => [node, BigInt(n)])) }));
      keys.delete(key);
      if (versions.length > 0) keys.set(key, versions);
    } catch {
      // The last line, or what an editor has left.
    }
  }
  return keys;
}
