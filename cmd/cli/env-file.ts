/**
 * `--env-file=FILE`, which every command accepts. After the script's name, Node itself takes only NODE_OPTIONS from the file, and exits if
 * the file is missing.
 *
 * `util.parseEnv` differs between versions of Node, and dotenv turns the `\r` of "C:\redis" into a carriage return. Neither reports the
 * lines that it skips.
 */
import { readFileSync, statSync } from "node:fs";
import { isUtf16, notUtf8 } from "../../lib/core/json/text.ts";
import { fileError } from "../../lib/core/system-errors.ts";
import { environmentName, type Environment } from "./environment.ts";
import { usageFailure } from "./exit.ts";

type Warn = (message: string) => void;

/** `NAME=`, and a value in quotes that ends its last line, or else the rest of the line. The second case is any other line. */
const STATEMENT = /[^\S\n]*(?:export[ \t]+)?([\w.-]+)[ \t]*=[ \t]*(?:("[^"]*"|'[^']*'|`[^`]*`)[ \t]*(?:#[^\n]*)?|([^\n]*))\n|([^\n]*)\n/g;

/** Adds the files' variables to `env`, and returns the other arguments. A later file overrides an earlier one, and `env` overrides both. `flags`: those of the command. */
export function loadEnvFiles(
  argv: readonly string[],
  env: Record<string, string | undefined>,
  warn: Warn,
  flags: readonly string[] = [],
): string[] {
  const others: string[] = [];
  const rest = [...argv];
  const loaded = {};
  while (rest.length > 0 && rest[0] !== "--") {
    const word = rest.shift()!;
    const match = /^--?env-file(?:=(.*))?$/s.exec(word);
    if (match === null) others.push(word);
    else Object.assign(loaded, readEnvFile(match[1] ?? rest.shift() ?? "", warn, flags));
  }
  Object.assign(env, { ...loaded, ...env });
  return [...others, ...rest];
}

function readEnvFile(path: string, warn: Warn, flags: readonly string[]): Record<string, string> {
  const variables: Record<string, string> = {};
  let line = 1;
  for (const [statement, name, quoted, rest = "", other = ""] of `${textOf(path)}\n`.matchAll(STATEMENT)) {
    const place = `--env-file: line ${line} of ${path}`;
    line += statement.split("\n").length - 1;
    if (name !== undefined) {
      const value = quoted === undefined ? looseValue(rest, () => warn(`${place} ${BAD_QUOTES}`)) : unquote(quoted);
      for (const doubt of doubtsAbout(name, value, Object.hasOwn(variables, name), flags)) warn(`${place} ${doubt}`);
      variables[name] = value;
    } else if (/^\s*(?:#|$)/.test(other)) continue;
    // Such a line may be meant to turn access tokens on. It may also hold one, so it is not shown.
    else if (other.includes("CONCORD_")) throw usageFailure(`${place} cannot be read; write NAME=value, or start a comment with #`);
    else warn(`${place} is ignored, because it is not NAME=value`);
  }
  return variables;
}

/** Lines that are valid, and probably do not do what their author meant. */
function* doubtsAbout(name: string, value: string, isRepeated: boolean, flags: readonly string[]): Generator<string> {
  const flag = flagMeantBy(name, flags);
  if (flag !== undefined) yield `sets nothing in Concord: for the flag --${flag}, write ${environmentName(flag)}=value`;
  if (!name.startsWith("CONCORD_")) return;
  if (/\$[{A-Z_]|^~\//.test(value))
    yield `is taken as it is written, because $NAME and ~ are not expanded: write the full value of ${name}`;
  if (isRepeated) yield `replaces an earlier line with ${name}: keep one line, and separate the items of a list with commas`;
}

/** systemd and Docker read such a file themselves. They keep a comment behind a value, and pass on any name. Values may be secrets. */
export function* doubtsAboutVariables(env: Environment, flags: readonly string[]): Generator<string> {
  for (const [name, value = ""] of Object.entries(env)) {
    const flag = /^concord[_.-]/i.test(name) && !name.startsWith("CONCORD_") ? flagMeantBy(name, flags) : undefined;
    if (flag !== undefined) yield `the variable ${name} is ignored: for the flag --${flag}, write ${environmentName(flag)}=value`;
    if (name.startsWith("CONCORD_") && /\s#/.test(value))
      yield `the text from # on is part of the value of ${name}: if it is a comment, move it to a line of its own`;
  }
}

/** Concord reads these for programs that were written for other stores. */
const OTHER_VARIABLES = ["PORT", "HOST"];

/** The flag that a name spells in any other way than its variable does, such as `token-file`, `tokenFile` or `concord_token_file`. */
function flagMeantBy(name: string, flags: readonly string[]): string | undefined {
  const lettersOf = (text: string): string => text.toLowerCase().replace(/^-*concord|[^a-z\d]/g, "");
  const flag = flags.find((one) => lettersOf(one) === lettersOf(name));
  if (flag === undefined) return /^-*([a-z]+(?:-[a-z]+)*)$/.exec(name)?.[1];
  return name === environmentName(flag) || OTHER_VARIABLES.includes(name) ? undefined : flag;
}

const BAD_QUOTES = "has a quote that is not closed, or text after the closing quote";

function looseValue(rest: string, onBadQuotes: () => void): string {
  if (!/^["'`]/.test(rest)) return rest.split("#", 1)[0]!.trim();
  onBadQuotes();
  const end = rest.indexOf(rest[0]!, 1);
  return end < 0 ? rest : unquote(rest.slice(0, end + 1));
}

function unquote(quoted: string): string {
  return quoted.startsWith('"') ? quoted.slice(1, -1).replaceAll("\\n", "\n") : quoted.slice(1, -1);
}

function textOf(path: string): string {
  if (path === "") throw usageFailure("--env-file needs a value, such as --env-file=.env");
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw usageFailure(`--env-file: ${fileError(path, error, "read").message}`);
  }
  // Its settings may have turned access tokens on.
  if (bytes.length === 0 && statSync(path).isFIFO())
    throw usageFailure(`--env-file: ${path} is a pipe, and Node.js has already read it: name a file, or export the variables`);
  if (isUtf16(bytes)) throw usageFailure(`--env-file: ${notUtf8(path, bytes)}`);
  return bytes.toString("utf8").replace(/\r\n?/g, "\n");
}
