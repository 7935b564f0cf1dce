/**
 * Puts a command line into the one form that the parser takes without guessing: every flag as --name=value, then "--", then the rest.
 *
 * The parser alone would accept unknown flags in silence, tear -port=8001 into letters, and take the next flag for a missing value. So
 * flags are checked and completed here: one dash or two, the value attached or apart, and what the command line does not say
 * is looked up in the environment (--pingfreq is CONCORD_PINGFREQ).
 */
import { homedir } from "node:os";
import type { ArgDef, ArgsDef } from "citty";
import { usageFailure } from "./exit.ts";
import { suggest } from "./suggest.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface ArgumentRules {
  readonly args: ArgsDef;
  /** Flags of which only one may be given. */
  readonly conflicts?: readonly (readonly [string, string])[] | undefined;
  /** Required flags that are not missed when one of the others is given. */
  readonly unless?: Readonly<Record<string, readonly string[]>> | undefined;
  /** Flags that may be given several times: their values are joined with commas. */
  readonly lists?: readonly string[] | undefined;
  /** Flags that other variables stand for, where neither a flag nor its own variable says anything. */
  readonly otherVariables?: ((env: Environment) => Readonly<Record<string, string | undefined>>) | undefined;
  /** Flags that count only when they are typed: a variable that was meant for another command must not make this one delete more. */
  readonly typed?: readonly string[] | undefined;
}

export interface Normalised {
  readonly help: boolean;
  readonly argv: readonly string[];
  /** The flags that nobody typed. */
  readonly fromEnvironment: ReadonlySet<string>;
}

const HELP: ReadonlySet<string> = new Set(["--help", "-h", "-help"]);
const TRUE: ReadonlySet<string> = new Set(["true", "1", "yes", "on"]);
const FALSE: ReadonlySet<string> = new Set(["false", "0", "no", "off"]);

/** What a flag's value looks like when it is the path of a file or a folder. */
const PATH_HINT = /^(?:DIR|FILE)$|\.(?:crt|key)$/;

/** Throws a Failure that says what to type instead. */
export function normalise(argv: readonly string[], rules: ArgumentRules, env: Environment): Normalised {
  const { flags, rest, help } = split(argv, rules);
  if (help) return { help, argv: [], fromEnvironment: new Set() };
  checkConflicts(flags, rules);
  const fromEnvironment = addEnvironment(flags, rules, env);
  checkRest(rest, rules.args);
  checkRequired(flags, rest, rules);
  const typed = Array.from(
    flags,
    ([name, value]) => `--${name}=${PATH_HINT.test(rules.args[name]?.valueHint ?? "") ? pathOf(name, value) : value}`,
  );
  return { help, argv: [...typed, "--", ...rest], fromEnvironment };
}

/** Shells leave the ~ alone when it stands behind a flag's =. */
function pathOf(name: string, value: string): string {
  if (/[\u0000-\u001f\u007f]/.test(value))
    throw usageFailure(`--${name}=${JSON.stringify(value)} holds a control character, which no path needs`);
  return value.replace(/^~(?=\/|$)/, homedir());
}

export function environmentName(flag: string): string {
  return `CONCORD_${flag.toUpperCase().replaceAll("-", "_")}`;
}

interface Split {
  readonly flags: Map<string, string>;
  readonly rest: string[];
  readonly help: boolean;
}

function split(argv: readonly string[], rules: ArgumentRules): Split {
  const flags = new Map<string, string>();
  const rest: string[] = [];
  for (let i = 0; i < argv.length; i++) {
    const argument = argv[i] ?? "";
    if (HELP.has(argument.replace(/=.*$/s, ""))) return { flags, rest, help: true };
    if (argument === "--") {
      rest.push(...argv.slice(i + 1));
      break;
    }
    // A lone dash is standard input, and -5 is a value.
    if (!argument.startsWith("-") || argument === "-" || /^-\.?[0-9]/.test(argument)) {
      rest.push(argument);
      continue;
    }
    const { name, definition, value, negated } = readFlag(argument, rules.args);
    if (definition.type === "boolean") add(flags, rules, name, truthOf(`--${name}`, value ?? "true") !== negated);
    else if (value !== undefined) add(flags, rules, name, value);
    else {
      const next = argv[++i];
      if (next === undefined || isFlag(next, rules.args))
        throw usageFailure(`--${name} needs a value, such as ${exampleOf(name, definition)}`);
      add(flags, rules, name, next);
    }
  }
  return { flags, rest, help: false };
}

/** What people try when they are asked for a token. */
const SECRETS = /^(token|bearer|auth|secret|pass|password|passphrase|cluster-?key)$/i;

interface Flag {
  readonly name: string;
  readonly definition: ArgDef;
  readonly value: string | undefined;
  readonly negated: boolean;
}

function readFlag(argument: string, args: ArgsDef): Flag {
  const [, dashes = "", written = "", value] = /^(--?)([^=]*)(?:=([\s\S]*))?$/.exec(argument) ?? [];
  const definition = flagNamed(written, args);
  if (definition !== undefined) return { name: written, definition, value, negated: false };
  const positive = written.startsWith("no-") ? flagNamed(written.slice(3), args) : undefined;
  if (positive?.type === "boolean") return { name: written.slice(3), definition: positive, value, negated: true };
  const names = flagNames(args);
  const hint = /key/i.test(written) ? "cluster-key-file" : "token-file";
  if (SECRETS.test(written) && names.includes(hint)) {
    throw usageFailure(
      `${dashes}${written} is no flag: every program on this machine can see what is typed; write the secret into a file, and give --${hint}=FILE`,
    );
  }
  const near = suggest(written, [...names, "help"]);
  const shown = `${dashes}${written}`;
  if (near !== undefined) throw usageFailure(`unknown flag ${shown}; did you mean --${near}?`);
  throw usageFailure(`unknown flag ${shown}; there ${names.length === 1 ? "is" : "are"} ${names.map((name) => `--${name}`).join(", ")}`);
}

