/** Checks the types in a forwarded request, so that a faulty sender gets a 400 and cannot stop the node. `Kv` checks the contents. */
import * as v from "valibot";
import { ConcordError } from "../../core/errors.ts";
import { flag, number, operationSchema, text } from "../embedding/operation-schema.ts";
import type { Request } from "./calls.ts";

const whole = v.pipe(v.number(), v.integer(), v.minValue(0));

const operation = operationSchema(v.instance(Uint8Array));

const scope = v.object({ partitions: v.array(whole), total: whole });

const range = v.object({
  ...{ prefix: text, after: text, start: text, end: text, limit: v.number(), bytesMax: number, reverse: flag, includesHidden: flag },
  separator: v.optional(v.union([v.string(), v.array(v.string())])),
});

const positions = v.array(v.object({ head: v.string(), base: v.string() }));
const feedRequest = v.object({ prefix: v.string(), since: v.optional(positions), limit: v.number(), bytesMax: v.number() });

const keyCalls = [
  v.object({
    method: v.literal("read"),
    keys: v.array(v.string()),
    options: v.object({ copies: number, token: text, withSiblings: flag, omitsMembers: flag, bytesMax: number }),
  }),
  v.object({ method: v.literal("write"), operations: v.array(operation), options: v.object({ copies: number, local: flag }) }),
  v.object({
    method: v.literal("commands"),
    request: v.instance(Uint8Array),
    isWrite: v.boolean(),
    mayBlock: v.boolean(),
    hasScript: v.boolean(),
  }),
  v.object({ method: v.literal("hand-over"), to: text }),
  v.object({ method: v.picklist(["why", "holders"]), key: v.string() }),
  v.object({ method: v.picklist(["list", "conflicts"]), scope, options: range }),
  v.object({ method: v.literal("changes"), scope, request: feedRequest }),
  v.object({ method: v.literal("count"), scope, options: v.object({ prefix: text, start: text, rank: v.optional(whole) }) }),
] as const;

const watch = v.object({ method: v.literal("watch"), scope, prefix: v.string() });

const call = v.variant("method", [
  ...keyCalls,
  v.object({ method: v.picklist(["open", "address"]) }),
  v.object({ method: v.literal("begin"), session: v.string(), task: whole, call: v.variant("method", [...keyCalls, watch]) }),
  v.object({ method: v.literal("cancel"), session: v.string(), task: whole }),
  v.object({ method: v.literal("poll"), session: v.string() }),
]);

const request = v.object({ to: v.string(), calls: v.array(call) });

/** Throws `malformed`. */
export function checkRequest(message: unknown): Request {
  const [issue] = v.safeParse(request, message, { abortEarly: true }).issues ?? [];
  if (issue === undefined) return message as Request;
  throw new ConcordError("malformed", `a forwarded request has a wrong ${v.getDotPath(issue) ?? "shape"}: expected ${issue.expected}`);
}
