/**
 * The route table: one row for each method and path, with who may call it and its handler. app.ts registers the rows on the Hono app.
 *
 * Access control, priority under load, pipelining order, 404 and 405, the labels in GET /metrics and GET /openapi.json all follow from this
 * table. To add a route, add a row. The handlers of /ping, /store, /store/key, /store/hash and /replicate are in store/store.ts.
 */
import type { Handler } from "./io/context.ts";
import type { createOperatorRoutes } from "./operator.ts";
import type { createRingPeerRoutes } from "./peer/ring.ts";
import type { createKeyRoutes } from "./store/key.ts";
import type { createStoreRoutes } from "./store/store.ts";
import type { OperationName } from "./v1/operations.ts";

/**
 * Readers and writers are clients whose token has that right. On a node without tokens, clients on its own machine are both. Peers sign
 * with the cluster key. See access.ts.
 */
export type Who = "anybody" | "reader" | "writer" | "peer" | "peer or reader" | "peer or writer";

/** The handlers that the rows refer to. app.ts creates them for each node. */
export interface Handlers {
  readonly store: ReturnType<typeof createStoreRoutes>;
  readonly key: ReturnType<typeof createKeyRoutes>;
  readonly join: Handler;
  readonly peer: { readonly message: Handler; readonly stream: Handler };
  readonly ring: ReturnType<typeof createRingPeerRoutes>;
  readonly operator: ReturnType<typeof createOperatorRoutes>;
  readonly primary: Handler;
  readonly clientCode: Handler;
  readonly clientTypes: Handler;
  readonly page: Handler;
}

interface Common {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** `{key}` matches one or more segments, because a key may contain slashes. */
  readonly path: string;
  readonly who: Who;
  /** Bypasses the request queue and the connection limit. */
  readonly urgent?: true;
  /** Waits for the node's first round of pings, because earlier responses could be stale. */
  readonly waits?: true;
  /** The response stands for all keys, so it gets the header `Concord-Partial` if this node may lack some. */
  readonly coversAll?: true;
  /** The response gets the header `Concord-Run` if it comes from this node's own copy. */
  readonly namesRun?: true;
  /** The status is the result, so 503 is not counted as a rejection. */
  readonly statusIsResult?: true;
  /** Reads before it writes, so earlier pipelined writes must be durable first. */
  readonly readsBeforeWriting?: true;
  /** Returns no stored data, so a metrics token is enough. */
  readonly exposesNoData?: true;
  /** The response is endless or very large. It has its own metrics label, so that it does not distort other latencies. */
  readonly endless?: true;
  /** It carries other requests, which may write. Each is authorized and counted by itself (io/part-hooks.ts). */
  readonly hasParts?: true;
}

/** A route with a plain handler. Its errors are `{"error":…}` or `{"message":…}`. */
export interface BaseRoute extends Common {
  readonly handle: (handlers: Handlers) => Handler;
  readonly errorField?: "message";
  /** Its query parameters. A write with any other is refused. */
  readonly takes?: readonly string[];
}

/** A route with a handler and schemas from v1/operations.ts. Its errors are RFC 9457 problem documents. */
interface DescribedRoute extends Common {
  readonly operation: OperationName;
}

export type Route = BaseRoute | DescribedRoute;

