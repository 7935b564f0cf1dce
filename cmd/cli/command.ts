/** Defines a command on top of citty. A command returns its exit code; only cmd/main.ts ends the process. */
import { parseArgs, type ArgDef, type ArgsDef } from "citty";
import { isLoopback } from "../../lib/net/auth/loopback.ts";
import { checkFlags, checkNpmFlags, checkValue, exampleOf, flagNames, HELP_FLAG, type ArgumentRules, type Checked } from "./arguments.ts";
import { environmentName, readVariable, type Environment } from "./environment.ts";
import { Failure, usageFailure } from "./exit.ts";
import { renderHelp, type Example, type HelpGroups } from "./help.ts";
import { printableOutput, type Output } from "./terminal.ts";

/** The parts of the process that a command may use. */
export interface Terminal {
  readonly stdin: AsyncIterable<Uint8Array> & { readonly isTTY?: boolean; readonly fd?: number };
  readonly stdout: Output;
  readonly stderr: Output;
  readonly env: Environment;
  /** Ends the process at once. */
  readonly exit: (exitCode: number) => void;
}

/** The values of a command's flags and positionals. */
export type Values<T extends ArgsDef> = {
  readonly [K in keyof T]: T[K] extends { readonly type: "boolean" }
    ? boolean
    : T[K] extends { readonly required: true } | { readonly default: string }
      ? string
      : string | undefined;
};

/** A flag's value from a variable other than its own. */
export interface OtherValue {
  readonly variable: string;
  readonly value: string;
}

/** For each flag that is set, how the user set it: `--port`, `CONCORD_PORT` or another variable. */
export type Sources = ReadonlyMap<string, string>;

export interface CommandOptions<T extends ArgsDef> extends ArgumentRules {
  readonly name: string;
  readonly summary: string;
  /** Paragraphs for the help. */
  readonly details?: readonly string[] | undefined;
  readonly examples: readonly Example[];
  readonly args: T;
  readonly groups?: HelpGroups | undefined;
  /** Pairs of flags that exclude each other. */
  readonly conflicts?: readonly (readonly [string, string])[] | undefined;
  /** Required flags that become optional when one of the listed flags is given. */
  readonly unless?: Readonly<Record<string, readonly string[]>> | undefined;
  /** Values for flags from other variables, used when neither the flag nor its own variable is set. */
  readonly otherVariables?: ((env: Environment, isGiven: (flag: string) => boolean) => Readonly<Record<string, OtherValue>>) | undefined;
  /** Flags that are never read from a variable: a variable meant for another command could make this command delete data. */
  readonly typed?: readonly string[] | undefined;
  run(values: Values<T>, terminal: Terminal, sources: Sources): Promise<number>;
}

export interface Command {
  readonly flags: readonly string[];
  /** `argv`: the arguments after the command name. Resolves with the exit code. */
  run(argv: readonly string[], terminal: Terminal): Promise<number>;
}

export function createCommand<const T extends ArgsDef>(options: CommandOptions<T>): Command {
  const { name, summary, details = [], examples, groups, args } = options;
  const flags = flagNames(args);
  return {
    flags,
    async run(argv, terminal) {
      if (argv.slice(0, argv.includes("--") ? argv.indexOf("--") : undefined).some((word) => HELP_FLAG.test(word))) {
        const flag = flags.find((one) => options.typed?.includes(one) !== true) ?? "node";
        const variables = `Flags can also be set by environment variables (--${flag} by ${environmentName(flag)}). The command line takes precedence.`;
        const command = { meta: { name: `concord ${name}`, description: summary }, args };
        terminal.stdout.write(await renderHelp(command, { notes: [...details, variables], examples, groups }, terminal.stdout));
        return 0;
      }
      const { values, sources } = parse(argv, options, terminal.env);
      const warning = plainTokenWarning(values);
      if (warning !== undefined) terminal.stderr.write(`concord ${name}: ${warning}\n`);
      try {
        // JSON escapes only some of the characters that control a terminal.
        const stdout = values["json"] === true ? printableOutput(terminal.stdout) : terminal.stdout;
        return await options.run(values, { ...terminal, stdout }, sources);
      } catch (error) {
        // Usage errors start with the invalid flag. If its value came from a variable, name the variable instead.
        const flag = error instanceof Failure ? /^(?:with )?--([\w-]+)/.exec(error.message)?.[1] : undefined;
        if (!(error instanceof Failure) || flag === undefined || !sources.has(flag)) throw error;
        throw new Failure(error.exitCode, error.message.replace(`--${flag}`, sources.get(flag)!), error);
      }
    },
  };
}

