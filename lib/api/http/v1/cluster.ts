/** GET /v1/cluster: the status of every node, collected by this one. */
import * as v from "valibot";
import { statusJson } from "../operator.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";

const node = v.object({
  name: v.string(),
  address: v.string(),
  state: v.pipe(v.picklist(["up", "slow", "down", "unknown"]), v.description("As seen by the responding node.")),
  asked: v.optional(v.pipe(v.literal(true), v.description("Marks the responding node."))),
  sinceMs: v.optional(v.pipe(v.number(), v.description("When the node last went up or down."))),
  roundTripMs: v.optional(v.number()),
  lagMs: v.optional(v.pipe(v.number(), v.description("How long its data has differed from the responding node's; 0 if it is the same."))),
  ...schemas.peerFacts,
  status: v.optional(
    v.pipe(v.record(v.string(), v.unknown()), v.description("Its response to GET /status; absent if the request failed.")),
  ),
  why: v.optional(v.pipe(v.string(), v.description("Why there is no status."))),
  isLate: v.optional(v.pipe(v.literal(true), v.description("It has not sent its status within the two seconds."))),
});

const conflicts = v.pipe(
  v.number(),
  v.description(
    "The keys in all databases whose concurrent values do not merge, up to 1,000. Absent if they could not be counted in time.",
  ),
);

const view = v.object({ nowMs: v.number(), pingEveryMs: v.optional(v.number()), nodes: v.array(node), conflicts: v.optional(conflicts) });

export function createClusterView({ cluster }: OperationDeps): Operation {
  return createOperation({
    summary: "Every node's status",
    description:
      "The node queries its peers and responds within two seconds. For a peer that does not respond, it reports what it last knew.",
    query: { history: v.optional(schemas.flag("Includes the history of the last hour in each status."), "false") },
    headers: {},
    responses: {
      200: { description: "The nodes.", content: { "application/json": view } },
    },
    errorStatuses: [400],
    example: "curl localhost:8001/v1/cluster",
    handle: async (c, { query: { history } }) => statusJson(c, await cluster(history)),
  });
}