// prettier-ignore
export const ROUTES: readonly Route[] = [
  // For other nodes, including those that only speak the base protocol.
  { method: "GET",    path: "/ping",         who: "anybody",        urgent: true, handle: ({ store }) => store.ping },
  { method: "POST",   path: "/peer",         who: "peer",           urgent: true, handle: ({ peer }) => peer.message },
  { method: "GET",    path: "/peer/stream",  who: "peer",           urgent: true, handle: ({ peer }) => peer.stream },
  { method: "POST",   path: "/replicate",    who: "peer or writer", readsBeforeWriting: true, handle: ({ store }) => store.replicate },
  { method: "GET",    path: "/peer/ring/copies", who: "peer", urgent: true, handle: ({ ring }) => ring.copies },
  { method: "POST",   path: "/peer/ring/backup", who: "peer", takes: ["session", "partition", "part"], handle: ({ ring }) => ring.backup },
  { method: "POST",   path: "/peer/ring/forward", who: "peer", urgent: true, endless: true, handle: ({ ring }) => ring.forward },
  { method: "POST",   path: "/peer/ring/space",  who: "peer", handle: ({ ring }) => ring.space },
  { method: "POST",   path: "/peer/ring/lost",   who: "peer", takes: ["partitions"], handle: ({ ring }) => ring.lost },

  // For operators.
  { method: "GET",    path: "/livez",        who: "anybody", urgent: true, handle: ({ operator }) => operator.alive },
  { method: "GET",    path: "/readyz",       who: "anybody", urgent: true, statusIsResult: true, handle: ({ operator }) => operator.ready },
  { method: "GET",    path: "/primary",      who: "anybody", urgent: true, statusIsResult: true, handle: ({ primary }) => primary },
  { method: "GET",    path: "/health",       who: "anybody", urgent: true, handle: ({ operator }) => operator.health },
  { method: "GET",    path: "/metrics",      who: "reader",  urgent: true, exposesNoData: true, handle: ({ operator }) => operator.metrics },
  { method: "GET",    path: "/status",       who: "peer or reader", urgent: true, exposesNoData: true, takes: ["history"], handle: ({ operator }) => operator.status },
  { method: "POST",   path: "/scrub",        who: "writer",  handle: ({ operator }) => operator.scrub },
  { method: "POST",   path: "/repair",       who: "writer",  takes: ["peer", "dryRun", "acceptRemovals"], handle: ({ operator }) => operator.repair },
  { method: "POST",   path: "/backup",       who: "writer",  waits: true, endless: true, handle: ({ operator }) => operator.backup },
  { method: "POST",   path: "/compact",      who: "writer",  handle: ({ operator }) => operator.compact },

  // The base protocol, for clients.
  { method: "GET",    path: "/store",        who: "reader", waits: true, coversAll: true, handle: ({ store }) => store.readAll },
  { method: "POST",   path: "/store",        who: "writer", waits: true, takes: ["w", "ttl", "token"], handle: ({ store }) => store.write },
  { method: "GET",    path: "/store/key",    who: "reader", waits: true, takes: ["key", "r", "token"], handle: ({ store }) => store.readKey },
  { method: "DELETE", path: "/store/key",    who: "writer", waits: true, takes: ["key", "w", "token"], handle: ({ store }) => store.removeKey },
  { method: "GET",    path: "/store/hash",   who: "reader", coversAll: true, handle: ({ store }) => store.hash },

  // For programs written for a consensus-based store.
  { method: "POST",   path: "/key",          who: "writer", waits: true, errorField: "message", takes: ["w", "ttl"], handle: ({ key }) => key.create },
  { method: "GET",    path: "/key",          who: "reader", waits: true, errorField: "message", takes: ["r", "token"], handle: ({ key }) => key.read },
  { method: "DELETE", path: "/key",          who: "writer", waits: true, errorField: "message", takes: ["w", "token"], handle: ({ key }) => key.remove },
  { method: "GET",    path: "/key/{key}",    who: "reader", waits: true, errorField: "message", takes: ["r", "token"], handle: ({ key }) => key.read },
  { method: "DELETE", path: "/key/{key}",    who: "writer", waits: true, errorField: "message", takes: ["w", "token"], handle: ({ key }) => key.remove },
  { method: "POST",   path: "/join",         who: "writer", errorField: "message", handle: ({ join }) => join },

  // The /v1 API, in the order of the OpenAPI document.
  { method: "GET",    path: "/v1/kv/{key}",           who: "reader", waits: true, operation: "read" },
  { method: "PUT",    path: "/v1/kv/{key}",           who: "writer", waits: true, operation: "write" },
  { method: "DELETE", path: "/v1/kv/{key}",           who: "writer", waits: true, operation: "remove" },
  { method: "POST",   path: "/v1/kv/{key}/touch",     who: "writer", waits: true, operation: "touch" },
  { method: "GET",    path: "/v1/kv",                 who: "reader", waits: true, coversAll: true, namesRun: true, operation: "list" },
  { method: "GET",    path: "/v1/count",              who: "reader", waits: true, coversAll: true, operation: "count" },
  { method: "DELETE", path: "/v1/kv",                 who: "writer", waits: true, readsBeforeWriting: true, operation: "removeMany" },
  { method: "POST",   path: "/v1/read",               who: "reader", waits: true, operation: "readMany" },
  { method: "POST",   path: "/v1/batch",              who: "writer", waits: true, operation: "batch" },
  { method: "POST",   path: "/v1/each",               who: "reader", waits: true, hasParts: true, operation: "each" },
  { method: "GET",    path: "/v1/export",             who: "reader", waits: true, coversAll: true, operation: "export" },
  { method: "POST",   path: "/v1/import",             who: "writer", waits: true, readsBeforeWriting: true, operation: "import" },
  { method: "POST",   path: "/v1/kv/{key}/increment", who: "writer", waits: true, operation: "increment" },
  { method: "POST",   path: "/v1/collections/{key}",  who: "writer", waits: true, readsBeforeWriting: true, operation: "changeMembers" },
  { method: "GET",    path: "/v1/collections/{key}",  who: "reader", waits: true, operation: "readMembers" },
  { method: "GET",    path: "/v1/conflicts",          who: "reader", waits: true, operation: "conflicts" },
  { method: "GET",    path: "/v1/why/{key}",          who: "reader", waits: true, operation: "why" },
  { method: "PUT",    path: "/v1/locks/{key}",        who: "writer", waits: true, operation: "lock" },
  { method: "DELETE", path: "/v1/locks/{key}",        who: "writer", waits: true, operation: "unlock" },
  { method: "GET",    path: "/v1/watch",              who: "reader", waits: true, endless: true, namesRun: true, operation: "watch" },
  { method: "POST",   path: "/v1/changes",            who: "reader", waits: true, endless: true, coversAll: true, operation: "changes" },
  { method: "GET",    path: "/v1/events",             who: "reader", endless: true, operation: "events" },
  { method: "GET",    path: "/v1/cluster",            who: "reader", urgent: true, exposesNoData: true, operation: "cluster" },
  { method: "GET",    path: "/v1/members",            who: "reader", urgent: true, exposesNoData: true, operation: "members" },
  { method: "GET",    path: "/v1/may-stop",           who: "reader", statusIsResult: true, exposesNoData: true, operation: "mayStop" },
  { method: "GET",    path: "/v1/synced",             who: "reader", endless: true, operation: "synced" },
  { method: "POST",   path: "/v1/members/leave",      who: "peer or writer", operation: "leave" },
  { method: "POST",   path: "/v1/members/forget",     who: "writer", operation: "forget" },
  { method: "GET",    path: "/v1/preview",            who: "reader", operation: "preview" },
  { method: "POST",   path: "/v1/primary",            who: "writer", operation: "handOver" },
  { method: "GET",    path: "/v1/ring",               who: "reader", urgent: true, exposesNoData: true, operation: "ring" },
  { method: "GET",    path: "/v1/ring/routes",        who: "reader", urgent: true, exposesNoData: true, operation: "ringRoutes" },
  { method: "POST",   path: "/v1/ring/copies",        who: "writer", operation: "ringCopies" },
  { method: "POST",   path: "/v1/ring/lost",          who: "writer", operation: "ringLost" },
  { method: "GET",    path: "/openapi.json",          who: "anybody", operation: "document" },
  { method: "GET",    path: "/docs",                  who: "anybody", operation: "docs" },

  // Files that browsers load before they have a token: the page and the client library.
  { method: "GET",    path: "/",             who: "anybody", urgent: true, handle: ({ page }) => page },
  { method: "GET",    path: "/client.js",    who: "anybody", handle: ({ clientCode }) => clientCode },
  { method: "GET",    path: "/client.d.ts",  who: "anybody", handle: ({ clientTypes }) => clientTypes },
];

/** The result of looking up a request in the table. */
export interface RouteMatch {
  /** Undefined when no row has this method and path. */
  readonly route?: Route;
  /** The rows for this path, with any method. Empty for an unknown path. */
  readonly routesOfPath: readonly Route[];
}

/** A request without a row needs write access, unless its method can only read. */
export function requiredAccess({ route, routesOfPath }: RouteMatch, method: string | undefined): Who {
  if (route !== undefined) return route.who;
  const forPeers = routesOfPath.find(({ who }) => who === "peer" || who === "peer or writer");
  return forPeers?.who ?? (isRead(method) ? "reader" : "writer");
}

/** Such a request need not wait until earlier pipelined writes are durable. */
export function onlyWrites({ route }: RouteMatch, method: string | undefined): boolean {
  return !isRead(method) && route?.who !== "reader" && route?.readsBeforeWriting !== true;
}

/** A client's request that changes keys, and has a short response. */
export function writesKeys({ who, waits, endless, hasParts }: Route): boolean {
  return waits === true && endless !== true && (who === "writer" || hasParts === true);
}

function isRead(method: string | undefined): boolean {
  return method === "GET" || method === "HEAD";
}

export function isV1(path: string): boolean {
  return path === "/v1" || path.startsWith("/v1/");
}
