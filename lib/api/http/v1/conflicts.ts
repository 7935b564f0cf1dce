/** GET /v1/conflicts: the keys that hold several values, page by page. */
import * as v from "valibot";
import { andThen } from "../../../core/routing/keyspace.ts";
import { json } from "../exchange/response.ts";
import { cursor, decodeCursor, encodeCursor, PAGE_BYTES } from "./list.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";

const page = v.object({
  conflicts: v.array(
    v.object({
      key: v.string(),
      siblings: v.pipe(v.number(), v.description("How many different values it holds.")),
      rule: v.pipe(v.string(), v.description("The merge policy that produced the visible value.")),
      token: v.pipe(v.string(), v.description("Covers all siblings: a write with this token replaces them.")),
    }),
  ),
  cursor: v.optional(v.pipe(v.string(), v.description("Requests the next page; absent on the last one."))),
});

export function createConflicts({ keyspace }: OperationDeps): Operation {
  return createOperation({
    summary: "Lists the keys that hold several values",
    description:
      "A key keeps concurrent values until a client reads them and writes a replacement. The cost depends on the number of conflicts, not on the number of " +
      "keys. GET /v1/kv/<key>?siblings shows the values. A short page is not necessarily the last: follow the cursor.",
    query: {
      prefix: v.optional(schemas.prefix, ""),
      limit: v.optional(schemas.limit, String(schemas.LIMIT_DEFAULT)),
      cursor: v.optional(cursor),
    },
    headers: {},
    responses: { 200: { description: "A page.", content: { "application/json": page } } },
    errorStatuses: [400, 503],
    example: "curl localhost:8001/v1/conflicts",
    handle(c, { query: { prefix, limit, cursor: given } }) {
      const after = given === undefined ? {} : { after: decodeCursor(given, prefix) };
      return andThen(keyspace.conflicts({ prefix, limit, bytesMax: PAGE_BYTES, ...after }), (listing) => {
        const conflicts = listing.entries.map(({ key, value: { siblings, rule, token } }) => ({ key, siblings, rule, token }));
        const next = listing.cursor === undefined ? undefined : encodeCursor(listing.cursor, prefix);
        return json(c, { conflicts, cursor: next });
      });
    },
  });
}