/** Variables are passed to citty as defaults, so the command line takes precedence. */
function parse<T extends ArgsDef>(argv: readonly string[], options: CommandOptions<T>, env: Environment) {
  const { args, conflicts = [], unless = {} } = options;
  const checked = checkFlags(argv, options);
  const { typed } = checked;
  checkNpmFlags(options.name, args, typed, env);
  const isGiven = (flag: string): boolean => typed.has(flag) || readVariable(env, environmentName(flag)) !== undefined;
  const others = options.otherVariables?.(env, isGiven) ?? {};
  const sources = new Map(Array.from(typed.keys(), (flag) => [flag, `--${flag}`]));
  const fromEnvironment = new Map<string, string | boolean>();
  const isOn = (flag: string, given: ReadonlyMap<string, unknown>): boolean => given.has(flag) && String(given.get(flag)) !== "false";
  for (const flag of flagNames(args)) {
    const own = { variable: environmentName(flag), value: readVariable(env, environmentName(flag)) };
    const { variable, value } = own.value === undefined ? (others[flag] ?? own) : own;
    const isOverruled = typed.has(flag) || conflicts.some((pair) => pair.includes(flag) && pair.some((one) => isOn(one, typed)));
    if (value === undefined || isOverruled || options.typed?.includes(flag) === true) continue;
    fromEnvironment.set(flag, checkValue(variable, args[flag]!, value));
    sources.set(flag, variable);
  }
  const given = new Map([...typed, ...fromEnvironment]);
  const conflict = conflicts.find((pair) => pair.every((flag) => isOn(flag, given)));
  if (conflict !== undefined) throw usageFailure(`--${conflict[0]} and --${conflict[1]} cannot be used together`);
  const definitions = Object.entries(args).map(([name, arg]) => {
    const isWaived = unless[name]?.some((other) => given.has(other)) === true;
    return [name, { ...arg, default: fromEnvironment.get(name) ?? (isWaived ? "" : arg.default) } as ArgDef] as const;
  });
  const parsed = parseOrExplain(checked, Object.fromEntries(definitions));
  // citty leaves a missing boolean undefined.
  const values = definitions.map(([name, { type }]) => [name, type === "boolean" ? parsed[name] === true : parsed[name]]);
  return { values: Object.fromEntries(values) as Values<T>, sources };
}

function parseOrExplain({ rawArgs, typed }: Checked, args: ArgsDef): Readonly<Record<string, unknown>> {
  let parsed;
  try {
    parsed = parseArgs(rawArgs, args);
  } catch (error) {
    const missing = /^Missing required.*: (.+)$/.exec((error as Error).message)?.[1];
    if (missing?.startsWith("--") !== true) throw missing === undefined ? error : usageFailure(`the ${missing} is missing`);
    // citty stops at the first missing flag.
    const flags = flagNames(args).filter((flag) => args[flag]!.required === true && args[flag]!.default === undefined && !typed.has(flag));
    const examples = flags.map((flag) => exampleOf(flag, args[flag]!)).join(" ");
    throw usageFailure(`--${flags.join(" and --")} ${flags.length === 1 ? "is" : "are"} missing: add ${examples}`);
  }
  const expected = Object.keys(args).length - flagNames(args).length;
  if (parsed._.length <= expected) return parsed;
  const advice = expected === 0 ? "this command takes only flags" : "put quotes around values that contain spaces";
  throw usageFailure(`unexpected argument ${JSON.stringify(parsed._[expected])}: ${advice}`);
}

function plainTokenWarning({ node, "token-file": tokenFile }: Readonly<Record<string, unknown>>): string | undefined {
  if (typeof node !== "string" || typeof tokenFile !== "string") return undefined;
  const urls = node.split(",").flatMap((one) => (URL.canParse(one) ? [new URL(one)] : []));
  const open = urls.find(({ protocol, hostname }) => protocol === "http:" && !isLoopback(hostname.replace(/^\[(.*)\]$/, "$1")));
  if (open === undefined) return undefined;
  return `the access token is sent to ${open.hostname} unencrypted; start the node with --tls-cert and use an https:// URL`;
}

/** For a command that runs another: the words after `--` are the user's, and the flag parser must not see them. */
export function withTrailingWords(create: (words: readonly string[]) => Command): Command {
  return {
    flags: create([]).flags,
    run(argv, terminal) {
      const at = argv.includes("--") ? argv.indexOf("--") : argv.length;
      return create(argv.slice(at + 1)).run(argv.slice(0, at), terminal);
    },
  };
}
