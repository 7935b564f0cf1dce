/** Remembers in a data folder the flags that opened it, so that a bare `concord` can say how to open it again. */
import { withoutSecrets } from "../../lib/core/secrets.ts";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { MARKER_FILE } from "../../lib/storage/folder.ts";
import type { Sources } from "./command.ts";
import { printable, shellWord } from "./terminal.ts";

export const DATA_FOLDER = "data";
const COMMAND_FILE = "concord-command";
const SHOWN_MAX = 10;

/** Nothing is remembered if NODE_ID and its relatives configure the node, because the flags alone would start another one. */
export function rememberCommand(folder: string, command: string, values: Readonly<Record<string, unknown>>, sources: Sources): void {
  if ([...sources.values()].some((source) => !/^(?:--|CONCORD_)/.test(source))) return;
  // A recovery is for one start, and a broker's URL may hold a password.
  const flags = [...sources.keys()].filter((flag) => flag !== "agree-recover");
  const words = flags.map((flag) => (values[flag] === true ? `--${flag}` : `--${flag}=${String(values[flag])}`));
  const line = ["concord", command, ...words.map((word) => shellWord(word.replace(/[a-z]+:\/\/.*/is, withoutSecrets)))].join(" ");
  try {
    writeFileSync(join(folder, COMMAND_FILE), line, { mode: 0o600 });
  } catch {
    // The storage reports a failing disk.
  }
}

/** Names the stores in the default data folder, each with its command. Empty if there are none. */
export function reopeningHint(): string {
  const folders = orElse(() => readdirSync(DATA_FOLDER), []).map((name) => join(DATA_FOLDER, name));
  const stores = folders.filter((folder) => existsSync(join(folder, MARKER_FILE))).slice(0, SHOWN_MAX);
  const lines = stores.map((folder) => {
    const guess = `the command that created it, or concord console --port=PORT --data=${shellWord(folder)}`;
    return printable(`  ${folder}: ${orElse(() => readFileSync(join(folder, COMMAND_FILE), "utf8"), guess)}`);
  });
  return lines.length === 0 ? "" : `\nThis directory has stored data. To open it again:\n${lines.join("\n")}\n`;
}

function orElse<T>(read: () => T, otherwise: T): T {
  try {
    return read();
  } catch {
    return otherwise;
  }
}
