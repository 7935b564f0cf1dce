/**
 * GET /v1/count: the number of keys with a prefix.
 *
 * Keys are counted in steps, and other requests run in between. The count is exact only if there are no concurrent writes.
 */
import { setImmediate } from "node:timers/promises";
import * as v from "valibot";
import { DATABASES, databasePrefix, OTHER_DATABASES } from "../../../core/data/reserved-keys.ts";
import type { Total } from "../../../core/routing/routed-lists.ts";
import { json } from "../io/response.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";
import { dbOrAll } from "./types/databases.ts";

/** About half of the timeouts of the client and the listener. Enough for a few million keys. */
const TIME_MS = 4_000;

const responseSchema = v.object({
  count: v.number(),
  db: v.optional(
    v.pipe(v.union([v.number(), v.literal("all")]), v.description("The database, if the request names one. Otherwise it is 0.")),
  ),
  databases: v.optional(v.pipe(v.record(v.string(), v.number()), v.description("With db=all: the count of each database that has keys."))),
  unavailable: schemas.unavailable,
  more: v.optional(v.pipe(v.literal(true), v.description(`The count is incomplete: counting stopped after ${TIME_MS / 1_000} seconds.`))),
});

export function createCount({ keyspace, stopping }: OperationDeps): Operation {
  return createOperation({
    summary: "Counts keys",
    description: "It reads no values, so it takes milliseconds where a list would take seconds.",
    query: { db: dbOrAll, prefix: v.optional(schemas.prefix, ""), partial: v.optional(schemas.partial, "false") },
    headers: {},
    responses: { 200: { description: "How many keys there are.", content: { "application/json": responseSchema } } },
    errorStatuses: [400, 503],
    example: "curl 'localhost:8001/v1/count?prefix=user/'",
    async handle(c, { query: { db, prefix, partial } }) {
      const untilMs = performance.now() + TIME_MS;
      const mayGoOn = () => performance.now() < untilMs && !stopping.aborted && !c.env.outgoing.closed && setImmediate(true);
      let unavailable: string | undefined;
      const noteUnavailable = (why: string): void => {
        unavailable = why;
      };
      const onUnavailable = partial ? noteUnavailable : undefined;
      const countUnder: Count = (stored) => keyspace.count({ prefix: stored }, mayGoOn, onUnavailable);
      const totals = db === "all" ? await countEach(countUnder, prefix) : [await countUnder(databasePrefix(db) + prefix)];
      const count = totals.reduce((sum, total) => sum + total.count, 0);
      const counts = totals.flatMap((total, database) => (total.count === 0 ? [] : [[database, total.count] as const]));
      const more = totals.every(({ isComplete }) => isComplete) ? undefined : true;
      // Scripts pick the digits out of a response to a request without `db`, so that has no second number.
      const counted = c.get("query").has("db") ? db : undefined;
      return json(c, { count, more, db: counted, databases: db === "all" ? Object.fromEntries(counts) : undefined, unavailable });
    },
  });
}

type Count = (storedPrefix: string) => Promise<Total>;

/** By database. Most clusters use only the first, and one count shows that for all others. */
async function countEach(countUnder: Count, prefix: string): Promise<Total[]> {
  const [first, others] = await Promise.all([countUnder(prefix), countUnder(OTHER_DATABASES)]);
  if (others.count === 0 && others.isComplete) return [first];
  const rest = Array.from({ length: DATABASES - 1 }, (_, at) => countUnder(databasePrefix(at + 1) + prefix));
  return [first, ...(await Promise.all(rest))];
}
