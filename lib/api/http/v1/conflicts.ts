/** GET /v1/conflicts: the keys that hold several values, page by page. */
import * as v from "valibot";
import { databasePrefix, OTHER_DATABASES, splitDatabase } from "../../../core/data/reserved-keys.ts";
import type { KvValue } from "../../../core/interface/kv.ts";
import { andThen } from "../../../core/routing/keyspace.ts";
import { json } from "../io/response.ts";
import { cursor, decodeCursor, encodeCursor, PAGE_BYTES } from "./list.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import { aboutConflict, contestedMembers } from "./read.ts";
import * as schemas from "./schemas.ts";
import { dbOrAll } from "./types/databases.ts";

const page = v.object({
  conflicts: v.array(
    v.object({
      key: v.string(),
      db: v.optional(v.pipe(v.number(), v.description("The key's database, if the request has the parameter db."))),
      type: schemas.requestedType,
      siblings: v.pipe(v.number(), v.description("How many different values it holds.")),
      rule: v.pipe(v.string(), v.description("The merge policy that produced the visible value.")),
      token: v.pipe(v.string(), v.description("Covers all siblings: a write with this token replaces them.")),
      ...contestedMembers,
    }),
  ),
  cursor: v.optional(v.pipe(v.string(), v.description("Requests the next page; absent on the last one."))),
});

export function createConflicts({ keyspace, commands }: OperationDeps): Operation {
  const conflictOf = (stored: string, value: KvValue) => {
    const { database, key } = splitDatabase(stored);
    const { siblings, rule } = value;
    return { key, siblings, rule, ...aboutConflict(value), db: database, type: commands.values.typeOf(stored, value) };
  };

  const readPage = async (prefix: string, limit: number, after: string | undefined) => {
    const options = { prefix, limit, bytesMax: PAGE_BYTES, omitsMembers: true, ...(after !== undefined && { after }) };
    return andThen(keyspace.conflicts(options), ({ entries, cursor: next }) => ({
      conflicts: entries.map(({ key, value }) => conflictOf(key, value)),
      next,
    }));
  };

  /** Database 0 comes first. The cursor OTHER_DATABASES stands between it and the others. */
  const readPageOfAll: typeof readPage = async (prefix, limit, after) => {
    const isInOthers = after?.startsWith(OTHER_DATABASES) === true;
    const first = isInOthers ? { conflicts: [], next: undefined } : await readPage(prefix, limit, after);
    const room = limit - first.conflicts.length;
    if (first.next !== undefined || room === 0) return { ...first, next: first.next ?? OTHER_DATABASES };
    const { conflicts, next } = await readPage(OTHER_DATABASES, room, isInOthers ? after : undefined);
    return { conflicts: [...first.conflicts, ...conflicts.filter(({ key }) => key.startsWith(prefix))], next };
  };

  return createOperation({
    summary: "Lists the keys that hold several values",
    description:
      "A key has a conflict while a read hides a value that someone wrote. Values that merge are none. The cost depends on the number of keys with concurrent " +
      "writes. GET /v1/kv/<key>?siblings shows the values. A short page is not necessarily the last: follow the cursor.",
    query: {
      db: dbOrAll,
      prefix: v.optional(schemas.prefix, ""),
      limit: v.optional(schemas.limit, String(schemas.LIMIT_DEFAULT)),
      cursor: v.optional(cursor),
      types: schemas.types,
    },
    headers: {},
    responses: { 200: { description: "A page.", content: { "application/json": page } } },
    errorStatuses: [400, 503],
    example: "curl localhost:8001/v1/conflicts",
    async handle(c, { query: { db, prefix, limit, cursor: given, types } }) {
      const stored = db === "all" ? prefix : databasePrefix(db) + prefix;
      const scope = db === "all" ? JSON.stringify([db, prefix]) : stored;
      const { conflicts, next } = await (db === "all" ? readPageOfAll : readPage)(stored, limit, given && decodeCursor(given, scope));
      const hasDb = c.get("query").has("db");
      const shown = conflicts.map((one) => ({ ...one, db: hasDb ? one.db : undefined, type: types ? one.type : undefined }));
      return json(c, { conflicts: shown, cursor: next && encodeCursor(next, scope) });
    },
  });
}
