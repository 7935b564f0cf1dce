/** POST /v1/kv/<key>/increment: adds to a counter. Concurrent increments on different nodes all count. */
import * as v from "valibot";
import { validateJson } from "../../../core/json/json.ts";
import { HttpError, httpErrorOf } from "../../../net/http/errors.ts";
import { submitWrite } from "../io/submit-write.ts";
import { conditionOf, etagOf } from "./conditions.ts";
import { createKeyOperation, jsonReply, type KeyRoute } from "./key-route.ts";
import { parse, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { db, storedKey } from "./types/databases.ts";

const body = v.strictObject({ by: v.optional(schemas.by, 1) });

const responseSchema = v.object({
  key: v.string(),
  value: v.optional(
    v.pipe(v.number(), v.description("The counter's current value on this node; absent if it has already expired or been deleted.")),
  ),
  copies: v.pipe(v.number(), v.description("Nodes that are known to have stored the increment.")),
  token: v.string(),
  etag: v.optional(v.string()),
});

/** The body contains one number. */
const BODY_BYTES_MAX = 1024;

export function createIncrement({ keyspace, bodies }: OperationDeps): KeyRoute {
  return createKeyOperation(bodies, {
    summary: "Adds to a number",
    description:
      "Concurrent increments on all nodes add up. The key must be missing or hold a whole number. A retry after a lost " +
      "response may count twice. ttl sets the counter's expiry; without it the expiry is unchanged, and a new counter has none.",
    query: { db, ttl: v.optional(schemas.ttl), w: v.optional(schemas.w, "1") },
    headers: { "if-match": v.optional(schemas.ifMatch), "if-none-match": v.optional(schemas.ifNoneMatch) },
    body: { "application/json": body },
    isBodyOptional: true,
    responses: { 200: { description: "Added.", content: { "application/json": responseSchema } } },
    errorStatuses: [400, 412, 413, 503, 504, 507],
    example: `curl localhost:8001/v1/kv/visits/increment -d '{"by":1}'`,
    async handle(writer, { key, query, headers }) {
      const by = byIn(Buffer.from(await writer.body(BODY_BYTES_MAX)).toString("utf8"));
      const condition = conditionOf(headers["if-match"], headers["if-none-match"]);
      const operation = { kind: "increment", key: storedKey(query.db, key), by, ttlMs: query.ttl, condition } as const;
      const receipt = await submitWrite(keyspace, writer, [operation], { copies: query.w, withValues: true }).catch((error: unknown) => {
        throw httpErrorOf(error)?.details.kind === "invalid" ? httpErrorOf(error, { hint: NOT_A_NUMBER_HINT }) : error;
      });
      const value = receipt.values![0];
      const number = value === undefined ? undefined : (JSON.parse(Buffer.from(value.value).toString("utf8")) as unknown);
      const token = value?.token ?? receipt.tokens[0]!;
      const etag = value === undefined ? undefined : etagOf(value.tag);
      return jsonReply(JSON.stringify({ key, value: number, copies: receipt.copies, token, etag }), 200, { "concord-token": token });
    },
  });
}

/** Throws HttpError. */
function byIn(text: string): number {
  if (text.trim() === "") return 1;
  const checked = validateJson(text);
  const field = "body";
  if (!checked.ok) throw new HttpError(400, `the body is not JSON: ${checked.problem}`, { field, hint: 'Such as {"by":1}.' });
  return parse(body, JSON.parse(checked.text), (path) => ({ field: path === "" ? field : path, hint: 'Such as {"by":1}, or no body.' })).by;
}

const NOT_A_NUMBER_HINT = "Only whole numbers can be incremented. Check the key's value, and write a number to it first.";
