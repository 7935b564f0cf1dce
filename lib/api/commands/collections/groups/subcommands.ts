/** The tables of subcommands of XGROUP and XINFO. */
import { checkArity, optionName, type Command } from "../../command.ts";
import { CommandError, Status, type Reply } from "../../reply.ts";
import type { Args } from "../command-kinds.ts";

export type Subcommand<Run> = readonly [usage: string, count: Command["count"], run: Run];

type Table<Run> = Readonly<Record<string, Subcommand<Run>>>;

/** Undefined for HELP. Throws CommandError. */
export function subcommandOf<Run>(command: string, table: Table<Run>, [word, ...args]: Args): Run | undefined {
  const name = optionName(word);
  if (name !== "HELP" && !Object.hasOwn(table, name))
    throw new CommandError(`ERR unknown subcommand '${String(word).slice(0, 128)}'. Try ${command} HELP.`);
  const [usage, count, run] = table[name] ?? ["", [0, 0] as const];
  checkArity({ name: `${command}|${name}`, count, usage }, args);
  return run;
}

export function subcommandError(command: string, word: Buffer): CommandError {
  return new CommandError(`ERR unknown subcommand or wrong number of arguments for '${String(word)}'. Try ${command} HELP.`);
}

function formsOf(table: Table<unknown>): string[] {
  return Object.entries(table).map(([name, [usage]]) => `${name} ${usage}`);
}

export function usageOf(table: Table<unknown>): string {
  return formsOf(table).join(" | ");
}

export function helpOf(command: string, table: Table<unknown>): Reply {
  return [`${command} <subcommand> [<arg> ...]. Subcommands are:`, ...formsOf(table), "HELP"].map((line) => new Status(line));
}
