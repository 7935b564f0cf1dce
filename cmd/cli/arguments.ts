/**
 * Validates the command line before citty parses it. On its own, citty accepts unknown flags, splits `-port=8001` and `-5` into letters,
 * uses the next flag as a missing value, and keeps only the last of repeated flags. citty still handles types, defaults, positionals and
 * required arguments.
 */
import { homedir } from "node:os";
import type { ArgDef, ArgsDef } from "citty";
import type { Environment } from "./environment.ts";
import { EXIT, Failure, usageFailure } from "./exit.ts";
import { suggest } from "../../lib/runtime/suggest.ts";
import { shellWord } from "./terminal.ts";

/** citty's definition of a flag, and what citty cannot express. */
type FlagDef = ArgDef & {
  /** The value names a file or a folder. It is checked for slips, and a leading `~` is expanded. */
  readonly isPath?: boolean;
  /** The flag may stand alone, and then has the value "true". */
  readonly isValueOptional?: boolean;
};

export interface ArgumentRules {
  readonly args: Readonly<Record<string, FlagDef>>;
  /** Flags that may be repeated. Their values are joined with commas. */
  readonly lists?: readonly string[] | undefined;
}

export interface Checked {
  /** Normalised so that citty cannot misread them: `--name=value`, then `--`, then the positionals. */
  readonly rawArgs: string[];
  /** The flags given on the command line. */
  readonly typed: ReadonlyMap<string, string>;
}

export const HELP_FLAG = /^(?:--help|-help|-h)(?:=|$)/;

/** A lone dash means standard input, and -5 is a value. */
const FLAG = /^(?!-$|-\.?\d)(--?([^=]*))(?:=(.*))?$/s;

/** Throws a Failure that says what to type instead. */
export function checkFlags(argv: readonly string[], { args, lists = [] }: ArgumentRules): Checked {
  const known = flagNames(args);
  const typed = new Map<string, string>();
  const positionals: string[] = [];
  const rest = [...argv];
  for (let word = rest.shift(); word !== undefined && word !== "--"; word = rest.shift()) {
    const [, spelling, written = "", attached] = FLAG.exec(word) ?? [];
    if (spelling === undefined) {
      positionals.push(word);
      continue;
    }
    const isNegated = written.startsWith("no-") && args[written.slice(3)]?.type === "boolean";
    const name = isNegated ? written.slice(3) : written;
    if (!known.includes(name)) throw usageFailure(unknownFlag(spelling, written, known));
    const arg = args[name]!;
    const value = attached ?? takeValue(name, arg, rest, known);
    if (typed.has(name) && !lists.includes(name)) throw usageFailure(`--${name} is given twice`);
    const checked = checkValue(`--${name}`, arg, value);
    if (typed.has(name)) typed.set(name, `${typed.get(name)},${checked}`);
    else typed.set(name, String(isNegated ? !checked : checked));
  }
  return { rawArgs: [...Array.from(typed, ([name, value]) => `--${name}=${value}`), "--", ...positionals, ...rest], typed };
}

