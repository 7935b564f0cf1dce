/** GET /v1/kv/<key>: the value's bytes as they were written, or all of its siblings, from this node or from several. */
import type { Kv, KvValue } from "../../../core/interface/kv.ts";
import { textOfType } from "../../../core/json/text.ts";
import { answer, type Answer } from "../exchange/answer.ts";
import { etagOf, isAmong } from "./conditions.ts";
import { ApiError } from "../exchange/problem.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { exactField, expiresIn, mediaTypeOf } from "../exchange/value.ts";
import * as v from "valibot";

/**
 * What was stored may be a page with a script, and it is served from the node's own origin: a browser gives it an origin of its own, runs
 * nothing in it, and does not guess another type.
 */
const HARMLESS = { "content-security-policy": "sandbox; default-src 'none'", "x-content-type-options": "nosniff" } as const;

const { etag, token, siblings, expiresIn: expiry } = schemas.answerHeaders;
const valueHeaders = { etag, "concord-token": token, "concord-siblings": siblings, "concord-expires-in": expiry };

/** One of several values of a key. */
export const sibling = v.object({
  ...schemas.valueMembers,
  text: v.optional(v.pipe(v.string(), v.description("What the value says, where it is text; the value itself is base64 then."))),
  dot: v.pipe(v.string(), v.description("The write that it came by.")),
  node: v.pipe(v.string(), v.description("The node that took the write.")),
  time: v.pipe(v.string(), v.isoTimestamp(), v.description("When, by that node's clock.")),
  expiresIn: v.optional(v.number()),
});

const siblingList = v.object({
  key: v.string(),
  token: v.pipe(v.string(), v.description("Names all of them: a write with it replaces them.")),
  siblings: v.array(sibling),
});

export function createRead({ kv }: OperationDeps): Operation {
  return createOperation({
    summary: "Reads a value",
    description:
      "The bytes as they were written, with their media type. Of several concurrent values the merge policy of the key shows one, or all of them as one; under the policy siblings the answer is 300. With a " +
      "Concord-Token of another node's answer, the value is one that has seen what that answer showed, or the answer is 503.",
    query: { siblings: v.optional(schemas.siblings, "false"), r: v.optional(schemas.r, "1"), token: v.optional(schemas.token) },
    headers: {
      "if-match": v.optional(schemas.ifMatchRead),
      "if-none-match": v.optional(schemas.ifNoneMatchRead),
      "concord-token": v.optional(schemas.token),
    },
    answers: {
      200: { description: "The value.", headers: valueHeaders, content: { "*/*": undefined } },
      300: {
        description: "All values, the one first that is shown otherwise.",
        headers: valueHeaders,
        content: { "application/json": siblingList },
      },
      304: { description: "The client holds it already.", headers: valueHeaders },
    },
    problems: [404, 412, 503],
    example: "curl -i localhost:8001/v1/kv/hello",
    async handle({ key, query, headers }) {
      const seen = query.token ?? headers["concord-token"];
      if (query.r > 1 || seen !== undefined) await kv.refresh(key, { copies: query.r, token: seen });
      const value = kv.get(key);
      if (value === undefined) throw new ApiError("key-not-found", `${JSON.stringify(key)} is not there`);
      const about = headersOf(value);
      // In this order (RFC 9110, 13.2.2).
      const ifMatch = headers["if-match"];
      if (ifMatch !== undefined && !isAmong(ifMatch, value.tag)) {
        throw new ApiError("condition-failed", "the key does not hold what If-Match names", { field: "if-match", headers: about });
      }
      if (isAmong(headers["if-none-match"], value.tag)) return answer(undefined, about, 304);
      if ((query.siblings || value.rule === "siblings") && value.siblings > 1) {
        return siblingsAnswer(key, kv.siblings(key), about);
      }
      return answer(value.value, { ...about, ...HARMLESS, "content-type": mediaTypeOf(value) });
    },
  });
}

function headersOf(value: KvValue): Record<string, string> {
  const headers: Record<string, string> = { etag: etagOf(value.tag), "concord-token": value.token, "cache-control": "no-cache" };
  if (value.siblings > 1) headers["concord-siblings"] = String(value.siblings);
  const seconds = expiresIn(value);
  if (seconds !== undefined) headers["concord-expires-in"] = String(seconds);
  return headers;
}

/** In JSON, with commas between them. */
export function siblingsText(values: ReturnType<Kv["siblings"]>): string {
  const texts = values.map((value) => {
    const { dot, writer: node, writtenMs } = value;
    const about = { dot, node, time: new Date(writtenMs).toISOString(), expiresIn: expiresIn(value) };
    // Released clients hand a value back as base64 whenever it has a media type: so that is what they are given.
    const text = value.contentType === "" ? undefined : textOfType(value.contentType, value.value);
    return `{${exactField(value)},${JSON.stringify({ text, ...about }).slice(1)}`;
  });
  return texts.join(",\n");
}

function siblingsAnswer(key: string, values: ReturnType<Kv["siblings"]>, headers: Record<string, string>): Answer {
  const body = `{"key":${JSON.stringify(key)},"token":"${headers["concord-token"]}","siblings":[${siblingsText(values)}]}`;
  return answer(body, { ...headers, "content-type": "application/json" }, 300);
}
