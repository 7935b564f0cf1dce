/**
 * The node's Hono app. The same app serves HTTP/1.1 and HTTP/2 on the node's own ports (lib/net/listener/server.ts) and inside another
 * program (mounted.ts). Its routes come from the table in routes.ts.
 */
import type { Context, Handler as HonoHandler, Hono, MiddlewareHandler } from "hono";
import { KEY_BYTES_MAX } from "../../core/data/codec.ts";
import type { Keyspace } from "../../core/routing/keyspace.ts";
import type { Policies } from "../../core/policy/names.ts";
import type { Log } from "../../core/ports.ts";
import { isRejection, type Meter } from "../../net/listener/meter.ts";
import type { Access } from "./access.ts";
import { admit } from "./admission.ts";
import { cors, guardBrowsers, type BrowsersOptions } from "./browsers.ts";
import { createClientFileRoutes } from "./client-file.ts";
import { errorResponse, HttpError, httpErrorOf, type HttpResponse } from "./exchange/http-response.ts";
import { createBodies } from "./exchange/body.ts";
import { callOf, createHono, InvalidUrlError, type Call, type Handler, type HttpEnv } from "./exchange/call.ts";
import { ApiError, problemResponse, apiErrorOf } from "./exchange/api-error.ts";
import { respond, UnreadBudget } from "./exchange/response.ts";
import { createOperatorRoutes, type Health, type Maintenance } from "./operator.ts";
import { createPageRoute } from "./page-route.ts";
import { createPeerRoute, type PeerInbox } from "./peer/peer.ts";
import { createRingPeerRoutes, withRingHeaders, type RingAdmin, type RingForwarding } from "./peer/ring.ts";
import { createRouteMeters } from "./route-meters.ts";
import { isV1, ROUTES, type Handlers, type Route, type RouteMatch } from "./routes.ts";
import { createJoinRoute } from "./store/join.ts";
import { createKeyRoutes } from "./store/key.ts";
import { createStoreRoutes, type MergePairs } from "./store/store.ts";
import type { NodeEvents } from "./v1/node-events.ts";
import type { MemberAdmin } from "./v1/operation.ts";
import type { OperationName, Operations } from "./v1/operations.ts";

export interface AppDeps {
  readonly meter: Meter;
  readonly health: Health;
  readonly maintenance: Maintenance;
  /** Size limit for values written through this node. */
  readonly valueBytesMax: number;
  readonly keyspace: Keyspace;
  readonly policies: Policies;
  readonly inbox: PeerInbox;
  readonly takePairs: MergePairs;
  readonly events: NodeEvents;
  readonly cluster: (withHistory: boolean) => Promise<object>;
  readonly members: MemberAdmin;
  /** Undefined unless the node is partitioned. */
  readonly ring?: RingAdmin | undefined;
  readonly forwarding?: RingForwarding | undefined;
  /** Called for each rejected request about keys. */
  readonly onRejected: (request: RejectedRequest) => void;
  readonly log: Log;
  readonly gate: Gate;
  readonly browsers: BrowsersOptions;
  /** Undefined allows every request. */
  readonly access: Access | undefined;
  /** Extra fields for GET /status. */
  readonly about: (withHistory?: boolean) => Readonly<Record<string, unknown>>;
  /** Aborted when the node begins to stop. */
  readonly stopping: AbortSignal;
}

/** Client requests wait here until the node's first round of pings has finished. */
export interface Gate {
  readonly isOpen: boolean;
  readonly opened: Promise<void>;
}

export function createApp(deps: AppDeps): Hono<HttpEnv> {
  const { access, browsers } = deps;
  const endpoint = createEndpoints(deps);
  const app = createHono();
  app.use(guardBrowsers(browsers));
  if (browsers.allowed.length > 0) app.use(cors(browsers.allowed));
  registerRoutes(app, (match) => [admit(match), ...(access === undefined ? [] : [access.authorize(match)]), endpoint(match)]);
  app.onError((error, c) => respond(c, internalError(error, deps.log, { routesOfPath: [] }, c.req.path)));
  return app;
}

/** Registers a chain of handlers for each row of the table, then for wrong methods on known paths, then for unknown paths. */
export function registerRoutes(
  app: Hono<HttpEnv>,
  chainFor: (match: RouteMatch) => (MiddlewareHandler<HttpEnv> | HonoHandler<HttpEnv>)[],
): void {
  const register = (method: string, path: string, match: RouteMatch): void => {
    // A key may contain slashes. An empty key is routed too, so that the handler can explain the error.
    const patterns = path.includes("{key}") ? [path.replace("{key}", ":key{.+}"), path.replace("{key}", "")] : [path];
    for (const handler of chainFor(match)) app.on(method, patterns, handler);
  };
  // /v1/kv/a/touch is also the path of the key "a/touch".
  const routesOf = (path: string) => ROUTES.filter((row) => row.path === path || (row.path.endsWith("{key}") && path.startsWith(row.path)));
  for (const route of ROUTES) register(route.method, route.path, { route, routesOfPath: routesOf(route.path) });
  const longestFirst = [...new Set(ROUTES.map(({ path }) => path))].sort((a, b) => b.length - a.length);
  for (const path of longestFirst) register("ALL", path, { routesOfPath: routesOf(path) });
  register("ALL", "*", { routesOfPath: [] });
}

