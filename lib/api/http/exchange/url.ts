/**
 * Decodes a request target once and strictly.
 *
 * The platform's URL classes normalise their input: `%ff` becomes the same text as `%25ff`, `/k/%2e%2e/x` becomes `/x`, and a duplicate
 * parameter is silently dropped. Paths contain keys, so each of these could read or overwrite the wrong key. Here the raw target is split
 * first and decoded afterwards, and anything ambiguous is rejected. `..` is an ordinary segment.
 */

/** The longest key (1,024 bytes) takes 3,072 when fully escaped, which leaves 5 KiB for the rest. */
export const targetBytesMax = 8 * 1024;

export interface Target {
  readonly ok: true;
  /** Decoded, so a segment may contain a `/` that was sent as `%2F`. The target `/` has no segments; `/a/` has two, the second empty. */
  readonly segments: readonly string[];
  readonly query: ReadonlyMap<string, string>;
}
export interface TargetError {
  readonly ok: false;
  readonly status: 400 | 414;
  readonly problem: string;
}

/** Parses `incoming.url` of node:http: the raw target, one character per byte. */
export function parseTarget(target: string): Target | TargetError {
  if (target.length > targetBytesMax) return { ok: false, status: 414, problem: `the URL is longer than ${targetBytesMax} bytes` };
  const unescaped = /[\u0000-\u0020\u007f-\uffff#]/.exec(target);
  if (unescaped !== null) return badRequest(`the URL contains ${JSON.stringify(unescaped[0])}, which must be a percent escape`);
  const [path, queryText] = splitOnce(withoutHost(target), "?");
  if (!path.startsWith("/")) return badRequest('the URL must start with "/"');
  const segments: string[] = [];
  for (const raw of path === "/" ? [] : path.slice(1).split("/")) {
    const segment = decode(raw, "the path");
    if (typeof segment !== "string") return segment;
    segments.push(segment);
  }
  const query = parseQuery(queryText);
  return query instanceof Map ? { ok: true, segments, query } : query;
}

/** Like parseTarget, but also rejects a backslash in the path: some proxies turn it into a slash, which names another key. */
export function checkUrl(url: string): Target | TargetError {
  return pathOf(url).includes("\\") ? badRequest('the URL contains "\\", which must be a percent escape') : parseTarget(url);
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
function parseQuery(text: string): Map<string, string> | TargetError {
  const query = new Map<string, string>();
  for (const parameter of text.split("&")) {
    if (parameter === "") continue;
    const [rawName, rawValue] = splitOnce(parameter.replaceAll("+", "%20"), "=");
    const name = decode(rawName, "the query");
    if (typeof name !== "string") return name;
    const quoted = (): string => `query parameter ${JSON.stringify(name)}`;
    if (query.has(name)) return badRequest(`${quoted()} is given twice`);
    const value = rawValue.includes("%") ? decode(rawValue, quoted()) : rawValue;
    if (typeof value !== "string") return value;
    query.set(name, value);
  }
  return query;
}

function decode(raw: string, where: string): string | TargetError {
  if (!raw.includes("%")) return raw;
  const broken = /%(?![0-9a-fA-F]{2}).{0,2}/.exec(raw);
  if (broken !== null) return badRequest(`bad percent escape ${JSON.stringify(broken[0])} in ${where}`);
  let text: string;
  try {
    text = decodeURIComponent(raw);
  } catch {
    return badRequest(`${where} is not valid UTF-8`);
  }
  // Control characters are almost always a mistake, and can forge output in a log or a terminal.
  const control = /[\u0000-\u001f\u007f]/.exec(text);
  return control === null ? text : badRequest(`control character ${JSON.stringify(control[0])} in ${where}`);
}

/** The text before and after the first `separator`. */
function splitOnce(text: string, separator: string): readonly [string, string] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}

function badRequest(problem: string): TargetError {
  return { ok: false, status: 400, problem };
}
