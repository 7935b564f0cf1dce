/** PUT, DELETE and touch for one key. Conditions are checked in the same step as the write, so no other write can intervene. */
import * as v from "valibot";
import type { Condition } from "../../../core/data/condition.ts";
import { withoutBom } from "../../../core/json/text.ts";
import type { CollectionWrite } from "../../../core/interface/collections.ts";
import type { KvReceipt } from "../../../core/interface/kv.ts";
import type { KeyOperation, Put } from "../../../core/interface/operation.ts";
import type { Keyspace } from "../../../core/routing/keyspace.ts";
import { blameOperation, CLOSE, HttpError, httpErrorOf } from "../../../net/http/errors.ts";
import { submitWrite } from "../io/submit-write.ts";
import { BODY_BYTES_MAX } from "../../../net/http/limits.ts";
import { conditionOf, etagOf } from "./conditions.ts";
import { createKeyOperation, jsonReply, type Caller, type KeyReply, type KeyRoute } from "./key-route.ts";
import type { OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { db, storedKey } from "./types/databases.ts";
import { putAfterRead } from "./types/typed-put.ts";
import { checkUtf8, contentTypeOf } from "../io/value.ts";

const conditions = { "if-match": v.optional(schemas.ifMatch), "if-none-match": v.optional(schemas.ifNoneMatch) };
const writeHeaders = { ...conditions, "concord-token": v.optional(schemas.token) };
const stored = {
  description: "Stored on the requested number of nodes.",
  headers: { etag: schemas.responseHeaders.etag, "concord-token": schemas.responseHeaders.token },
  content: { "application/json": schemas.receipt },
};
const deleted = { ...stored, headers: { "concord-token": schemas.responseHeaders.token } };

const changedParts = v.pipe(
  v.string(),
  v.regex(/^(?:any|none|\d{1,9}(?:,\d{1,9})*)$/, "any, none, or positions such as 0,3"),
  v.description(
    "Stores a JSON object as a hash, or an array as a set. Lists the positions, from 0, of the members that the client has added or " +
      "changed: only these are written, and members that the body lacks are removed. With any, the node compares.",
  ),
);

const putType = schemas.typeOption(
  "Writes a value of this type, and responds with 409 if the key holds another. Except for a string, the body is the JSON that a read returns.",
);

const onlyLost = schemas.flag(
  "Deletes only the members of a collection that this node's disk has lost, which makes the others readable again. 404 if there are none.",
);

/** What `curl -d` sends if the user names no type. Under a merge policy that takes only JSON, the body is meant as JSON. */
const CURL_TYPE = "application/x-www-form-urlencoded";

const DROP_LOST: CollectionWrite = { type: "hash", changes: [], dropsLost: true };

function partsOf(changed: string | undefined, value: Uint8Array): Pick<Put, "parts" | "changedParts"> | undefined {
  if (changed === undefined) return undefined;
  const parts = value.find((byte) => byte > 0x20) === 0x5b ? "union" : "fields";
  return { parts, changedParts: changed === "any" ? undefined : changed === "none" ? [] : changed.split(",").map(Number) };
}

export function createWrites(deps: OperationDeps): Readonly<Record<"write" | "remove" | "touch", KeyRoute>> {
  const { keyspace, bodies, commands } = deps;
  const needsJson = (key: string): boolean => !["latest", "siblings", "agreed"].includes(commands.values.policyOf(key));
  const put = createKeyOperation(bodies, {
    summary: "Writes a value",
    description:
      "Stores any bytes with any media type. application/json is validated, and is what the base protocol calls a value. With a Concord-Token, " +
      "only the values that were shown with it are replaced, and newer ones stay as siblings. Values that a conflict has hidden stay too, also " +
      "with only If-Match, unless the write has a TTL. Without either, all values on this node are replaced.",
    query: {
      db,
      type: v.optional(putType),
      ttl: v.optional(schemas.putTtl),
      w: v.optional(schemas.w, "1"),
      token: v.optional(schemas.token),
    },
    headers: {
      ...writeHeaders,
      "concord-changed": v.optional(changedParts),
      "content-type": v.optional(v.pipe(v.string(), v.description("The value's media type; application/octet-stream by default."))),
    },
    body: { "*/*": undefined },
    responses: { 200: stored },
    errorStatuses: [400, 409, 412, 413, 503, 504, 507],
    example: `curl -X PUT localhost:8001/v1/kv/hello -H 'Content-Type: application/json' -d '"world"'`,
    async handle(caller, { key, query, headers }) {
      const { type } = query;
      const given = type === undefined || type === "string" ? contentTypeOf(headers["content-type"]) : "";
      const contentType = given === CURL_TYPE && type === undefined && needsJson(storedKey(query.db, key)) ? "" : given;
      const condition = conditionOf(headers["if-match"], headers["if-none-match"]);
      // The size limit applies to the content of JSON, without its quotes and escapes (lib/core/json/text.ts).
      const sent = await caller.body(contentType === "" ? BODY_BYTES_MAX : bodies.valueBytesMax);
      const value = contentType === "" ? withoutBom(sent) : sent;
      checkUtf8(contentType, value);
      const token = query.token ?? headers["concord-token"];
      const parts = partsOf(headers["concord-changed"], value);
      const keepsTtl = query.ttl === "keep";
      const operation: Put = { kind: "put", ...parts, key, value, contentType, token, ttlMs: keepsTtl ? undefined : query.ttl, condition };
      if (type === undefined && !keepsTtl) return write(keyspace, operation, query, caller);
      if (type !== undefined && parts !== undefined)
        throw new HttpError(400, "Concord-Changed implies the type, so type must be omitted", { field: "type" });
      return respondTo(keyspace, operation, query, (inDb) =>
        putAfterRead(deps, inDb, { type, keepsTtl }, { copies: query.w, client: caller.client }),
      );
    },
  });

  const remove = createKeyOperation(bodies, {
    summary: "Deletes a key",
    query: { db, w: v.optional(schemas.w, "1"), token: v.optional(schemas.token), lost: v.optional(onlyLost, "false") },
    headers: writeHeaders,
    responses: { 200: deleted },
    errorStatuses: [404, 412, 503, 504, 507],
    example: "curl -X DELETE localhost:8001/v1/kv/hello",
    handle(caller, { key, query, headers }) {
      rejectBody(caller);
      const condition = conditionOf(headers["if-match"], headers["if-none-match"]);
      const token = query.token ?? headers["concord-token"];
      if (!query.lost) return write(keyspace, { kind: "delete", key, token, condition }, query, caller);
      if ((token ?? condition) !== undefined)
        throw new HttpError(400, '"lost" takes no token and no condition; remove them', { field: "lost" });
      return write(keyspace, { kind: "members", key, collection: DROP_LOST }, query, caller);
    },
  });

  const touch = createKeyOperation(bodies, {
    summary: "Sets when a key expires",
    description: "The key's values, including siblings, stay unchanged and expire ttl seconds from now. ttl=none removes the expiry.",
    query: { db, ttl: schemas.touchTtl, w: v.optional(schemas.w, "1") },
    headers: conditions,
    responses: { 200: stored },
    errorStatuses: [404, 412, 503, 504, 507],
    example: "curl -X POST 'localhost:8001/v1/kv/hello/touch?ttl=30'",
    handle(caller, { key, query, headers }) {
      rejectBody(caller);
      const condition = conditionOf(headers["if-match"], headers["if-none-match"]);
      return write(keyspace, { kind: "touch", key, ttlMs: query.ttl === "none" ? undefined : query.ttl, condition }, query, caller);
    },
  });
  return { write: put, remove, touch };
}

interface WriteQuery {
  readonly db: number;
  readonly w: number;
}

function write(keyspace: Keyspace, operation: KeyOperation, query: WriteQuery, caller: Caller): Promise<KeyReply> {
  return respondTo(keyspace, operation, query, (inDb) => submitWrite(keyspace, caller, [inDb], { copies: query.w }));
}

/** `submit` gets the operation with its key in the requested database. */
async function respondTo<Op extends KeyOperation>(
  keyspace: Keyspace,
  operation: Op,
  query: WriteQuery,
  submit: (inDb: Op) => Promise<KvReceipt>,
): Promise<KeyReply> {
  const { kind, key, condition } = operation;
  const inDb = query.db === 0 ? operation : { ...operation, key: storedKey(query.db, key) };
  const receipt = await submit(inDb).catch(async (error: unknown) => {
    // An error that would occur without the condition takes precedence (RFC 9110, 13.2.1).
    const isConditionFailed = httpErrorOf(error)?.status === 412;
    if (isConditionFailed && kind !== "put" && (await keyspace.get(inDb.key)) === undefined) throw missing(key);
    throw blameOperation(error, () => fieldOf(condition));
  });
  if (receipt.changed[0] !== true) throw kind === "members" ? nothingLost(key) : missing(key);
  const token = receipt.tokens[0]!;
  const etag = kind === "put" || kind === "touch" ? etagOf(receipt.tags[0]!) : undefined;
  return jsonReply(JSON.stringify({ key, copies: receipt.copies, token, etag }), 200, {
    "concord-token": token,
    ...(etag !== undefined && { etag }),
  });
}

function nothingLost(key: string): HttpError {
  return new HttpError(404, `${JSON.stringify(key)} has no lost members on this node`, { kind: "key-not-found" });
}

function missing(key: string): HttpError {
  return new HttpError(404, `${JSON.stringify(key)} does not exist`, { kind: "key-not-found" });
}

/** The header that a condition came from; undefined if both were sent. */
function fieldOf(condition: Condition | undefined): string | undefined {
  if (condition === undefined || condition.kind === "all") return undefined;
  return condition.kind === "matching" || condition.kind === "present" ? "if-match" : "if-none-match";
}

/** A body here means that the client intended something else. Throws HttpError. */
function rejectBody({ hasBody }: Caller): void {
  if (!hasBody) return;
  const hint = "Put the key in the path and the options in the query.";
  throw new HttpError(400, "this request must not have a body", { field: "body", hint, headers: CLOSE });
}
