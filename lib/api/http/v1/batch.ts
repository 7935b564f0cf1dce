/**
 * POST /v1/batch: several operations that become durable on this node atomically.
 *
 * All conditions are checked against the state before the batch, in the step that applies it. Other nodes receive the operations as
 * ordinary writes, and may show some before the others.
 */
import * as v from "valibot";
import { splitDatabase } from "../../../core/data/reserved-keys.ts";
import { ConcordError } from "../../../core/errors.ts";
import { elementsOf, membersOf } from "../../../core/json/json-parts.ts";
import { validateJson } from "../../../core/json/json.ts";
import type { KeyOperation } from "../../../core/interface/operation.ts";
import { blameOperation, HttpError } from "../../../net/http/errors.ts";
import { json } from "../io/response.ts";
import { submitWrite } from "../io/submit-write.ts";
import { conditionOf, etagOf } from "./conditions.ts";
import { createOperation, parse, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { db, storedKey } from "./types/databases.ts";
import { base64Bytes, checkKey, checkUtf8, contentTypeOf } from "../io/value.ts";

/** A full batch blocks the thread for about 10 ms. */
const OPERATIONS_MAX = 1_000;

const conditions = {
  ifMatch: v.optional(schemas.ifMatch),
  ifNoneMatch: v.optional(schemas.ifNoneMatch),
};
const seconds = v.pipe(v.number(), v.gtValue(0, "more than 0 seconds"), v.maxValue(1e10, "fewer than 10,000,000,000 seconds"));

const putOperation = v.strictObject({
  op: v.literal("put"),
  key: v.string(),
  value: v.pipe(v.unknown(), v.description("Any JSON. With contentType: a string. With encoding: base64.")),
  contentType: v.optional(v.pipe(v.string(), v.description("The media type of the text or the bytes."))),
  encoding: v.optional(v.literal("base64")),
  ttl: v.optional(v.pipe(seconds, v.description("Seconds until the value expires."))),
  token: v.optional(schemas.token),
  ...conditions,
});
const deleteOperation = v.strictObject({ op: v.literal("delete"), key: v.string(), token: v.optional(schemas.token), ...conditions });
const touchOperation = v.strictObject({
  op: v.literal("touch"),
  key: v.string(),
  ttl: v.optional(v.pipe(seconds, v.description("Seconds from now until the value expires; omit it for no expiry."))),
  ...conditions,
});
const incrementOperation = v.strictObject({
  op: v.literal("increment"),
  key: v.string(),
  by: v.optional(schemas.by, 1),
  ttl: v.optional(v.pipe(seconds, v.description("Seconds until the counter expires; omit it for no expiry."))),
  ...conditions,
});
const operation = v.variant(
  "op",
  [putOperation, deleteOperation, touchOperation, incrementOperation],
  'the operation is "put", "delete", "touch" or "increment"',
);

const batch = v.object({
  operations: v.pipe(v.array(operation), v.minLength(1), v.maxLength(OPERATIONS_MAX)),
});

const scope = v.pipe(
  v.string(),
  v.description("Says which keys the batch deletes, such as a pattern. The node then logs the deletion, with this text."),
  v.transform((text) => text.slice(0, 300)),
);

const batchReceipt = v.object({
  copies: v.number(),
  results: v.array(
    v.object({
      key: v.string(),
      changed: v.pipe(v.boolean(), v.description("False for a deletion or a touch that found nothing.")),
      token: v.string(),
      etag: v.optional(v.string()),
    }),
  ),
});

export function createBatch({ keyspace, commands, bodies }: OperationDeps): Operation {
  return createOperation({
    summary: "Several writes at once",
    description:
      "The batch is atomic on this node, for durability and for reads. Conditions are checked against the state " +
      `before the batch; if one fails, nothing is written. At most ${OPERATIONS_MAX} operations and 10 MiB. ` +
      "Agreed keys cannot share a batch with other keys. On a ring, a batch with conditions needs keys with the same {tag}, and any other batch is split among nodes.",
    query: { db, w: v.optional(schemas.w, "1"), scope: v.optional(scope) },
    headers: {},
    body: { "application/json": batch },
    responses: { 200: { description: "All operations were applied.", content: { "application/json": batchReceipt } } },
    errorStatuses: [400, 412, 413, 503, 504, 507],
    example: `curl localhost:8001/v1/batch -d '{"operations":[{"op":"put","key":"a","value":1},{"op":"delete","key":"b"}]}'`,
    async handle(c, { query }) {
      const operations = operationsIn(await bodies.text(c));
      const stored = query.db === 0 ? operations : operations.map((one) => ({ ...one, key: storedKey(query.db, one.key) }));
      const report = (isChanged: (at: number) => boolean): void => {
        if (query.scope === undefined) return;
        const keys = operations.filter(({ kind }, at) => kind === "delete" && isChanged(at)).length;
        const { database } = splitDatabase(stored[0]!.key);
        const mayContinue = operations.length === OPERATIONS_MAX;
        commands.onBulkDeletion?.({ client: c.env.client, kind: "batch", scope: query.scope, database, keys, mayContinue });
      };
      const receipt = await submitWrite(keyspace, c.env, stored, { copies: query.w }).catch((error: unknown) => {
        if (error instanceof ConcordError) report((at) => error.code === "too-few-copies" || at < error.stored);
        throw blameOperation(error, (at) => `operations[${at}]`);
      });
      report((at) => receipt.changed[at] === true);
      const { tags, tokens } = receipt;
      const results = operations.map(({ kind, key }, i) => ({
        key,
        changed: receipt.changed[i],
        token: tokens[i],
        etag: receipt.changed[i] === true && kind !== "delete" ? etagOf(tags[i]!) : undefined,
      }));
      return json(c, { copies: receipt.copies, results });
    },
  });
}

/** Throws HttpError. */
function operationsIn(text: string): KeyOperation[] {
  const checked = validateJson(text);
  if (!checked.ok) throw new HttpError(400, `the body is not JSON: ${checked.problem} (at character ${checked.at + 1})`, { field: "body" });
  const members = membersOf(checked.text);
  const list = elementsOf(members?.get("operations") ?? "");
  if (list === undefined || members?.size !== 1) {
    const hint = 'Such as {"operations":[{"op":"put","key":"a","value":1}]}.';
    throw new HttpError(400, "the body must be an object whose only field is operations", { field: "operations", hint });
  }
  if (list.length === 0 || list.length > OPERATIONS_MAX) {
    throw new HttpError(list.length === 0 ? 400 : 413, `${list.length} operations; a batch must have 1 to ${OPERATIONS_MAX}`, {
      field: "operations",
    });
  }
  return list.map((element, i) => operationOf(element, `operations[${i}]`));
}

function operationOf(text: string, at: string): KeyOperation {
  const parsed = parse(operation, JSON.parse(text), (path) => ({ field: path === "" ? at : `${at}.${path}` }));
  const { key } = parsed;
  try {
    checkKey(key);
  } catch (error) {
    throw new HttpError(400, (error as Error).message, { field: `${at}.key` });
  }
  const condition = conditionOf(parsed.ifMatch, parsed.ifNoneMatch);
  const ttlMs = "ttl" in parsed && parsed.ttl !== undefined ? parsed.ttl * 1000 : undefined;
  if (parsed.op === "increment") return { kind: "increment", key, by: parsed.by, ttlMs, condition };
  if (parsed.op === "touch") return { kind: "touch", key, ttlMs, condition };
  if (parsed.op === "delete") return { kind: "delete", key, token: parsed.token, condition };
  const { contentType, encoding, token } = parsed;
  const valueText = membersOf(text)?.get("value");
  if (valueText === undefined) throw new HttpError(400, "the value is missing", { field: `${at}.value` });
  const type = contentType === undefined && encoding === undefined ? "" : contentTypeOf(contentType, `${at}.contentType`);
  const value = encoding === undefined && type === "" ? Buffer.from(valueText, "utf8") : bytesOf(parsed.value, encoding, at);
  checkUtf8(type, value);
  return { kind: "put", key, value, contentType: type, token, ttlMs, condition };
}

/** Decodes a string as UTF-8 or base64. Throws HttpError. */
function bytesOf(value: unknown, encoding: "base64" | undefined, at: string): Buffer {
  if (encoding === undefined) {
    if (typeof value === "string") return Buffer.from(value, "utf8");
    const hint = 'Omit contentType for JSON. Send bytes as base64, with "encoding":"base64".';
    throw new HttpError(400, "a value with a content type must be a string", { field: `${at}.contentType`, hint });
  }
  const bytes = base64Bytes(value);
  if (bytes !== undefined) return bytes;
  throw new HttpError(400, "the value is not base64", { field: `${at}.value`, hint: "Base64 with padding, in one line." });
}
