/** PUT, DELETE and touch of one key. Conditions are checked in the same step that writes, so that no other write comes between. */
import type { IncomingMessage } from "node:http";
import * as v from "valibot";
import type { Condition } from "../../../core/data/condition.ts";
import { withoutMark } from "../../../core/json/text.ts";
import type { Kv, KvOperation } from "../../../core/interface/kv.ts";
import { answer, type Answer } from "../exchange/answer.ts";
import { BODY_BYTES_MAX } from "../exchange/body.ts";
import { handedOver, type Placed } from "../../../net/listener/pipelining.ts";
import { conditionOf, etagOf } from "./conditions.ts";
import { ApiError, problemOf } from "../exchange/problem.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { checkUtf8, contentTypeOf } from "../exchange/value.ts";

const conditions = { "if-match": v.optional(schemas.ifMatch), "if-none-match": v.optional(schemas.ifNoneMatch) };
const taken = { ...conditions, "concord-token": v.optional(schemas.token) };
const stored = {
  description: "Done, and on the disks of as many nodes as asked for.",
  headers: { etag: schemas.answerHeaders.etag, "concord-token": schemas.answerHeaders.token },
  content: { "application/json": schemas.receipt },
};
const deleted = { ...stored, headers: { "concord-token": schemas.answerHeaders.token } };

export function createWrites({ kv, bodies }: OperationDeps): Readonly<Record<"write" | "remove" | "touch", Operation>> {
  const put = createOperation({
    summary: "Writes a value",
    description:
      "Any bytes with any media type. application/json is checked, and is what the base protocol calls a value. With a Concord-Token exactly " +
      "what that answer showed is replaced, and what has come since stays beside it; without, what the node holds is replaced.",
    query: { ttl: v.optional(schemas.ttl), w: v.optional(schemas.w, "1"), token: v.optional(schemas.token) },
    headers: { ...taken, "content-type": v.optional(v.pipe(v.string(), v.description("The value's media type; bytes without one."))) },
    body: { "*/*": undefined },
    answers: { 200: stored },
    problems: [400, 412, 413, 503, 507],
    example: `curl -X PUT localhost:8001/v1/kv/hello -H 'Content-Type: application/json' -d '"world"'`,
    async handle({ key, query, headers, incoming, outgoing }) {
      const contentType = contentTypeOf(headers["content-type"]);
      const condition = conditionOf(headers["if-match"], headers["if-none-match"]);
      // JSON is larger than what it says, which is what counts (core/json/text.ts).
      const sent = await bodies.bytes(incoming, contentType === "" ? BODY_BYTES_MAX : bodies.valueBytesMax);
      const value = contentType === "" ? withoutMark(sent) : sent;
      checkUtf8(contentType, value);
      const token = query.token ?? headers["concord-token"];
      return write(kv, { key, value, contentType, token, ttlMs: query.ttl, condition }, query.w, outgoing);
    },
  });

  const remove = createOperation({
    summary: "Deletes a key",
    query: { w: v.optional(schemas.w, "1"), token: v.optional(schemas.token) },
    headers: taken,
    answers: { 200: deleted },
    problems: [404, 412, 503, 507],
    example: "curl -X DELETE localhost:8001/v1/kv/hello",
    handle({ key, query, headers, incoming, outgoing }) {
      refuseBody(incoming);
      const condition = conditionOf(headers["if-match"], headers["if-none-match"]);
      return write(kv, { key, value: undefined, token: query.token ?? headers["concord-token"], condition }, query.w, outgoing);
    },
  });

  const touch = createOperation({
    summary: "Sets when a key expires",
    description: "What the key holds stays as it is, siblings included, and expires ttl seconds from now; with ttl=none never.",
    query: { ttl: schemas.touchTtl, w: v.optional(schemas.w, "1") },
    headers: conditions,
    answers: { 200: stored },
    problems: [404, 412, 503, 507],
    example: "curl -X POST 'localhost:8001/v1/kv/hello/touch?ttl=30'",
    handle({ key, query, headers, incoming, outgoing }) {
      refuseBody(incoming);
      const condition = conditionOf(headers["if-match"], headers["if-none-match"]);
      return write(kv, { key, value: undefined, touch: true, ttlMs: query.ttl, condition }, query.w, outgoing);
    },
  });
  return { write: put, remove, touch };
}

async function write(kv: Kv, operation: KvOperation, copies: number, outgoing: Placed): Promise<Answer> {
  const { key, condition } = operation;
  const receipt = await handedOver(outgoing, kv.write([operation], { copies })).catch((error: unknown) => {
    const problem = problemOf(error, () => fieldOf(condition));
    // What could not be done without the condition either is refused for that (RFC 9110, 13.2.1).
    if (problem?.kind === "condition-failed" && operation.value === undefined && kv.get(key) === undefined) throw missing(key);
    throw problem ?? error;
  });
  if (receipt.changed[0] !== true) throw missing(key);
  const token = receipt.tokens[0]!;
  const isDeletion = operation.value === undefined && operation.touch !== true;
  const etag = isDeletion ? undefined : etagOf(receipt.tags[0]!);
  const headers = { "content-type": "application/json", "concord-token": token, ...(etag === undefined ? {} : { etag }) };
  return answer(JSON.stringify({ key, copies: receipt.copies, token, etag }), headers);
}

function missing(key: string): ApiError {
  return new ApiError("key-not-found", `${JSON.stringify(key)} is not there`);
}

/** The header that a condition came by; undefined for both. */
function fieldOf(condition: Condition | undefined): string | undefined {
  if (condition === undefined || condition.kind === "all") return undefined;
  return condition.kind === "matching" || condition.kind === "present" ? "if-match" : "if-none-match";
}

/** A body where none belongs is a request that means something else than it says. Throws ApiError. */
function refuseBody({ headers }: IncomingMessage): void {
  if (headers["transfer-encoding"] === undefined && Number(headers["content-length"] ?? 0) === 0) return;
  const hint = "The key is in the path and the rest in the query.";
  throw new ApiError("invalid", "a body does not belong here", { field: "body", hint, headers: { connection: "close" } });
}
