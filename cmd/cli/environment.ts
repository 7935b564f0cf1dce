/** Every flag can also be set by a variable: --pingfreq by CONCORD_PINGFREQ. */
import { editDistance } from "../../lib/runtime/suggest.ts";
import { usageFailure } from "./exit.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export function environmentName(flag: string): string {
  return `CONCORD_${flag.toUpperCase().replaceAll("-", "_")}`;
}

/** Strips quotes and Windows line endings, which remain when an env file is loaded without a shell. */
export function readVariable(env: Environment, variable: string): string | undefined {
  const text = env[variable]?.replace(/\r$/, "");
  return text === undefined || isFromKubernetes(variable, text) ? undefined : text.replace(/^(["'])(.*)\1$/s, "$2");
}

/** For a service named concord or concord-sentinel, Kubernetes sets variables such as CONCORD_PORT=tcp://10.0.0.1:8001. */
function isFromKubernetes(variable: string, value: string): boolean {
  const [, name = ""] = /^CONCORD_(?:SENTINEL_)?(.*)/.exec(variable) ?? [];
  return /^(?:SERVICE_(?:HOST|PORT)|PORT_[0-9])/.test(name) || (name === "PORT" && /^(?:tcp|udp):/.test(value));
}

/** The variables that start with CONCORD_, in any spelling or with a typo, and belong to none of these flags. */
export function unknownVariables(env: Environment, flags: readonly string[]): string[] {
  const known = flags.map(environmentName);
  const isOurs = (name: string): boolean => /^concord[_.-]/i.test(name) || known.some((right) => isTypoOf(right, name));
  return Object.keys(env).filter((name) => !known.includes(name) && isOurs(name) && readVariable(env, name) !== undefined);
}

/** Deployments name a user, a process or an address like this. */
const NO_TYPOS = /^CONCORD_(?:[UGP]ID|IP)$/;

/** One character is missing, extra, wrong or swapped: in the whole name, or in each of its words. */
function isTypoOf(right: string, name: string): boolean {
  const isNear = (a: string, b: string): boolean => Math.abs(a.length - b.length) <= 1 && editDistance(a, b) <= 1;
  const written = name.toUpperCase();
  if (NO_TYPOS.test(written)) return false;
  const [words, rightWords] = [written.split("_"), right.split("_")];
  return isNear(right, written) || (words.length === rightWords.length && words.every((word, at) => isNear(word, rightWords[at]!)));
}

/** The flag that a name spells in another way than its variable does, such as `tokenFile`, `CONCORD_DATA_DIR` or `CONCORD_DTAA`. */
export function flagMeantBy(name: string, flags: readonly string[]): string | undefined {
  const lettersOf = (text: string): string =>
    text
      .toLowerCase()
      .replace(/^-*concord|[^a-z\d]|s/g, "")
      .replace(/(?<=.)(?:file|path|dir)$/, "");
  return flags.find((flag) => lettersOf(flag) === lettersOf(name)) ?? flags.find((flag) => isTypoOf(environmentName(flag), name));
}

/** Platforms add variables too, so a node refuses only a name that spells one of its unset flags: it might start without its tokens or data. */
export function refuseMisspelt(env: Environment, unknown: readonly string[], flags: readonly string[]): void {
  const unset = flags.filter((flag) => readVariable(env, environmentName(flag)) === undefined);
  for (const name of unknown) {
    const meant = /^(?!tcp:|udp:)./.test(env[name]!) ? flagMeantBy(name, unset) : undefined;
    if (meant !== undefined)
      throw usageFailure(`the variable ${name} sets nothing; for the flag --${meant}, write ${environmentName(meant)}`);
  }
}
