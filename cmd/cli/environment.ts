/** Every flag can also be set by a variable: --pingfreq by CONCORD_PINGFREQ. */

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

/** The variables that start with CONCORD_, in any spelling, and belong to none of these flags. */
export function unknownVariables(env: Environment, flags: readonly string[]): string[] {
  const known = flags.map(environmentName);
  return Object.keys(env).filter((name) => /^concord[_.-]/i.test(name) && !known.includes(name) && readVariable(env, name) !== undefined);
}

/** The flag that a name spells in another way than its variable does, such as `tokenFile`, `CONCORD_TOKENS_FILE` or `CONCORD_DATA_DIR`. */
export function flagMeantBy(name: string, flags: readonly string[]): string | undefined {
  const lettersOf = (text: string): string =>
    text
      .toLowerCase()
      .replace(/^-*concord|[^a-z\d]|s/g, "")
      .replace(/(?<=.)(?:file|path|dir)$/, "");
  return flags.find((flag) => lettersOf(flag) === lettersOf(name));
}
