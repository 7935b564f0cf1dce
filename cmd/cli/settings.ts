/** Parses and validates flag values. Each error message shows a valid example. */
import { splitAddresses, withoutSecrets } from "../../lib/core/secrets.ts";
import { isIP } from "node:net";
import { isLoopback } from "../../lib/net/auth/loopback.ts";
import { parsePolicyRule, type PolicyRule } from "../../lib/core/policy/names.ts";
import { EXIT, Failure, usageFailure } from "./exit.ts";
import { parseDuration, DAY_MS } from "../../lib/core/durations.ts";

const PORT_MAX = 65_535;
/** One day. A larger value was probably meant as milliseconds. */
const SECONDS_MAX = 86_400;
/** Keeps folder and node names within 255 bytes, even at four bytes per character. */
const ID_LENGTH_MAX = 60;

export function readPort(flag: string, text: string, portMin: number): number {
  const port = readWhole(text);
  if (port !== undefined && port >= portMin && port <= PORT_MAX) return port;
  throw usageFailure(`--${flag} must be a whole number from ${portMin} to ${PORT_MAX}, such as 8001, not ${quoted(text)}`);
}

export function readCount(flag: string, text: string, min: number, max: number): number {
  const count = readWhole(text);
  if (count !== undefined && count >= min && count <= max) return count;
  throw usageFailure(`--${flag} must be a whole number from ${min} to ${max}, not ${quoted(text)}`);
}

/** Parses whole seconds and returns milliseconds. */
export function readSeconds(flag: string, text: string): number {
  const seconds = readWhole(text);
  if (seconds !== undefined && seconds >= 1 && seconds <= SECONDS_MAX) return seconds * 1_000;
  const bare = /^([1-9][0-9]*)(?:s|sec|seconds)$/.exec(text)?.[1];
  const advice = bare === undefined ? "such as 10" : `such as ${bare}`;
  throw usageFailure(`--${flag} must be a whole number of seconds from 1 to ${SECONDS_MAX}, ${advice}, not ${quoted(text)}`);
}

const YEAR_MS = 366 * DAY_MS;

/** Parses a duration such as 90s, 30m, 12h or 1d and returns milliseconds. */
export function readDuration(flag: string, text: string): number {
  const ms = parseDuration(text) ?? NaN;
  if (ms >= 1_000 && ms <= YEAR_MS) return Math.round(ms);
  throw usageFailure(`--${flag} must be a duration from one second to one year, such as 1d, 12h or 30m, not ${quoted(text)}`);
}

/** Parses a size such as 4096, 64KiB or 2MiB. Rejects kB and MB, which are ambiguous. */
export function readBytes(flag: string, text: string, bytesMax: number): number {
  const [, digits = "", unit = ""] = /^([0-9]{1,9})(B|KiB|MiB|GiB)?$/i.exec(text) ?? [];
  const bytes = Number(digits) * (unit === "" ? 1 : BYTE_UNITS[unit.toLowerCase() as keyof typeof BYTE_UNITS]);
  if (digits !== "" && bytes >= 1 && bytes <= bytesMax) return bytes;
  throw usageFailure(
    `--${flag} must be a size from 1 to ${bytesMax / BYTE_UNITS.mib}MiB, such as 65536, 64KiB or 1MiB, not ${quoted(text)}`,
  );
}

const BYTE_UNITS = { b: 1, kib: 1024, mib: 1024 ** 2, gib: 1024 ** 3 } as const satisfies Record<string, number>;

/** Parses a node's base URL. It may have a path, for a node behind a proxy or mounted in an application's server. */
export function readNodeUrl(flag: string, text: string): string {
  const url = baseUrlIn(text);
  // Reject a URL that includes one of the node's routes: that is a copy-and-paste mistake.
  return url === undefined || ROUTE.test(url.pathname) ? rejectUrl(flag, text) : url.origin + url.pathname.replace(/\/+$/, "");
}

const ROUTE = /\/(?:store|ping|peer|replicate|status|v1|healthz|readyz|metrics)(?:\/|$)/;

function baseUrlIn(text: string): URL | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.hostname === "") return undefined;
  return url.search === "" && url.hash === "" && url.username === "" ? url : undefined;
}

function rejectUrl(flag: string, text: string): never {
  const near = suggestUrl(withoutSecrets(text));
  const advice = near === undefined ? "such as http://localhost:8002" : `did you mean ${near}?`;
  // Hide any credentials before the @.
  throw usageFailure(`--${flag}: ${quoted(withoutSecrets(text))} is not the URL of a node; ${advice}`);
}

/** Parses a comma-separated list, which may be empty. */
export function readPeerUrls(flag: string, text: string): string[] {
  const parts = splitAddresses(text);
  return [...new Set(parts.filter((part) => part !== "").map((part) => readNodeUrl(flag, part)))];
}

/** Parses a comma-separated list of PREFIX=POLICY. */
export function readMerge(flag: string, text: string): PolicyRule[] {
  const parts = text.split(",").map((part) => part.trim());
  return parts
    .filter((part) => part !== "")
    .map((part) => {
      const rule = parsePolicyRule(part);
      if (typeof rule === "string") throw usageFailure(`--${flag}: ${rule}`);
      return rule;
    });
}

/** Parses a node name, which must also be a valid folder name. */
export function readId(flag: string, text: string): string {
  if (/^[\p{L}\p{N}][\p{L}\p{N}._-]*$/u.test(text) && [...text].length <= ID_LENGTH_MAX) return text;
  throw usageFailure(
    `--${flag} must be at most ${ID_LENGTH_MAX} letters, digits, dots, dashes and underscores, such as node1, not ${quoted(text)}`,
  );
}

/** Parses the address to listen on. A non-loopback address requires `isGuarded`: peer authentication, or --insecure. */
export function readHost(flag: string, text: string, isGuarded: boolean): string {
  const host = text.replace(/^\[(.*)\]$/, "$1");
  if (host === "" || /[\s/]/.test(host) || (host.includes(":") && isIP(host) !== 6)) {
    throw usageFailure(`--${flag} must be the address of an interface, such as 127.0.0.1, not ${quoted(text)}`);
  }
  if (isLoopback(host) || isGuarded) return host;
  throw new Failure(
    EXIT.usage,
    `--${flag}=${text} would let anyone on that network read and change the data: add --cluster-key-file=FILE (concord keygen FILE creates one), or --insecure to allow it`,
  );
}

/** Whether the host means "all interfaces". Peers cannot use such an address to reach the node. */
export function isWildcard(host: string): boolean {
  return host === "0.0.0.0" || (isIP(host) === 6 && /^[0:]+$/.test(host));
}

function readWhole(text: string): number | undefined {
  return /^[0-9]{1,9}$/.test(text) ? Number(text) : undefined;
}

/** Guesses the intended URL when the scheme is missing or there is an extra path. */
function suggestUrl(text: string): string | undefined {
  const candidate = /^[0-9]{1,5}$/.test(text)
    ? `http://localhost:${text}`
    : `http://${text.replace(/^\w*:?\/\//, "").replace(/^:/, "localhost:")}`;
  if (!URL.canParse(candidate)) return undefined;
  const { origin, hostname } = new URL(candidate);
  return /^(localhost|[\w-]+(\.[\w-]+)*|\[[0-9a-f:]+\])$/.test(hostname) && /:[0-9]+$/.test(origin) ? origin : undefined;
}

function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text);
}
