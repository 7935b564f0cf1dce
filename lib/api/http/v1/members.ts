/** GET /v1/members, and what changes the list: a member leaves in order, or is forgotten because it will not come back. */
import * as v from "valibot";
import { json } from "../exchange/answer.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";

const member = v.object({
  id: v.pipe(v.string(), v.description("It stays the same for as long as the node keeps its data folder.")),
  name: v.string(),
  addresses: v.pipe(v.array(v.string()), v.description("Where the node that was asked reaches it. The first one is in use.")),
  state: v.pipe(v.picklist(["up", "slow", "down", "unknown"]), v.description("As the node that was asked sees it.")),
  asked: v.optional(v.pipe(v.literal(true), v.description("It is the node that was asked."))),
  sinceMs: v.optional(v.pipe(v.number(), v.description("Since when it is up or down."))),
  inSync: v.optional(v.pipe(v.boolean(), v.description("Whether it holds the same as the node that was asked."))),
  lagMs: v.optional(v.pipe(v.number(), v.description("For how long it has not."))),
  joined: v.pipe(v.boolean(), v.description("It was told to join, so it stays a member until it leaves or is forgotten.")),
  why: v.optional(v.pipe(v.string(), v.description("Why it is down."))),
});

const cluster = v.object({
  name: v.optional(v.pipe(v.string(), v.description("As given to the node with --cluster."))),
  id: v.optional(v.pipe(v.string(), v.description("Drawn when the first nodes had met."))),
});

const named = v.pipe(v.string(), v.minLength(1), v.description("The member's name, an address of it, or its id."));

export function createMemberList({ members }: OperationDeps): Operation {
  return createOperation({
    summary: "The members of the cluster",
    query: {},
    headers: {},
    answers: { 200: { description: "The members.", content: { "application/json": v.object({ cluster, members: v.array(member) }) } } },
    problems: [],
    example: "curl localhost:8001/v1/members",
    handle: () => json(JSON.stringify(members.list())),
  });
}

export function createLeave({ members }: OperationDeps): Operation {
  return createOperation({
    summary: "A member leaves the cluster",
    description:
      "It refuses writes, waits until a member that stays confirms that it has stored all the data, says goodbye, and stops. Started again, it is a member again.",
    query: { name: v.optional(named) },
    headers: {},
    answers: {
      200: { description: "It has left.", content: { "application/json": v.object({ left: v.literal(true) }) } },
      202: {
        description: "Others still take over what it holds. Ask again.",
        content: { "application/json": v.object({ left: v.literal(false) }) },
      },
    },
    problems: [400, 502, 503],
    example: "curl -X POST 'localhost:8001/v1/members/leave?name=node3'",
    async handle({ query: { name } }) {
      const left = await members.leave(name);
      return json(JSON.stringify({ left }), left ? 200 : 202);
    },
  });
}

export function createForget({ members }: OperationDeps): Operation {
  return createOperation({
    summary: "Forgets a member that will not come back",
    description: "No node pings it, counts it or waits for it any more. If it does come back, it is a member again.",
    query: { name: named },
    headers: {},
    answers: { 200: { description: "It is forgotten.", content: { "application/json": v.object({ forgotten: v.string() }) } } },
    problems: [400],
    example: "curl -X POST 'localhost:8001/v1/members/forget?name=node3'",
    handle({ query: { name } }) {
      members.forget(name);
      return json(JSON.stringify({ forgotten: name }));
    },
  });
}
