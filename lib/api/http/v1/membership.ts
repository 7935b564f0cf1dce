/**
 * GET /v1/members lists the members. The leave route removes a running member safely; the forget route removes one that will not come back.
 * GET /v1/preview shows what such a change would do.
 */
import * as v from "valibot";
import { HttpError } from "../../../net/http/errors.ts";
import { json } from "../io/response.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";
import * as schemas from "./schemas.ts";

const member = v.object({
  id: v.pipe(v.string(), v.description("Stays the same as long as the node keeps its data folder.")),
  name: v.string(),
  addresses: v.pipe(v.array(v.string()), v.description("Where the responding node reaches the member. The first address is in use.")),
  state: v.pipe(v.picklist(["up", "slow", "down", "unknown"]), v.description("As seen by the responding node.")),
  asked: v.optional(v.pipe(v.literal(true), v.description("Marks the responding node."))),
  sinceMs: v.optional(v.pipe(v.number(), v.description("When the member last went up or down."))),
  inSync: v.optional(v.pipe(v.boolean(), v.description("Whether it holds the same data as the responding node."))),
  lagMs: v.optional(v.pipe(v.number(), v.description("How long its data has differed."))),
  joined: v.pipe(v.boolean(), v.description("It joined explicitly, so it stays a member until it leaves or is forgotten.")),
  why: v.optional(v.pipe(v.string(), v.description("Why it is down."))),
  ...schemas.peerFacts,
  via: v.optional(v.pipe(v.string(), v.description("The member that relays to it, if the responding node cannot dial it."))),
});

const cluster = v.object({
  name: v.optional(v.pipe(v.string(), v.description("As given to the node with --cluster."))),
  id: v.optional(v.pipe(v.string(), v.description("Generated when the first nodes met."))),
});

const memberName = v.pipe(v.string(), v.minLength(1), v.description("The member's name, address or id."));

export function createMemberList({ members }: OperationDeps): Operation {
  return createOperation({
    summary: "The members of the cluster",
    query: {},
    headers: {},
    responses: { 200: { description: "The members.", content: { "application/json": v.object({ cluster, members: v.array(member) }) } } },
    errorStatuses: [],
    example: "curl localhost:8001/v1/members",
    handle: (c) => json(c, members.list()),
  });
}

export function createMayStop({ mayStop, members }: OperationDeps): Operation {
  const warnings = v.optional(v.pipe(v.array(v.string()), v.description("What its stop costs other members.")));
  return createOperation({
    summary: "Whether this node may be stopped",
    description:
      "Asks the other nodes to confirm that they hold this node's data, and waits up to 3 s for them. If the answer is no, the status is 409 and the detail has the reasons.",
    query: {},
    headers: {},
    responses: {
      200: { description: "It may be stopped.", content: { "application/json": v.object({ mayStop: v.literal(true), warnings }) } },
    },
    errorStatuses: [409],
    example: "curl localhost:8001/v1/may-stop",
    async handle(c) {
      const reasons = await mayStop();
      if (reasons.length > 0) throw new HttpError(409, reasons.join("; "), { kind: "still-needed" });
      return json(c, { mayStop: true, ...(members.warnings().length > 0 && { warnings: members.warnings() }) });
    },
  });
}

export function createSynced({ synced }: OperationDeps): Operation {
  const text = (description: string) => v.optional(v.pipe(v.string(), v.minLength(1, "one character or more"), v.description(description)));
  return createOperation({
    summary: "Whether other nodes hold all that this node has",
    description: "Waits up to 3 s until they confirm it. After 202, ask again with the ticket, so that later writes do not count.",
    query: {
      with: text("The names or addresses of peers, separated by commas. Default: one configured peer that is no spoke."),
      ticket: text("From the last response."),
    },
    headers: {},
    responses: {
      200: { description: "They do.", content: { "application/json": v.object({ synced: v.literal(true) }) } },
      202: { description: "Not yet.", content: { "application/json": v.object({ synced: v.literal(false), ticket: v.string() }) } },
    },
    errorStatuses: [400, 503],
    example: "curl localhost:8001/v1/synced",
    async handle(c, { query }) {
      const ticket = await synced(query.with?.split(",") ?? [], query.ticket);
      return json(c, { synced: ticket === undefined, ticket }, ticket === undefined ? 200 : 202);
    },
  });
}

