/** `--env-file=FILE`, which every command accepts. Node loads such a file only when the flag comes before the script's name. */
import { readFileSync } from "node:fs";
import { parseEnv } from "node:util";
import { fileError } from "../../lib/core/system-errors.ts";
import { usageFailure } from "./exit.ts";

/** Adds the files' variables to `env`, and returns the other arguments. A later file overrides an earlier one, and `env` overrides both. */
export function loadEnvFiles(argv: readonly string[], env: Record<string, string | undefined>): string[] {
  const others: string[] = [];
  const rest = [...argv];
  const loaded = {};
  while (rest.length > 0 && rest[0] !== "--") {
    const word = rest.shift()!;
    const match = /^--?env-file(?:=(.*))?$/s.exec(word);
    if (match === null) others.push(word);
    else Object.assign(loaded, readEnvFile(match[1] ?? rest.shift() ?? ""));
  }
  Object.assign(env, { ...loaded, ...env });
  return [...others, ...rest];
}

function readEnvFile(path: string): object {
  if (path === "") throw usageFailure("--env-file needs a value, such as --env-file=.env");
  try {
    return parseEnv(readFileSync(path, "utf8").replace(/^\uFEFF/, ""));
  } catch (error) {
    throw usageFailure(`--env-file: ${fileError(path, error, "read").message}`);
  }
}