function isFlag(argument: string, args: ArgsDef): boolean {
  const name = /^--?([a-zA-Z][^=]*)/.exec(argument)?.[1];
  return name !== undefined && (flagNamed(name, args) !== undefined || HELP.has(argument));
}

function flagNamed(name: string, args: ArgsDef): ArgDef | undefined {
  const definition = Object.hasOwn(args, name) ? args[name] : undefined;
  return definition?.type === "positional" ? undefined : definition;
}

export function flagNames(args: ArgsDef): string[] {
  return Object.keys(args).filter((name) => args[name]?.type !== "positional");
}

export function positionalNames(args: ArgsDef): string[] {
  return Object.keys(args).filter((name) => args[name]?.type === "positional");
}

function add(flags: Map<string, string>, { lists = [] }: ArgumentRules, name: string, value: string | boolean): void {
  const before = flags.get(name);
  if (before === undefined) flags.set(name, String(value));
  else if (lists.includes(name)) flags.set(name, `${before},${value}`);
  else throw usageFailure(`--${name} is given twice`);
}

function truthOf(source: string, value: string): boolean {
  const text = value.toLowerCase();
  if (TRUE.has(text)) return true;
  if (FALSE.has(text)) return false;
  throw usageFailure(`${source} is either true or false, not ${JSON.stringify(value)}`);
}

function checkConflicts(flags: ReadonlyMap<string, string>, { conflicts = [] }: ArgumentRules): void {
  for (const [one, other] of conflicts) {
    if (isOn(flags, one) && isOn(flags, other)) throw usageFailure(`--${one} and --${other} exclude each other: leave one out`);
  }
}

/** A flag that was typed beats a variable, also one of a flag that it excludes. Returns the names of the flags that it added. */
function addEnvironment(flags: Map<string, string>, rules: ArgumentRules, env: Environment): ReadonlySet<string> {
  const typed = new Map(flags);
  const added = new Set<string>();
  const others = rules.otherVariables?.(env) ?? {};
  for (const name of flagNames(rules.args)) {
    const variable = environmentName(name);
    const value = readVariable(env, variable) ?? others[name];
    if (value === undefined || flags.has(name) || rules.typed?.includes(name) === true) continue;
    const excluded = (rules.conflicts ?? []).some((pair) => pair.includes(name) && pair.some((other) => isOn(typed, other)));
    if (excluded) continue;
    flags.set(name, rules.args[name]?.type === "boolean" ? String(truthOf(variable, value)) : value);
    added.add(name);
  }
  checkConflicts(flags, rules);
  return added;
}

/** Files of variables leave quotes around a value, or the end of a Windows line behind it, where no shell reads them. */
function readVariable(env: Environment, variable: string): string | undefined {
  const text = env[variable]?.replace(/\r$/, "");
  if (text === undefined || isOfKubernetes(variable, text)) return undefined;
  return /^(["']).*\1$/s.test(text) && text.length > 1 ? text.slice(1, -1) : text;
}

/** Kubernetes tells each container of each service: with one that is called concord, CONCORD_PORT is tcp://10.0.0.1:8001. */
function isOfKubernetes(variable: string, value: string): boolean {
  return /^CONCORD_(?:SERVICE_(?:HOST|PORT)|PORT_[0-9])/.test(variable) || (variable === "CONCORD_PORT" && /^(?:tcp|udp):/.test(value));
}

/** A line for each variable that looks like a flag's and is none's: a setting that is misspelt would be left out without a word. */
export function linesOfStrangers(env: Environment, known: readonly string[]): string[] {
  const variables = known.map(environmentName);
  return Object.entries(env).flatMap(([name, value = ""]) => {
    if (!name.startsWith("CONCORD_") || variables.includes(name) || isOfKubernetes(name, value)) return [];
    const near = suggest(name, variables);
    return [`the variable ${name} belongs to no flag and is left out${near === undefined ? "" : `; did you mean ${near}?`}`];
  });
}

function isOn(flags: ReadonlyMap<string, string>, name: string): boolean {
  return flags.has(name) && flags.get(name) !== "false";
}

function checkRest(rest: readonly string[], args: ArgsDef): void {
  const names = positionalNames(args);
  if (rest.length <= names.length) return;
  const extra = JSON.stringify(rest[names.length]);
  const advice = names.length === 0 ? "there is nothing to give but flags" : "put quotes around what holds spaces";
  throw usageFailure(`unexpected argument ${extra}: ${advice}`);
}

function checkRequired(flags: Map<string, string>, rest: readonly string[], { args, unless = {} }: ArgumentRules): void {
  for (const [name, others] of Object.entries(unless))
    if (others.some((other) => flags.has(other)) && !flags.has(name)) flags.set(name, "");
  const missing = flagNames(args).filter((name) => args[name]?.required === true && !flags.has(name));
  if (missing.length > 0) {
    const names = missing.map((name) => `--${name}`).join(" and ");
    const examples = missing.map((name) => exampleOf(name, args[name] ?? {})).join(" ");
    throw usageFailure(`${names} ${missing.length === 1 ? "is" : "are"} missing: add ${examples}`);
  }
  const needed = positionalNames(args).filter((name) => args[name]?.required !== false);
  const lacking = needed[rest.length];
  if (lacking !== undefined) throw usageFailure(`the ${lacking.toUpperCase()} is missing`);
}

function exampleOf(name: string, definition: ArgDef): string {
  return `--${name}=${definition.valueHint ?? "VALUE"}`;
}
