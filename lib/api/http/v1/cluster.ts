/** GET /v1/cluster: every node's status, through the one that is asked. */
import * as v from "valibot";
import { json } from "../exchange/answer.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";

const node = v.object({
  name: v.string(),
  address: v.string(),
  state: v.pipe(v.picklist(["up", "slow", "down", "unknown"]), v.description("As the node that was asked sees it.")),
  asked: v.optional(v.pipe(v.literal(true), v.description("It is the node that was asked."))),
  sinceMs: v.optional(v.pipe(v.number(), v.description("Since when it is up or down."))),
  roundTripMs: v.optional(v.number()),
  lagMs: v.optional(
    v.pipe(v.number(), v.description("For how long it has held other data than the node that was asked; 0 while it holds the same.")),
  ),
  status: v.optional(v.pipe(v.record(v.string(), v.unknown()), v.description("What its GET /status answers; absent when it did not."))),
  why: v.optional(v.pipe(v.string(), v.description("Why there is no status."))),
});

export function createClusterView({ cluster }: OperationDeps): Operation {
  return createOperation({
    summary: "Every node's status",
    description: "The node asks its peers, and answers within two seconds. One that does not answer is told by what this node knows of it.",
    query: { history: v.optional(schemas.flag("Whether each status has the history of the last hour."), "false") },
    headers: {},
    answers: { 200: { description: "The nodes.", content: { "application/json": v.object({ nowMs: v.number(), nodes: v.array(node) }) } } },
    problems: [400],
    example: "curl localhost:8001/v1/cluster",
    handle: async ({ query: { history } }) => json(JSON.stringify(await cluster(history))),
  });
}
