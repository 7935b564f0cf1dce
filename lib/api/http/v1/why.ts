/** GET /v1/why/<key>: explains which writes produced a key's value. */
import * as v from "valibot";
import type { KvValue, KvWhyGone, KvWhyWrite } from "../../../core/interface/kv.ts";
import { json } from "../io/response.ts";
import { isLargeCollection } from "../io/parts.ts";
import { etagOf } from "./conditions.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { db, storedKey } from "./types/databases.ts";
import { expiresIn, valueField } from "../io/value.ts";

/** Larger values are reported by size only, because a person reads the explanation. */
const VALUE_BYTES_MAX = 64 * 1024;

const dots = (description: string) => v.pipe(v.array(v.string()), v.description(description));

const responseSchema = v.object({
  key: v.string(),
  type: schemas.requestedType,
  rule: v.optional(v.pipe(v.string(), v.description("The merge policy that produced the visible value; absent if there is none."))),
  because: v.pipe(v.string(), v.description("The explanation as a sentence.")),
  bytes: v.optional(v.number()),
  ...schemas.valueMembers,
  token: v.optional(v.string()),
  etag: v.optional(v.string()),
  writes: v.array(
    v.object({
      dot: v.pipe(v.string(), v.description("The id of the write: the incarnation of the node that accepted it, and a counter.")),
      node: v.string(),
      time: v.pipe(v.string(), v.isoTimestamp(), v.description("The time of the write, by that node's clock.")),
      member: v.optional(v.pipe(v.string(), v.description("For a member of a collection: its name, or in a list its index."))),
      expired: v.optional(v.boolean()),
      expiresIn: v.optional(v.number()),
      replaced: dots("The writes that it is known to have replaced."),
      seen: v.optional(dots("For a merged value: the latest write of each incarnation that it includes.")),
      bytes: v.number(),
      ...schemas.valueMembers,
    }),
  ),
  gone: v.pipe(
    v.array(
      v.object({
        ...{ dot: v.string(), node: v.optional(v.string()), time: v.optional(v.string()), by: v.array(v.string()) },
        byNode: v.optional(
          v.pipe(v.string(), v.description("The node that removed it, if known. `node` and `time` are those of the write.")),
        ),
        member: v.optional(v.string()),
        ...schemas.valueMembers,
      }),
    ),
    v.description("Writes that this node recently saw replaced or deleted. Older ones, and those from before its start, are not known."),
  ),
  holders: v.array(
    v.object({
      name: v.string(),
      address: v.string(),
      holds: v.pipe(
        v.picklist(["here", "same", "other", "nothing", "unknown", "away"]),
        v.description(
          "Whether the node currently holds the same writes, other writes or nothing. unknown if it did not respond within 2 s.",
        ),
      ),
      writes: v.optional(dots("Which writes it holds, apart from those of a collection's members.")),
    }),
  ),
});

export function createWhy({ keyspace, commands }: OperationDeps): Operation {
  return createOperation({
    summary: "Explains a key's value",
    description:
      "Returns the key's writes, what they replaced, the merge policy that produced the value, and which writes each node holds now. " +
      "It queries the peers, and also works for a missing or deleted key.",
    query: { db, types: schemas.types, byNode: v.optional(schemas.flag("Adds byNode to the writes in gone."), "false") },
    headers: {},
    responses: { 200: { description: "What this node knows.", content: { "application/json": responseSchema } } },
    errorStatuses: [400, 503],
    example: "curl localhost:8001/v1/why/hello",
    async handle(c, { key, query }) {
      const stored = storedKey(query.db, key);
      const holders = await keyspace.holders(stored);
      const { shown, because, writes, gone } = await keyspace.why(stored);
      const type = query.types ? shown && commands.values.typeOf(stored, shown) : undefined;
      const names = shown === undefined ? {} : { token: shown.token, etag: etagOf(shown.tag), type };
      const head = JSON.stringify({ key, rule: shown?.rule, because, ...names }).slice(0, -1);
      const value = shown === undefined ? "" : `,${valueText(shown)}`;
      const list = writes.map(writeText).join(",\n");
      const lost = gone.map((one) => goneText(query.byNode ? one : { ...one, byWriter: undefined })).join(",");
      const body = `${head}${value},"writes":[${list}],"gone":[${lost}],"holders":${JSON.stringify(holders)}}`;
      return json(c, body);
    },
  });
}

function writeText({ value, isExpired, replaced, seen, member }: KvWhyWrite): string {
  const { dot, writer: node, writtenMs } = value;
  const expired = isExpired ? true : undefined;
  const about = {
    dot,
    node,
    time: new Date(writtenMs).toISOString(),
    member,
    expired,
    expiresIn: isExpired ? 0 : expiresIn(value),
    replaced,
    seen,
  };
  return `${JSON.stringify(about).slice(0, -1)},${valueText(value)}}`;
}

function goneText({ dot, writer, writtenMs, held, by, byWriter, member }: KvWhyGone): string {
  const time = writtenMs === undefined ? undefined : new Date(writtenMs).toISOString();
  const text = JSON.stringify({ dot, node: writer, time, member, by, byNode: byWriter });
  return held === undefined ? text : `${text.slice(0, -1)},${valueField(held)}}`;
}

function valueText(value: KvValue): string {
  if (isLargeCollection(value)) return `"bytes":${value.approximateBytes}`;
  const bytes = `"bytes":${value.value.length}`;
  return value.value.length > VALUE_BYTES_MAX ? bytes : `${bytes},${valueField(value)}`;
}
