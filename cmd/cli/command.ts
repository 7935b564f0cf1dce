/**
 * One command: its flags, its help and what it does, over citty, which parses what arguments.ts has put in order.
 *
 * A command answers with its exit code and ends the process never: only cmd/main.ts does.
 */
import { defineCommand, runCommand, type ArgsDef } from "citty";
import { isLoopback } from "../../lib/net/auth/loopback.ts";
import { environmentName, flagNames, normalise, type ArgumentRules, type Environment } from "./arguments.ts";
import { Failure } from "./exit.ts";
import { renderHelp, type HelpText } from "./help.ts";
import type { Output } from "./terminal.ts";

/** What a command may touch of the process. */
export interface Terminal {
  readonly stdin: AsyncIterable<Uint8Array> & { readonly isTTY?: boolean; readonly fd?: number };
  readonly stdout: Output;
  readonly stderr: Output;
  readonly env: Environment;
  /** Ends the process at once. */
  readonly exit: (exitCode: number) => void;
}

/** The values of the flags and of what stands without a flag. */
export type Values<T extends ArgsDef> = {
  readonly [K in keyof T]: T[K] extends { readonly type: "boolean" }
    ? boolean
    : T[K] extends { readonly required: true } | { readonly default: string }
      ? string
      : string | undefined;
};

export interface CommandOptions<T extends ArgsDef> extends ArgumentRules, Omit<HelpText, "args"> {
  readonly args: T;
  run(values: Values<T>, terminal: Terminal): Promise<number>;
}

export interface Command {
  readonly flags: readonly string[];
  /** Takes what follows the command's name; resolves with the exit code. */
  run(argv: readonly string[], terminal: Terminal): Promise<number>;
}

export function createCommand<const T extends ArgsDef>(options: CommandOptions<T>): Command {
  return {
    flags: flagNames(options.args),
    async run(argv, terminal) {
      const { help, argv: rawArgs, fromEnvironment } = normalise(argv, options, terminal.env);
      if (help) {
        terminal.stdout.write(renderHelp(options, terminal.stdout));
        return 0;
      }
      let exitCode = 0;
      const command = defineCommand({
        args: options.args,
        run: async ({ args }) => {
          const values = valuesOf(options.args, args);
          const note = noteOnToken(values);
          if (note !== undefined) terminal.stderr.write(`concord ${options.name}: ${note}\n`);
          exitCode = await options.run(values, terminal);
        },
      });
      try {
        await runCommand(command, { rawArgs: [...rawArgs] });
      } catch (error) {
        throw naming(error, fromEnvironment);
      }
      return exitCode;
    },
  };
}

/** Of every command that asks a node: a token that others may read on its way is worth a word. */
function noteOnToken({ node, "token-file": tokenFile }: Readonly<Record<string, unknown>>): string | undefined {
  if (typeof node !== "string" || typeof tokenFile !== "string") return undefined;
  const urls = node.split(",").flatMap((one) => (URL.canParse(one) ? [new URL(one)] : []));
  const open = urls.find(({ protocol, hostname }) => protocol === "http:" && !isLoopback(hostname.replace(/^\[(.*)\]$/, "$1")));
  if (open === undefined) return undefined;
  return `the token goes to ${open.hostname} unencrypted, and can be read on the way; nodes with --tls-cert are asked at https://`;
}

/** Messages begin with the flag that is wrong. When its value came from the environment, that is where to mend it. */
function naming(error: unknown, fromEnvironment: ReadonlySet<string>): unknown {
  if (!(error instanceof Failure)) return error;
  const [typed, flag = ""] = /^--([\w-]+)/.exec(error.message) ?? [];
  if (typed === undefined || !fromEnvironment.has(flag)) return error;
  return new Failure(error.exitCode, error.message.replace(typed, environmentName(flag)), error);
}

/** citty's types promise a value for every flag, and leave a missing boolean undefined. */
function valuesOf<T extends ArgsDef>(definitions: T, parsed: Readonly<Record<string, unknown>>): Values<T> {
  const entries = Object.entries(definitions).map(([name, { type }]) => [name, type === "boolean" ? parsed[name] === true : parsed[name]]);
  return Object.fromEntries(entries) as Values<T>;
}
