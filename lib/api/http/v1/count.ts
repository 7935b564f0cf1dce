/**
 * GET /v1/count: the number of keys with a prefix.
 *
 * Keys are counted in steps, and other requests run in between. The count is exact only if there are no concurrent writes.
 */
import { setImmediate } from "node:timers/promises";
import * as v from "valibot";
import { json } from "../exchange/response.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";

/** About half of the timeouts of the client and the listener. Enough for a few million keys. */
const TIME_MS = 4_000;

const responseSchema = v.object({
  count: v.number(),
  more: v.optional(v.pipe(v.literal(true), v.description(`The count is incomplete: counting stopped after ${TIME_MS / 1_000} seconds.`))),
});

export function createCount({ keyspace, stopping }: OperationDeps): Operation {
  return createOperation({
    summary: "Counts keys",
    description: "It reads no values, so it takes milliseconds where a list would take seconds.",
    query: { prefix: v.optional(schemas.prefix, "") },
    headers: {},
    responses: { 200: { description: "How many keys there are.", content: { "application/json": responseSchema } } },
    errorStatuses: [400, 503],
    example: "curl 'localhost:8001/v1/count?prefix=user/'",
    async handle(c, { query: { prefix } }) {
      const untilMs = performance.now() + TIME_MS;
      const mayGoOn = () => performance.now() < untilMs && !stopping.aborted && !c.env.outgoing.closed && setImmediate(true);
      const { count, isComplete } = await keyspace.count({ prefix }, mayGoOn);
      return json(c, { count, more: isComplete ? undefined : true });
    },
  });
}
