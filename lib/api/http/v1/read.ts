/** GET /v1/kv/<key>: the value's bytes as they were written, or all of its siblings, from this node or from several. */
import type { Kv, KvValue } from "../../../core/interface/kv.ts";
import { textOfType } from "../../../core/json/text.ts";
import type { KeyType } from "../../commands/values.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { isLargeCollection, respondWithKey, type Answer } from "../io/parts.ts";
import { etagOf, matchesTag } from "./conditions.ts";
import { createKeyOperation, jsonReply, responseOf, type KeyReply, type KeyRoute } from "./key-route.ts";
import type { OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { db, storedKey } from "./types/databases.ts";
import { exactField, expiresIn, mediaTypeOf } from "../io/value.ts";
import * as v from "valibot";
import { resolvingToken } from "../../../core/data/token.ts";

/**
 * A stored value may be HTML with a script, served from the node's own origin. These headers make a browser isolate it, run nothing in it,
 * and not guess another type.
 */
const SANDBOX_HEADERS = { "content-security-policy": "sandbox; default-src 'none'", "x-content-type-options": "nosniff" } as const;

const { etag, token, siblings, expiresIn: expiry } = schemas.responseHeaders;
const valueHeaders = {
  etag,
  "concord-type": schemas.keyType,
  "concord-token": token,
  "concord-siblings": siblings,
  "concord-expires-in": expiry,
};

/** One of several values of a key. */
export const sibling = v.object({
  ...schemas.valueMembers,
  type: schemas.requestedType,
  text: v.optional(v.pipe(v.string(), v.description("The value as text, if it is text. The value field is still base64."))),
  dot: v.pipe(v.string(), v.description("The id of the write that created the value.")),
  node: v.pipe(v.string(), v.description("The node that accepted the write.")),
  time: v.pipe(v.string(), v.isoTimestamp(), v.description("The time of the write, by that node's clock.")),
  expiresIn: v.optional(v.number()),
});

export const contestedMembers = {
  contested: v.optional(v.pipe(v.array(v.string()), v.description("The first ten fields or members that have several values."))),
  partial: v.optional(
    v.pipe(v.literal(true), v.description("The siblings hold only contested members, and a write with the token changes no others.")),
  ),
};

/** The token that resolves the key's conflict, and `contestedMembers`. */
export function aboutConflict(value: KvValue): { readonly token: string; readonly contested?: readonly string[]; readonly partial?: true } {
  const { contested } = value;
  return { token: resolvingToken(value), ...(contested && { contested: contested.names }), ...(contested?.isPartial && { partial: true }) };
}

const siblingList = v.object({
  key: v.string(),
  token: v.pipe(v.string(), v.description("Covers all siblings: a write with this token replaces them.")),
  ...contestedMembers,
  siblings: v.array(sibling),
});

export function createRead({ keyspace, commands, bodies }: OperationDeps): KeyRoute {
  return createKeyOperation(bodies, {
    summary: "Reads a value",
    description:
      "Returns the bytes as they were written, with their media type. If the key has concurrent values, its merge policy picks one or merges them; under the siblings policy the status is 300. With a " +
      "Concord-Token from another node, the value is at least as new as that token, or the status is 503.",
    query: {
      db,
      siblings: v.optional(schemas.siblings, "false"),
      r: v.optional(schemas.r, "1"),
      token: v.optional(schemas.token),
      types: schemas.types,
    },
    headers: {
      "if-match": v.optional(schemas.ifMatchRead),
      "if-none-match": v.optional(schemas.ifNoneMatchRead),
      "concord-token": v.optional(schemas.token),
    },
    responses: {
      200: { description: "The value.", headers: valueHeaders, content: { "*/*": undefined } },
      300: {
        description: "The value that a normal read returns, and then the same with each hidden value in its place.",
        headers: valueHeaders,
        content: { "application/json": siblingList },
      },
      304: { description: "The client's copy is current.", headers: valueHeaders },
    },
    errorStatuses: [404, 412, 503],
    example: "curl -i localhost:8001/v1/kv/hello",
    async handle(_client, { key, query, headers }) {
      const seen = query.token ?? headers["concord-token"];
      const stored = storedKey(query.db, key);
      const reading = keyspace.reader([stored], { copies: query.r, tokens: [seen], withSiblings: true });
      const kv = reading instanceof Promise ? await reading : reading;
      const answerTo = (value: KvValue | undefined): KeyReply | Exclude<Answer, Response> => {
        if (value === undefined) throw new HttpError(404, `${JSON.stringify(key)} does not exist`, { kind: "key-not-found" });
        const typeOf = (one: KvValue): KeyType => commands.values.typeOf(stored, one);
        const metadata = headersOf(value, typeOf(value));
        // In this order (RFC 9110, 13.2.2).
        const ifMatch = headers["if-match"];
        if (ifMatch !== undefined && !matchesTag(ifMatch, value.tag)) {
          throw new HttpError(412, "the key's ETag does not match If-Match", { field: "if-match", headers: metadata });
        }
        if (matchesTag(headers["if-none-match"], value.tag)) return { status: 304, headers: metadata, body: "" };
        if ((query.siblings || value.rule === "siblings") && value.siblings > 1) {
          const list = siblingsText(kv.siblings(stored), query.types ? typeOf : undefined);
          const about = { key, ...aboutConflict(value) };
          return jsonReply(`${JSON.stringify(about).slice(0, -1)},"siblings":[${list}]}`, 300, {
            ...metadata,
            "concord-token": about.token,
          });
        }
        if (isLargeCollection(value)) return { parts: [value.collection!], headers: { ...metadata, ...SANDBOX_HEADERS } };
        return { status: 200, headers: { ...metadata, ...SANDBOX_HEADERS, "content-type": mediaTypeOf(value) }, body: value.value };
      };
      const found = kv.get(stored);
      const first = answerTo(found);
      if ("body" in first) return first;
      return (c) =>
        respondWithKey(c, commands, stored, found, (value) => {
          const answer = answerTo(value);
          return "body" in answer ? responseOf(c, answer) : answer;
        });
    },
  });
}

function headersOf(value: KvValue, type: KeyType): Record<string, string> {
  const headers: Record<string, string> = {
    etag: etagOf(value.tag),
    "concord-token": value.token,
    "concord-type": type,
    "cache-control": "no-cache",
  };
  if (value.siblings > 1) headers["concord-siblings"] = String(value.siblings);
  const seconds = expiresIn(value);
  if (seconds !== undefined) headers["concord-expires-in"] = String(seconds);
  return headers;
}

/** The siblings as comma-separated JSON objects. */
export function siblingsText(values: ReturnType<Kv["siblings"]>, typeOf: ((value: KvValue) => KeyType) | undefined): string {
  const texts = values.map((value) => {
    const { dot, writer: node, writtenMs } = value;
    const metadata = { dot, node, time: new Date(writtenMs).toISOString(), expiresIn: expiresIn(value), type: typeOf?.(value) };
    // Released clients treat every value with a media type as base64, so text is sent as base64 too.
    const text = value.contentType === "" ? undefined : textOfType(value.contentType, value.value);
    return `{${exactField(value)},${JSON.stringify({ text, ...metadata }).slice(1)}`;
  });
  return texts.join(",\n");
}
