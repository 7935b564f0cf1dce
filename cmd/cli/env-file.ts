/**
 * `--env-file=FILE`, which every command accepts. After the script's name, Node itself takes only NODE_OPTIONS from the file, and exits if
 * the file is missing.
 *
 * `util.parseEnv` loses the line after a byte order mark or an open quote. dotenv does not, but it skips what it cannot read in silence.
 */
import { readFileSync, statSync } from "node:fs";
import { parse } from "dotenv";
import { ConcordError } from "../../lib/core/errors.ts";
import { fileError } from "../../lib/core/system-errors.ts";
import { textOfFile } from "../../lib/runtime/text-file.ts";
import { environmentName, flagMeantBy } from "./environment.ts";
import { usageFailure } from "./exit.ts";
import { isSeedVariable } from "./seed-variables.ts";

/**
 * Adds the files' variables to `env`, and returns the other arguments. A later file overrides an earlier one, and `env` overrides both.
 * `flags`: those of the command.
 */
export function loadEnvFiles(argv: readonly string[], env: Record<string, string | undefined>, flags: readonly string[] = []): string[] {
  const others: string[] = [];
  const rest = [...argv];
  const loaded = {};
  while (rest.length > 0 && rest[0] !== "--") {
    const word = rest.shift()!;
    const match = /^--?env-file(?:=(.*))?$/s.exec(word);
    if (match === null) others.push(word);
    else Object.assign(loaded, readEnvFile(match[1] ?? rest.shift() ?? "", flags));
  }
  Object.assign(env, { ...loaded, ...env });
  return [...others, ...rest];
}

/** Blank, a comment or a section's title. */
const NO_SETTING = /^\s*(?:$|#|\[[\w .-]*\]\s*$)/;

/** A value in one pair of quotes, and perhaps a comment. */
const QUOTED = /^\s*(?:"[^"]*"|'[^']*'|`[^`]*`)\s*(?:#.*)?$/;

/** A line that is skipped may be meant to turn access tokens on. It may also hold one, so no message shows it. */
function readEnvFile(path: string, flags: readonly string[]): Record<string, string> {
  const text = textOf(path);
  const variables = parse(text);
  const continuations = new Set(Object.values(variables).flatMap((value) => value.split("\n").slice(1)));
  const isOwn = (name: string): boolean => name.startsWith("CONCORD_") || (Object.hasOwn(variables, "NODE_ID") && isSeedVariable(name));
  const seen = new Set<string>();
  for (const [at, line] of text.split(/\r\n?|\n/).entries()) {
    const refuse = (problem: string) => usageFailure(`--env-file: line ${at + 1} of ${path} ${problem}`);
    const [name = ""] = Object.keys(parse(line));
    const isRead = Object.hasOwn(variables, name);
    const isInQuotes = continuations.has(line) || continuations.has(line.replace(/["'`]\s*(?:#.*)?$/, ""));
    if (!isRead && !NO_SETTING.test(line) && (!isInQuotes || /^[^#]*CONCORD_/i.test(line)))
      throw refuse("cannot be read; write NAME=value, close any quote above it, or start a comment with #");
    const value = isRead ? line.replace(/^[^=:]*./, "") : "";
    const unquoted = QUOTED.test(value) ? "" : value.split(/\s#/, 1)[0]!;
    if (/CONCORD_\w+\s*=/.test(unquoted) || /#.*[a-z\d.]CONCORD_\w+=/.test(line))
      throw refuse("runs into another setting; put each on its own line");
    if (isOwn(name) && unquoted.includes("#"))
      throw refuse(`has a # in the value of ${name}; put the value in quotes, or a space before a comment`);
    if (isOwn(name) && /^\s*["'`]/.test(unquoted) && /^["'`]/.test(variables[name]!))
      throw refuse(`has a quote that does not enclose the value of ${name}; close it at the end of the value`);
    // CONCORD_MERGE==max is a rule for the empty prefix.
    if (isOwn(name) && /^=[^,]*=/.test(unquoted)) throw refuse("has == after its name; write one, or put the value in quotes");
    if (name.startsWith("CONCORD_") && seen.has(name))
      throw refuse(`repeats ${name}; keep one line, and separate the items of a list with commas`);
    seen.add(name);
    // Other programs that share the file have variables such as DATA_DIR.
    const flag = /^[A-Z\d_]*$/.test(name) ? undefined : flagMeantBy(name, flags);
    if (flag !== undefined && !Object.hasOwn(variables, environmentName(flag)))
      throw refuse(`sets nothing in Concord; for the flag --${flag}, write ${environmentName(flag)}=value`);
  }
  return variables;
}

function textOf(path: string): string {
  if (path === "") throw usageFailure("--env-file needs a value, such as --env-file=.env");
  try {
    const bytes = readFileSync(path);
    if (bytes.length > 0 || !statSync(path).isFIFO()) return textOfFile(bytes, path);
  } catch (error) {
    throw usageFailure(`--env-file: ${(error instanceof ConcordError ? error : fileError(path, error, "read")).message}`);
  }
  // Its settings may have turned access tokens on.
  throw usageFailure(`--env-file: ${path} is a pipe, and Node.js has already read it: name a file, or export the variables`);
}