/** The value of a flag without `=`. If that is the next word, it is removed from `rest`. */
function takeValue(name: string, arg: FlagDef, rest: string[], known: readonly string[]): string {
  const next = rest[0];
  if (arg.type === "boolean") return "true";
  // Only a URL can follow as an optional value. Any other word may be a positional.
  if (arg.isValueOptional === true && !/^\w+:\/\//.test(next ?? "")) return "true";
  if (next === undefined || known.includes(FLAG.exec(next)?.[2] ?? ""))
    throw usageFailure(`--${name} needs a value, such as ${exampleOf(name, arg)}`);
  rest.shift();
  return next;
}

/** npm keeps the flag of `npm start --primary` for itself, and leaves only a variable. Ignoring that would start the wrong mode. */
export function checkNpmFlags(command: string, args: ArgsDef, typed: Checked["typed"], env: Environment): void {
  if (env["npm_lifecycle_script"]?.endsWith(` cmd/concord ${command}`) !== true) return;
  const kept = flagNames(args).flatMap((flag) => {
    const value = env[`npm_config_${flag.replaceAll("-", "_")}`];
    // Many .npmrc files have a timeout in milliseconds.
    if (!value || typed.has(flag) || (flag === "timeout" && Number(value) >= 1_000)) return [];
    if (value !== "true") return shellWord(`--${flag}=${value}`);
    const { type, isValueOptional = false }: FlagDef = args[flag]!;
    return type === "boolean" || isValueOptional ? `--${flag}` : `--${flag}=VALUE`;
  });
  if (kept.length === 0) return;
  const script = env["npm_lifecycle_event"] === "start" ? "start" : `run ${env["npm_lifecycle_event"]}`;
  throw new Failure(EXIT.usage, `npm passes on only the flags after --, so run: npm ${script} -- ${kept.join(" ")}`);
}

/** What a word processor makes of the quotes around a value. */
const CURLY_QUOTE = /^[“”„‘’‚«»]|[“”«»]$/;

/** What is left of a settings file's syntax in a path, which would then name a new, empty folder. */
const STRAYS = [
  // systemd and Docker keep a comment or a space behind a value, and no settings file expands a variable.
  /\s#|^\s|\s\\?$|\$[{A-Z_]/,
  /^["'`=]|["'`;,’]$|[\u200b\ufeff]/,
  // The next line's name.
  /(?:[A-Z]{2}|[_\s])\w*=/,
];

/** `source`: the flag or the variable that the value came from. */
export function checkValue(source: string, { type, isPath = false }: FlagDef, value: string): string | boolean {
  if (type === "boolean") {
    if (/^(?:true|1|yes|on)$/i.test(value)) return true;
    if (/^(?:false|0|no|off)$/i.test(value)) return false;
    throw usageFailure(`${source} must be true or false, not ${JSON.stringify(value)}`);
  }
  const isVariable = !source.startsWith("--");
  if ((isPath || isVariable) && CURLY_QUOTE.test(value)) throw usageFailure(`${source} is in curly quotes; write straight ones, or none`);
  if (isVariable && /CONCORD_\w+=/.test(value)) throw usageFailure(`${source} runs into another setting; put each on its own line`);
  if (!isPath) return value;
  if (/[\x00-\x1f\x7f]/.test(value))
    throw usageFailure(`${source}=${JSON.stringify(value)} is not a valid path: it contains a control character`);
  const stray = isVariable ? STRAYS.map((pattern) => pattern.exec(value)?.[0]).find(Boolean) : undefined;
  if (stray !== undefined)
    throw usageFailure(`${source} contains ${JSON.stringify(stray)}; write only the full path, without a comment, $NAME or an open quote`);
  // Shells do not expand a ~ after `=`.
  return value.replace(/^~(?=\/|$)/, homedir());
}

/** Flag names that users try when they want to pass a secret directly. */
const SECRETS = /^(token|bearer|auth|secret|pass|password|passphrase|cluster-?key)$/i;

function unknownFlag(spelling: string, name: string, known: readonly string[]): string {
  const fileFlag = /key/i.test(name) ? "cluster-key-file" : "token-file";
  if (SECRETS.test(name) && known.includes(fileFlag))
    return `${spelling} is not supported, because other programs can read the command line; put the secret in a file and use --${fileFlag}=FILE`;
  const near = suggest(name, [...known, "help"]);
  if (near !== undefined) return `unknown flag ${spelling}; did you mean --${near}?`;
  return `unknown flag ${spelling}; the ${known.length === 1 ? "only flag is" : "flags are"} ${known.map((flag) => `--${flag}`).join(", ")}`;
}

export function flagNames(args: ArgsDef): string[] {
  return Object.keys(args).filter((name) => args[name]?.type !== "positional");
}

export function exampleOf(name: string, { valueHint = "VALUE" }: ArgDef): string {
  return `--${name}=${valueHint}`;
}
