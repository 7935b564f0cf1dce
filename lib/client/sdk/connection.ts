/** Assembles all client methods for one database into the object that `connect` returns. */
import { createCalls } from "./calls.ts";
import { createConflictCalls, showingFirstValue } from "./conflicts.ts";
import { ClientError } from "./error.ts";
import type { NodeRequest } from "./exchange.ts";
import { countKeys } from "./list.ts";
import { createLock } from "./lock.ts";
import { createMemberCalls } from "./members.ts";
import { createMirror } from "./mirror.ts";
import { statusOf, type Nodes } from "./nodes.ts";
import { createPartCalls } from "./parts.ts";
import { createSessionMemory } from "./session.ts";
import type { Connection } from "./types.ts";
import { createWatch } from "./watch.ts";

export function createConnection(cluster: Nodes, database = 0): Connection {
  const nodes = inDatabase(cluster, database);
  const single = showingFirstValue(nodes);
  const calls = createCalls(single, undefined);
  return {
    ...calls,
    ...createPartCalls(single),
    ...createConflictCalls(nodes, calls),
    ...createMemberCalls(nodes),
    database: (other) => createConnection(cluster, other) as never,
    count: (options) => countKeys(nodes, options),
    watch: createWatch(nodes),
    mirror: createMirror(nodes, calls),
    lock: createLock(nodes),
    status: ({ signal } = {}) => statusOf(nodes, signal),
    session(state) {
      const memory = createSessionMemory(state);
      return { ...createCalls(single, memory), ...createPartCalls(single, memory), save: () => memory.save() };
    },
  };
}

const DATABASES = 16;

const ON_KEYS = /^\/v1\/(?:kv|read|batch|count|collections|conflicts|why|watch|locks)\b/;

/** Adds `db` to every request about keys. Database 0 adds nothing, so that older nodes understand it. Throws `invalid`. */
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
