/** Parses the body of POST /v1/each, and finds the route of each part. */
import { isUtf8 } from "node:buffer";
import * as v from "valibot";
import { HttpError } from "../../../../net/http/errors.ts";
import { checkUrl } from "../../../../net/http/url.ts";
import { HEADERS_BYTES_MAX } from "../../../../net/listener/parser-error.ts";
import { base64Bytes } from "../../io/value.ts";
import type { KeyRoute } from "../key-route.ts";
import { parse, type Unchecked } from "../operation.ts";

export const PARTS_MAX = 256;

const partSchema = v.strictObject({
  method: v.string(),
  path: v.pipe(v.string(), v.description("With its query, and percent-encoded, as for a request of its own.")),
  headers: v.optional(v.pipe(v.record(v.string(), v.string()), v.description("Those of the part's route, in lower case."))),
  body: v.optional(v.string()),
  base64: v.optional(v.pipe(v.string(), v.description("In place of body, for bytes."))),
});

export const partsSchema = v.pipe(v.array(partSchema), v.minLength(1), v.maxLength(PARTS_MAX));

export type KeyRoutes = Readonly<Record<"read" | "write" | "remove" | "touch" | "increment", KeyRoute>>;

export interface Part extends Unchecked {
  readonly position: number;
  readonly operation: keyof KeyRoutes;
  readonly body: Uint8Array;
}

const BY_METHOD = new Map<string, keyof KeyRoutes>([
  ["GET", "read"],
  ["PUT", "write"],
  ["DELETE", "remove"],
]);

const HINT = `Send 1 to ${PARTS_MAX} requests, such as [{"method":"GET","path":"/v1/kv/hello"}].`;

/** Throws HttpError if any part is not a request about one key. Nothing has run then. */
export function partsIn(bytes: Uint8Array, routes: KeyRoutes): Part[] {
  const list = jsonIn(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
  if (Array.isArray(list) && list.length > PARTS_MAX)
    throw new HttpError(413, `the body has ${list.length} requests; the limit is ${PARTS_MAX}`, { field: "body", hint: HINT });
  return parse(partsSchema, list, (path) => ({ field: path || "body", hint: HINT })).map((given, at) => partOf(given, at, routes));
}

function jsonIn(bytes: Buffer): unknown {
  try {
    if (isUtf8(bytes)) return JSON.parse(bytes.toString());
  } catch {
    // Reported below.
  }
  throw new HttpError(400, "the body is not JSON in UTF-8", { field: "body", hint: HINT });
}

function partOf(given: v.InferOutput<typeof partSchema>, position: number, routes: KeyRoutes): Part {
  const { method, path, headers = {} } = given;
  const invalid = (field: string, problem: string): HttpError =>
    new HttpError(400, `"${position}.${field}" ${problem}`, { field: `${position}.${field}`, hint: HINT });
  const { segments, query } = checkUrl(path);
  const [version, kind, ...rest] = segments;
  const action = method === "POST" ? rest.pop() : undefined;
  const operation = action === "touch" || action === "increment" ? action : BY_METHOD.get(method);
  if (version !== "v1" || kind !== "kv" || rest.length === 0 || operation === undefined)
    throw invalid("path", "must be a GET, PUT or DELETE of /v1/kv/<key>, or a POST to its /touch or /increment");
  for (const name in headers) {
    if (name !== "content-type" && !Object.hasOwn(routes[operation].headers, name))
      throw invalid("headers", `has ${JSON.stringify(name.slice(0, 60))}, which its route does not take; names are in lower case`);
    if (headers[name]!.length > HEADERS_BYTES_MAX) throw invalid("headers", `has a value of over ${HEADERS_BYTES_MAX} characters`);
  }
  const body = given.base64 === undefined ? Buffer.from(given.body ?? "") : base64Bytes(given.base64);
  if (body === undefined || (given.base64 !== undefined && given.body !== undefined))
    throw invalid("base64", "must be base64, and replaces body");
  return { position, operation, isWrite: operation !== "read", key: rest.join("/"), query, headers, body };
}
