/** Warns before a command deletes or overwrites more than its user seems to mean. A refusal or a question would break scripts. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Sources, Terminal } from "./command.ts";
import { environmentName, readVariable } from "./environment.ts";
import { printable } from "./terminal.ts";

const COUNTDOWN_SECONDS = 10;

/** `scope`: the values of the flags that narrow the command, and that it never reads from a variable. */
export function doubtsAbout(scope: Readonly<Record<string, string | undefined>>, sources: Sources, { env }: Terminal): string[] {
  return Object.entries(scope).flatMap(([flag, value]) => {
    if (sources.has(flag)) return value === "" ? `--${flag} is empty, so it limits nothing` : [];
    const variable = environmentName(flag);
    return readVariable(env, variable) ? `${variable} is set, but this command takes its scope only from the command line` : [];
  });
}

/** Call before the first write. `destroys`: a user at a terminal gets time for Ctrl-C. */
export async function warnOfScope(command: string, doubts: readonly string[], destroys: boolean, { stderr }: Terminal): Promise<void> {
  for (const doubt of doubts) stderr.write(`concord ${command}: warning: ${printable(doubt)}\n`);
  if (doubts.length === 0 || !destroys || stderr.isTTY !== true) return;
  for (let left = COUNTDOWN_SECONDS; left > 0; left--) {
    stderr.write(`\rstarting in ${left} s; Ctrl-C changes nothing `);
    await sleep(1_000);
  }
  stderr.write("\n");
}
