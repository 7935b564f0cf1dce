/**
 * Refuses a write that carries something which its route would not use. It might be a condition, a database or a TTL, and the write would do
 * more than its client meant. A read may carry more, because browsers add parameters and headers of their own.
 */
import { HttpError } from "../../../net/http/errors.ts";
import { suggest } from "../../../runtime/suggest.ts";
import type { HttpContext } from "./context.ts";

/** The request headers that change the result on some route. */
const MEANINGFUL_HEADERS = ["concord-token", "concord-changed", "if-match", "if-none-match"] as const;

const NAME_CHARS_MAX = 60;

export function isWrite({ env: { incoming } }: HttpContext): boolean {
  return incoming.method !== "GET" && incoming.method !== "HEAD";
}

/** `kind`: such as "parameter". */
export function unknownName(kind: string, name: string, known: readonly string[]): HttpError {
  const shown = name.slice(0, NAME_CHARS_MAX);
  const near = suggest(shown, known);
  const fix = near === undefined ? `remove it${known.length === 0 ? "" : `, or use ${known.join(", ")}`}` : `did you mean "${near}"?`;
  return new HttpError(400, `the ${kind} ${JSON.stringify(shown)} is unknown here; ${fix}`, { field: shown });
}

export function refuseUnusedHeaders(headers: Readonly<Record<string, unknown>>, isUsed: (name: string) => boolean): void {
  const unused = MEANINGFUL_HEADERS.find((name) => headers[name] !== undefined && !isUsed(name));
  if (unused === undefined) return;
  const fix = "remove it, or use PUT or DELETE /v1/kv/<key>, or the fields of an operation in /v1/batch";
  throw new HttpError(400, `the header ${unused} would have no effect on this request; ${fix}`, { field: unused });
}

/** For a route outside /v1. One that takes the parameter `token` takes its header too. */
export function refuseUnusedParameters(c: HttpContext, takes: readonly string[]): void {
  const query = c.get("query");
  if (query.has("db")) throw new HttpError(400, 'this route has only database 0; remove "db", or use the routes under /v1');
  if (!isWrite(c)) return;
  for (const name of query.keys()) if (!takes.includes(name)) throw unknownName("parameter", name, takes);
  refuseUnusedHeaders(c.env.incoming.headers, (name) => name === "concord-token" && takes.includes("token"));
}
