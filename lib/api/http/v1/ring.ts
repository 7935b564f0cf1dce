/** GET /v1/ring shows who holds which partitions. The other routes change the number of copies, and declare partitions lost. */
import * as v from "valibot";
import { json } from "../io/response.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";

const described = <T extends v.GenericSchema>(schema: T, text: string) => v.pipe(schema, v.description(text));

const state = described(
  v.picklist(["ready", "filling", "closed", "dropping", "waiting", "away"]),
  "Only a ready copy serves clients. waiting: the holder has not begun its copy. away: it is down.",
);

const zone = v.object({
  name: v.string(),
  nodes: v.array(v.string()),
  partitionsPerNode: described(v.number(), "The number of partitions on its fullest node."),
  atRisk: described(v.array(v.number()), "The partitions whose complete copies in reach are all in this zone."),
});

const report = v.object({
  version: described(v.number(), "The version of the layout table; 0 until the node has one."),
  copies: described(v.number(), "The wanted number of copies of each key."),
  keys: described(v.number(), "The number of keys in the partitions that are available."),
  nodes: v.array(
    v.object({
      name: v.string(),
      address: v.string(),
      zone: v.optional(v.string()),
      isUp: v.boolean(),
      partitions: described(v.array(v.number()), "The partitions that the layout table gives this node."),
      keysHere: v.optional(described(v.number(), "The number of keys stored on this node.")),
    }),
  ),
  zones: v.optional(described(v.array(zone), "Missing if no node has a zone.")),
  nodesWithoutZone: v.optional(described(v.array(v.string()), "Each of these counts as a zone of its own.")),
  waitsForZones: v.optional(described(v.literal(true), "The copies move once these nodes have a zone too, or after five minutes.")),
  partitions: v.array(
    v.object({
      partition: v.number(),
      slots: described(v.array(v.number()), "The first and the last Redis Cluster slot."),
      keys: v.optional(described(v.number(), "Missing if no complete copy is in reach.")),
      complete: described(v.number(), "The number of complete copies on nodes that are up."),
      copies: v.array(
        v.object({
          node: v.string(),
          state,
          isHolder: described(v.boolean(), "False if the node is giving the copy up."),
          isLagging: v.optional(described(v.literal(true), "The node's disk is or was full, so the copy lacks writes.")),
        }),
      ),
    }),
  ),
  moves: v.array(
    v.object({
      partition: v.number(),
      node: v.string(),
      way: described(v.picklist(["in", "out"]), "Whether the node receives the partition or gives it up."),
      state,
      values: v.optional(described(v.number(), "The values that have arrived.")),
      valuesExpected: v.optional(described(v.number(), "The values in a complete copy.")),
      stuck: v.optional(described(v.string(), "Why the move makes no progress.")),
    }),
  ),
});

const routes = v.object({
  nodes: described(
    v.array(v.object({ id: v.string(), name: v.string(), url: described(v.string(), "The base URL for clients.") })),
    "This node, then the others that are up. A node sends its id in the header Concord-Node of GET /livez.",
  ),
  partitions: described(v.array(v.array(v.number())), "For each partition: the positions of the nodes that serve it, best first."),
});

function createRoutesOperation({ ring }: OperationDeps): Operation {
  return createOperation({
    summary: "Which node to ask for a key",
    description:
      "Only for a cluster that was started with --copies, or with --primary, which has one partition. Any node answers any request, but a holder saves the forwarding. " +
      "A key's partition is its Redis Cluster slot, times the number of partitions, divided by 16,384.",
    query: {},
    headers: {},
    responses: { 200: { description: "The nodes, and the partitions that they serve.", content: { "application/json": routes } } },
    errorStatuses: [400],
    example: "curl localhost:8001/v1/ring/routes",
    async handle(c) {
      const forwarding = ring.forClients.forwarding();
      return json(c, await forwarding.routes(c.env.incoming.socket.localAddress));
    },
  });
}

export function createRingOperations(deps: OperationDeps): Record<"ring" | "ringRoutes" | "ringCopies" | "ringLost", Operation> {
  const admin = () => deps.ring.forClients.admin();
  return {
    ring: createOperation({
      summary: "Who holds which partitions",
      description: "Only for a cluster that was started with --copies. The node asks all members for their copies.",
      query: {},
      headers: {},
      responses: { 200: { description: "The layout, and the running moves.", content: { "application/json": report } } },
      errorStatuses: [400],
      example: "curl localhost:8001/v1/ring",
      handle: async (c) => json(c, await admin().report()),
    }),
    ringRoutes: createRoutesOperation(deps),
    ringCopies: createOperation({
      summary: "Changes the number of copies",
      description: "The nodes then copy or drop partitions in the background. GET /v1/ring shows the progress.",
      query: { copies: v.pipe(v.string(), v.regex(/^\d{1,9}$/, "must be a whole number"), v.description("Copies of each key: 1 to 255.")) },
      headers: {},
      responses: { 200: { description: "The table is changed.", content: { "application/json": v.object({ copies: v.number() }) } } },
      errorStatuses: [400, 503],
      example: "curl -X POST 'localhost:8001/v1/ring/copies?copies=4'",
      async handle(c, { query }) {
        await admin().setCopies(Number(query.copies));
        return json(c, { copies: Number(query.copies) });
      },
    }),
    ringLost: createOperation({
      summary: "Declares partitions lost",
      description:
        "For partitions whose complete copies are all gone for good. Their new holders then serve them with what they have, which may be nothing. Forget the old holders first.",
      query: {
        partitions: v.pipe(
          v.string(),
          v.regex(/^\d{1,9}(?:,\d{1,9})*$/, "must be numbers separated by commas"),
          v.description("The numbers of the partitions, separated by commas."),
        ),
      },
      headers: {},
      responses: {
        200: { description: "They are served again.", content: { "application/json": v.object({ lost: v.array(v.number()) }) } },
      },
      errorStatuses: [400, 502, 503],
      example: "curl -X POST 'localhost:8001/v1/ring/lost?partitions=7,12'",
      async handle(c, { query }) {
        const lost = [...new Set(query.partitions.split(",").map(Number))];
        await admin().declareLost(lost);
        return json(c, { lost });
      },
    }),
  };
}