export function createLeave({ members }: OperationDeps): Operation {
  return createOperation({
    summary: "A member leaves the cluster",
    description:
      "The member rejects writes, waits until a remaining member confirms that it has stored all the data, announces its departure, and stops. If restarted, it rejoins.",
    query: { name: v.optional(memberName) },
    headers: {},
    responses: {
      200: { description: "It has left.", content: { "application/json": v.object({ left: v.literal(true) }) } },
      202: {
        description: "Other members are still copying its data. Repeat the request.",
        content: { "application/json": v.object({ left: v.literal(false) }) },
      },
    },
    errorStatuses: [400, 502, 503],
    example: "curl -X POST 'localhost:8001/v1/members/leave?name=node3'",
    async handle(c, { query: { name } }) {
      const left = await members.leave(name);
      return json(c, { left }, left ? 200 : 202);
    },
  });
}

export function createForget({ members }: OperationDeps): Operation {
  return createOperation({
    summary: "Forgets a member that will not come back",
    description: "Nodes stop pinging it, counting it and waiting for it. If it does come back, it rejoins.",
    query: { name: memberName },
    headers: {},
    responses: { 200: { description: "It is forgotten.", content: { "application/json": v.object({ forgotten: v.string() }) } } },
    errorStatuses: [400],
    example: "curl -X POST 'localhost:8001/v1/members/forget?name=node3'",
    handle(c, { query: { name } }) {
      members.forget(name);
      return json(c, { forgotten: name });
    },
  });
}

const estimatedBytes = v.optional(v.pipe(v.number(), v.description("The estimated disk space of the copied data. Missing if unknown.")));

const preview = v.object({
  nodes: v.array(
    v.object({
      name: v.string(),
      receives: v.pipe(v.array(v.number()), v.description("The partitions that would be copied to this node.")),
      givesUp: v.array(v.number()),
      values: v.number(),
      bytes: estimatedBytes,
      freeBytes: v.optional(v.pipe(v.number(), v.description("The disk space that is left for values."))),
      fits: v.optional(v.boolean()),
    }),
  ),
  bytes: estimatedBytes,
  afterwards: v.object({
    copies: v.number(),
    nodeFailures: v.pipe(v.number(), v.description("How many more nodes could fail, with all keys still available.")),
    zoneFailure: v.optional(v.pipe(v.boolean(), v.description("With zones: whether any one of them could fail."))),
    etcd: v.optional(v.object({ voters: v.number(), failures: v.pipe(v.number(), v.description("How many more voters could fail.")) })),
  }),
  refusals: v.pipe(v.array(v.string()), v.description("Why the change would be refused.")),
  warnings: v.pipe(v.array(v.string()), v.description("The harm that it would do.")),
});

export function createPreview(deps: OperationDeps): Operation {
  return createOperation({
    summary: "Previews a change of the cluster",
    description: "What would be copied, whether it fits on the disks, and what the cluster could then survive. Give one of the parameters.",
    query: {
      leave: v.optional(v.pipe(v.string(), v.description("The member that would leave. Empty for the responding node."))),
      forget: v.optional(memberName),
      copies: v.optional(
        v.pipe(v.string(), v.regex(/^\d{1,9}$/, "must be a whole number"), v.description("Copies of each key: 1 to 255.")),
      ),
    },
    headers: {},
    responses: { 200: { description: "Nothing has changed.", content: { "application/json": preview } } },
    errorStatuses: [400, 503],
    example: "curl 'localhost:8001/v1/preview?leave='",
    async handle(c, { query: { leave, forget, copies } }) {
      if ([leave, forget, copies].filter((given) => given !== undefined).length !== 1)
        throw new HttpError(400, "give exactly one of the parameters leave, forget and copies");
      if (copies !== undefined) return json(c, await deps.preview({ kind: "copies", copies: Number(copies) }));
      if (forget !== undefined) return json(c, await deps.preview({ kind: "forget", name: forget }));
      return json(c, await deps.preview({ kind: "leave", name: leave === "" ? undefined : leave }));
    },
  });
}
