/** Assembles all client methods for one database into the object that `connect` returns. */
import { createCalls } from "./calls.ts";
import { createConflictCalls, showingFirstValue } from "./conflicts.ts";
import { ClientError } from "./error.ts";
import type { NodeRequest } from "./exchange.ts";
import { countKeys } from "./list.ts";
import { createLock } from "./lock.ts";
import { createMemberCalls } from "./members.ts";
import { createMirror } from "./live/mirror.ts";
import { statusOf, type Nodes } from "./nodes.ts";
import { createPartCalls } from "./parts.ts";
import { createSessionMemory } from "./session.ts";
import { createSharingWatch, type WatchCall } from "./live/shared-watch.ts";
import type { Connection } from "./types.ts";

/** `watches`: by database, shared by all views of one client. */
export function createConnection(cluster: Nodes, database = 0, watches = new Map<number, WatchCall>()): Connection {
  const nodes = askingForTypes(inDatabase(cluster, database));
  const single = showingFirstValue(nodes);
  const calls = createCalls(single, undefined);
  const watch = watches.get(database) ?? createSharingWatch(nodes);
  watches.set(database, watch);
  return {
    ...calls,
    ...createPartCalls(single),
    ...createConflictCalls(nodes, calls),
    ...createMemberCalls(nodes),
    database: (other) => createConnection(cluster, other, watches) as never,
    count: (options) => countKeys(nodes, options),
    watch,
    mirror: createMirror(nodes, { ...calls, watch }),
    lock: createLock(nodes),
    status: ({ signal } = {}) => statusOf(nodes, signal),
    session(state) {
      const memory = createSessionMemory(state);
      return { ...createCalls(single, memory), ...createPartCalls(single, memory), watch, save: () => memory.save() };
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
    return withParameter(request, `db=${database}`);
  };
  return {
    ...nodes,
    request: (attempt) => nodes.request({ ...attempt, request: select(attempt.request), before: attempt.before && select(attempt.before) }),
    open: (request, idleTimeoutMs) => nodes.open(select(request), idleTimeoutMs),
    at: (address, timeoutMsMax) => inDatabase(nodes.at(address, timeoutMsMax), database),
  };
}

/** The reads that can name types in their JSON. A read of one value has the type in a header. */
const WITH_TYPES = /^\/v1\/(?:(?:kv|read|conflicts|watch)(?:\?|$)|kv\/[^?]*\?siblings=)/;

/** Adds `types` to these reads. An older node refuses the parameter, and is asked again without it. */
export function askingForTypes(nodes: Nodes): Nodes {
  const ask = <T>(request: NodeRequest, send: (request: NodeRequest) => Promise<T>): Promise<T> => {
    if (request.method === "DELETE" || !WITH_TYPES.test(request.path)) return send(request);
    return send(withParameter(request, "types")).catch((error: unknown) => {
      if (error instanceof ClientError && error.field === "types") return send(request);
      throw error;
    });
  };
  return {
    ...nodes,
    request: (attempt) => ask(attempt.request, (request) => nodes.request({ ...attempt, request })),
    open: (first, idleTimeoutMs) => ask(first, (request) => nodes.open(request, idleTimeoutMs)),
    at: (address, timeoutMsMax) => askingForTypes(nodes.at(address, timeoutMsMax)),
  };
}

function withParameter(request: NodeRequest, parameter: string): NodeRequest {
  const { path } = request;
  return { ...request, path: `${path}${path.includes("?") ? "&" : "?"}${parameter}` };
}
