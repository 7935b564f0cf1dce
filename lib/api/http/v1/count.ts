/**
 * GET /v1/count: how many keys begin with a prefix.
 *
 * They are counted a part at a time, and other requests are served in between. The count is that of a moment only where nobody writes meanwhile.
 */
import * as v from "valibot";
import { json } from "../exchange/answer.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";

/** Half of what a client, or the node's own deadline, waits for an answer. In that time some millions are counted. */
const TIME_MS = 4_000;

const answer = v.object({
  count: v.number(),
  more: v.optional(v.pipe(v.literal(true), v.description(`There are more: so many were counted in ${TIME_MS / 1_000} seconds.`))),
});

export function createCount({ kv, stopping }: OperationDeps): Operation {
  return createOperation({
    summary: "Counts keys",
    description: "It reads no values, so it takes milliseconds where a list would take seconds.",
    query: { prefix: v.optional(schemas.prefix, "") },
    headers: {},
    answers: { 200: { description: "How many keys there are.", content: { "application/json": answer } } },
    problems: [400],
    example: "curl 'localhost:8001/v1/count?prefix=user/'",
    async handle({ query: { prefix }, outgoing }) {
      const untilMs = performance.now() + TIME_MS;
      let { count, next } = kv.count({ prefix });
      while (next !== undefined && performance.now() < untilMs && !stopping.aborted && !outgoing.closed) {
        await new Promise((resolve) => setImmediate(resolve));
        const part = kv.count({ prefix, start: next });
        count += part.count;
        next = part.next;
      }
      return json(JSON.stringify({ count, more: next === undefined ? undefined : true }));
    },
  });
}
