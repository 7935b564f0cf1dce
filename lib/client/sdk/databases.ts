/** Selects one of the databases 0 to 15, by adding `db` to every request about keys. */
import { ClientError } from "./error.ts";
import type { NodeRequest } from "./exchange.ts";
import type { Nodes } from "./nodes.ts";

const DATABASES = 16;

const ON_KEYS = /^\/v1\/(?:kv|read|batch|count|collections|conflicts|why|watch|locks)\b/;

/** Throws `invalid`. Database 0 adds nothing, so it also works with a node that does not know the parameter. */
export function inDatabase(nodes: Nodes, database: number): Nodes {
  if (!(Number.isInteger(database) && database >= 0 && database < DATABASES))
    throw new ClientError("invalid", `the database must be a whole number from 0 to ${DATABASES - 1}, got ${database}`);
  if (database === 0) return nodes;
  const select = (request: NodeRequest): NodeRequest => {
    const { path } = request;
    if (!ON_KEYS.test(path) || /[?&]db=/.test(path)) return request;
    return { ...request, path: `${path}${path.includes("?") ? "&" : "?"}db=${database}` };
  };
  return {
    ...nodes,
    request: (attempt) => nodes.request({ ...attempt, request: select(attempt.request), before: attempt.before && select(attempt.before) }),
    open: (request, idleTimeoutMs) => nodes.open(select(request), idleTimeoutMs),
    at: (address, timeoutMsMax) => inDatabase(nodes.at(address, timeoutMsMax), database),
  };
}