/** The last step of each chain: runs the route's handler and turns its result or its error into a `Response`. */
function createEndpoints(deps: AppDeps): (match: RouteMatch) => HonoHandler<HttpEnv> {
  const { log, gate } = deps;
  const handlers = bindRoutes(deps);
  const meterOf = createRouteMeters(deps.meter);
  const unread = new UnreadBudget();
  return (match) => {
    const { route } = match;
    const handle = route === undefined ? ({ context }: Call) => rejectUnrouted(match, context) : handlers.get(route)!;
    return async (c) => {
      c.env.outgoing.route = meterOf(route, c.req.method, c.req.path);
      let call: Call | undefined;
      try {
        call = callOf(c);
        if (route?.waits === true && !gate.isOpen) await gate.opened;
        const result = await handle(call);
        unread.add(result.body, call.outgoing);
        return respond(c, result);
      } catch (error) {
        const result = formatError(error, match, c.req.path) ?? internalError(error, log, match, c.req.path);
        if (route?.waits === true && isRejection(result.status)) deps.onRejected(rejectedRequest(result.status, error, route, call));
        return respond(c, result);
      }
    };
  };
}

/** The handler of each row. The /v1 handlers and their schema library are loaded by the first request that needs them. */
function bindRoutes(deps: AppDeps): ReadonlyMap<Route, Handler> {
  const {
    keyspace,
    policies,
    inbox,
    takePairs,
    log,
    health,
    maintenance,
    about,
    valueBytesMax,
    stopping,
    access,
    events,
    cluster,
    members,
  } = deps;
  const { ring, forwarding } = deps;
  const bodies = createBodies(valueBytesMax);
  const { kv } = keyspace;
  const handlers: Handlers = {
    store: createStoreRoutes(keyspace, () => deps.ring?.hash() ?? kv.hash(), takePairs, bodies),
    key: createKeyRoutes(keyspace, bodies),
    join: createJoinRoute(members, bodies),
    peer: createPeerRoute(inbox, bodies),
    ring: createRingPeerRoutes(deps.ring, deps.forwarding, bodies),
    operator: createOperatorRoutes(kv, health, maintenance, about),
    clientFile: createClientFileRoutes(log),
    page: createPageRoute(log),
  };
  let operations: Operations | undefined;
  let loading: Promise<Operations> | undefined;
  const load = async (): Promise<Operations> => {
    const { createOperations } = await import("./v1/operations.ts");
    const document = { routes: ROUTES, version: String(about()["version"]), needsToken: access?.needsToken === true };
    return (operations = createOperations({ keyspace, policies, bodies, stopping, events, cluster, members, ring, forwarding }, document));
  };
  const loadOnce = (): Promise<Operations> =>
    (loading ??= load().catch((error: unknown) => {
      // The next request tries again.
      loading = undefined;
      throw error;
    }));
  const operation =
    (name: OperationName): Handler =>
    (call) => {
      // Start recording now: a node that has just started emits many events while the module loads.
      if (name === "events") events.expect();
      return operations === undefined ? loadOnce().then((loaded) => loaded[name].handle(call)) : operations[name].handle(call);
    };
  const handlerOf = (route: Route): Handler => {
    const handle = "operation" in route ? operation(route.operation) : route.handle(handlers);
    return forwarding === undefined ? handle : withRingHeaders(forwarding, route.path, handle);
  };
  return new Map(ROUTES.map((route) => [route, handlerOf(route)]));
}

function rejectUnrouted({ routesOfPath }: RouteMatch, { req: { method, path } }: Context<HttpEnv>): never {
  if (routesOfPath.length === 0) throw new HttpError(404, `there is nothing at ${JSON.stringify(path)}`);
  const allow = routesOfPath.flatMap((one) => (one.method === "GET" ? ["GET", "HEAD"] : [one.method])).join(", ");
  throw new HttpError(405, `${method} is not allowed for ${path}; use ${allow}`, { allow });
}

/** A rejected request about keys, as shown to the operator. */
export interface RejectedRequest {
  readonly status: number;
  /** Method and path, as in the route table. */
  readonly route: string;
  readonly key: string | undefined;
  readonly why: string;
}

const WHY_CHARS_MAX = 300;

function rejectedRequest(status: number, error: unknown, route: Route, call: Call | undefined): RejectedRequest {
  const key = call?.key === "" ? call.query.get("key") : call?.key;
  return {
    status,
    route: `${route.method} ${route.path}`,
    key: key?.slice(0, KEY_BYTES_MAX),
    why: (error as Error).message.slice(0, WHY_CHARS_MAX),
  };
}

/** The error in the format of the route's protocol. Undefined for an error that the client should not see. */
function formatError(error: unknown, { route, routesOfPath: [first] }: RouteMatch, path: string): HttpResponse | undefined {
  if (isV1(path) || (first !== undefined && "operation" in first)) {
    const apiError = apiErrorOf(error);
    if (apiError === undefined) return undefined;
    return problemResponse(error instanceof InvalidUrlError ? new ApiError(apiError.kind, apiError.message, { field: "URL" }) : apiError);
  }
  const known = httpErrorOf(error);
  const field = route !== undefined && "errorField" in route ? route.errorField : undefined;
  return known && errorResponse(known.status, known.message, known.headers, field);
}

function internalError(error: unknown, log: Log, match: RouteMatch, path: string): HttpResponse {
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
  log.write("error", `unexpected error in a request: ${text}`);
  return formatError(new HttpError(500, "internal error; see the node's log"), match, path)!;
}
