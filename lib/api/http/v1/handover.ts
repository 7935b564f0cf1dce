/** POST /v1/primary hands the role of the primary to another node. */
import * as v from "valibot";
import { ConcordError } from "../../../core/errors.ts";
import { json } from "../io/response.ts";
import { NO_PRIMARY } from "../operator.ts";
import { createOperation, type Operation, type OperationDeps } from "./operation.ts";

const successor = v.object({ name: v.string(), address: v.string(), term: v.number() });

export function createHandOver({ primary }: OperationDeps): Operation {
  return createOperation({
    summary: "Hands the role of the primary to another node",
    description: "Only for a cluster that was started with --primary. Requests wait until the successor has caught up, and none fails.",
    query: {
      to: v.optional(
        v.pipe(v.string(), v.minLength(1), v.description("The successor's name, address or id. By default the best follower.")),
      ),
    },
    headers: {},
    responses: { 200: { description: "The successor serves.", content: { "application/json": successor } } },
    errorStatuses: [400, 503, 504],
    example: "curl -X POST 'localhost:8001/v1/primary?to=node2'",
    async handle(c, { query: { to } }) {
      if (primary === undefined) throw new ConcordError("invalid", NO_PRIMARY);
      const { name, address, term } = await primary.handOver(to);
      return json(c, { name, address, term });
    },
  });
}
