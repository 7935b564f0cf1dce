/**
 * Decodes a request target once and strictly.
 *
 * The platform's URL classes normalise their input: `%ff` becomes the same text as `%25ff`, `/k/%2e%2e/x` becomes `/x`, and a duplicate
 * parameter is silently dropped. Paths contain keys, so each of these could read or overwrite the wrong key. Here the raw target is split
 * first and decoded afterwards, and anything ambiguous is rejected. `..` is an ordinary segment.
 */
import { HttpError } from "./errors.ts";

/** The longest key (1,024 bytes) takes 3,072 when fully escaped, which leaves 5 KiB for the rest. */
export const targetBytesMax = 8 * 1024;

export const ENCODING_ADVICE =
  "percent-encode keys and parameters as UTF-8 (é is %C3%A9, a space %20, % itself %25), with encodeURIComponent or curl -G --data-urlencode";

export interface Target {
  /** Decoded, so a segment may contain a `/` that was sent as `%2F`. The target `/` has no segments; `/a/` has two, the second empty. */
  readonly segments: readonly string[];
  readonly query: ReadonlyMap<string, string>;
}

/** Parses `incoming.url` of node:http: the raw target, one character per byte. Throws HttpError. */
export function parseTarget(target: string): Target {
  if (target.length > targetBytesMax) throw badUrl(`the URL is longer than ${targetBytesMax} bytes`, 414);
  const unescaped = /[\u0000-\u0020\u007f-\uffff#]/.exec(target);
  if (unescaped !== null) throw badEncoding(`the URL contains ${JSON.stringify(unescaped[0])}, which must be a percent escape`);
  const [path, queryText] = splitOnce(withoutHost(target), "?");
  if (!path.startsWith("/")) throw badUrl('the URL must start with "/"');
  const segments = path === "/" ? [] : path.slice(1).split("/");
  return { segments: segments.map((raw) => decode(raw, "the path")), query: parseQuery(queryText) };
}

/** Like parseTarget, but also rejects a backslash in the path: some proxies turn it into a slash, which names another key. */
export function checkUrl(url: string): Target {
  if (pathOf(url).includes("\\")) throw badEncoding('the URL contains "\\", which must be a percent escape');
  return parseTarget(url);
}

/** The raw path, neither decoded nor normalised, so `/store/../ping` matches no route. */
export function pathOf(url: string): string {
  const target = withoutHost(url);
  const query = target.indexOf("?");
  return query < 0 ? target : target.slice(0, query);
}

/** Servers must accept the absolute form that clients send to proxies. Its host is ignored. */
function withoutHost(target: string): string {
  return target.startsWith("/") ? target : target.replace(/^https?:\/\/[^/?]+\/?/i, "/");
}

/** As in forms and URLSearchParams, `+` is a space in the query, but not in the path. */
function parseQuery(text: string): Map<string, string> {
  const query = new Map<string, string>();
  for (const parameter of text.split("&")) {
    if (parameter === "") continue;
    const [rawName, rawValue] = splitOnce(parameter.replaceAll("+", "%20"), "=");
    const name = decode(rawName, "the query");
    const where = `query parameter ${JSON.stringify(name)}`;
    if (query.has(name)) throw badUrl(`${where} is given twice`);
    query.set(name, decode(rawValue, where));
  }
  return query;
}

function decode(raw: string, where: string): string {
  if (!raw.includes("%")) return raw;
  const broken = /%(?![0-9a-fA-F]{2}).{0,2}/.exec(raw);
  if (broken !== null) throw badEncoding(`bad percent escape ${JSON.stringify(broken[0])} in ${where}`);
  let text: string;
  try {
    text = decodeURIComponent(raw);
  } catch {
    throw badEncoding(`${where} is not valid UTF-8`);
  }
  // Control characters are almost always a mistake, and can forge output in a log or a terminal.
  const control = /[\u0000-\u001f\u007f]/.exec(text);
  if (control !== null) throw badUrl(`control character ${JSON.stringify(control[0])} in ${where}`);
  return text;
}

/** The text before and after the first `separator`. */
function splitOnce(text: string, separator: string): readonly [string, string] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}

function badEncoding(problem: string): HttpError {
  return badUrl(`${problem}; ${ENCODING_ADVICE}`);
}

function badUrl(problem: string, status = 400): HttpError {
  return new HttpError(status, problem, { field: "URL" });
}

/** Follows the route table, which the listener cannot ask while a request waits for the node's start. Peers judge outcomes themselves. */
export function isClientWrite(method: string | undefined, url = "/"): boolean {
  return method !== "GET" && method !== "HEAD" && !/^\/(?:peer(?:\/|$)|v1\/(?:read|changes)$)/.test(pathOf(url));
}
