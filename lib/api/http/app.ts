/**
 * The node's Hono app. The same app serves HTTP/1.1 and HTTP/2 on the node's own ports (lib/net/listener/server.ts) and inside another
 * program (mounted.ts). Its routes come from the table in routes.ts.
 */
import { randomBytes } from "node:crypto";
import type { RejectedRequest, ServerStatus } from "../../core/interface/node-report.ts";
import { PAGE_REQUESTER } from "../../core/interface/problems.ts";
import type { Handler as HonoHandler, Hono } from "hono";
import { KEY_BYTES_MAX } from "../../core/data/codec.ts";
import type { Log } from "../../core/ports.ts";
import { systemError } from "../../core/system-errors.ts";
import { isRejection, type Meter } from "../../net/listener/meter.ts";
import type { Access } from "./access.ts";
import { admit } from "./admission.ts";
import { cors, guardBrowsers, type BrowsersOptions } from "./browsers.ts";
import { createClientFileRoute } from "./client-file.ts";
import { createHono, keyOf, parseUrl, type Handler, type HttpContext, type HttpEnv, type Middleware } from "./io/context.ts";
import { HttpError, httpErrorOf } from "../../net/http/errors.ts";
import { refuseUnusedParameters } from "./io/unused.ts";
import { errorResponse } from "./io/response.ts";
import { UnreadBudget } from "./io/unread-budget.ts";
import type { PartHooks } from "./io/part-hooks.ts";
import { createBodies, type Bodies } from "./io/body.ts";
import { createOperatorRoutes, createPrimaryRoute, ifReady, type Health, type Maintenance } from "./operator.ts";
import { createPageRoute } from "./page-route.ts";
import { createPeerRoutes, type PeerInbox } from "./peer/peer.ts";
import { createRingPeerRoutes } from "./peer/ring.ts";
import { runningOnce } from "./repetitions.ts";
import { createRouteMeters, type MeterOf } from "./route-meters.ts";
import { isV1, ROUTES, writesKeys, type Handlers, type BaseRoute, type Route, type RouteMatch } from "./routes.ts";
import { createJoinRoute } from "./store/join.ts";
import { createKeyRoutes } from "./store/key.ts";
import { createStoreRoutes, type MergePairs } from "./store/store.ts";
import type { OperationDeps } from "./v1/operation.ts";
import type { OperationName, Operations } from "./v1/operations.ts";

export interface AppDeps extends Omit<OperationDeps, "bodies" | "partHooks"> {
  readonly meter: Meter;
  readonly health: Health;
  readonly maintenance: Maintenance;
  /** Size limit for values written through this node. */
  readonly valueBytesMax: number;
  readonly inbox: PeerInbox;
  readonly takePairs: MergePairs;
  /** The hash of all data in the cluster. */
  readonly hash: () => string | Promise<string>;
  /** Whether a listing may lack keys. `isOwn`: this node answers it, and not another one as the primary. */
  readonly isPartial: (isOwn: boolean) => boolean;
  /** Whether the node serves its own copy, and that has been filled. The program that embeds it then need not wait for `gate`. */
  readonly isFilled?: () => boolean;
  /** Called for each rejected request about keys. */
  readonly onRejected: (request: RejectedRequest) => void;
  readonly log: Log;
  readonly gate: StartupGate;
  readonly browsers: BrowsersOptions;
  /** Undefined allows every request. */
  readonly access: Access | undefined;
  /** Extra fields for GET /status. */
  readonly about: (withHistory?: boolean) => ServerStatus;
}

/** Client requests wait here until the node's first round of pings has finished. */
export interface StartupGate {
  readonly isOpen: boolean;
  readonly opened: Promise<void>;
}

export function createApp(deps: AppDeps): Hono<HttpEnv> {
  const { access, browsers, ring, log } = deps;
  const meterOf = createRouteMeters(deps.meter);
  const bodies = createBodies(deps.valueBytesMax);
  const enter = createEntry(deps, meterOf);
  const handlerOf = bindRoutes(deps, bodies, createPartHooks(deps, meterOf));
  const once = runningOnce(bodies);
  const afterFirstPings = waitingForFirstPings(deps);
  const onlyIfReady = ifReady(() => (deps.stopping.aborted ? deps.health.notReady() : deps.health.recentlyNotReady()));
  const nameRun = ring.forwardsKeys ? undefined : withHeader("concord-run", randomBytes(6).toString("hex"));
  const app = createHono();
  app.use(guardBrowsers(browsers));
  if (browsers.allowed.length > 0) app.use(cors(browsers.allowed));
  registerRoutes(app, (match) => [
    admit(match),
    access?.authorize(match),
    enter(match),
    parseUrl,
    match.route !== undefined && writesKeys(match.route) ? once : undefined,
    match.route?.waits && onlyIfReady,
    match.route?.waits && afterFirstPings,
    match.route?.coversAll && markPartial(deps, match.route),
    match.route?.namesRun && nameRun,
    ring.headersOf(match.route?.path ?? ""),
    match.route === undefined ? (c) => rejectUnrouted(c, match) : handlerOf(match.route),
  ]);
  app.onError((error, c) => errorResponse(c, httpErrorOf(error) ?? unexpectedError(error, log)));
  return app;
}

/** Registers a chain of handlers for each row of the table, then for wrong methods on known paths, then for unknown paths. */
export function registerRoutes(app: Hono<HttpEnv>, chainFor: (match: RouteMatch) => (HonoHandler<HttpEnv> | undefined)[]): void {
  const register = (method: string, path: string, match: RouteMatch): void => {
    // A key may contain slashes. An empty key is routed too, so that the handler can explain the error.
    const patterns = path.includes("{key}") ? [path.replace("{key}", ":key{.+}"), path.replace("{key}", "")] : [path];
    for (const handler of chainFor(match)) if (handler !== undefined) app.on(method, patterns, handler);
  };
  // /v1/kv/a/touch is also the path of the key "a/touch".
  const routesOf = (path: string) => ROUTES.filter((row) => row.path === path || (row.path.endsWith("{key}") && path.startsWith(row.path)));
  for (const route of ROUTES) register(route.method, route.path, { route, routesOfPath: routesOf(route.path) });
  const longestFirst = [...new Set(ROUTES.map(({ path }) => path))].sort((a, b) => b.length - a.length);
  for (const path of longestFirst) register("ALL", path, { routesOfPath: routesOf(path) });
  register("ALL", "*", { routesOfPath: [] });
}

function withHeader(name: string, value: string): Middleware {
  return async (c, next) => {
    await next();
    c.res.headers.set(name, value);
  };
}

/** On a follower, only the hash comes from the node's own copy. */
function markPartial({ isPartial, keyspace, primary }: AppDeps, { path }: Route): Middleware {
  const isOwn = !keyspace.isOneServer || path === "/store/hash";
  return async (c, next) => {
    await next();
    if (isPartial(isOwn || primary?.isPrimary() === true)) c.res.headers.set("concord-partial", "true");
  };
}

/** Middleware for an admitted request: chooses its metrics, error format and budget, and reports it if it is rejected. */
function createEntry({ onRejected }: AppDeps, meterOf: MeterOf): (match: RouteMatch) => Middleware {
  // Clients that do not read their values must not lock out peers and monitoring.
  const keysUnread = new UnreadBudget();
  const othersUnread = new UnreadBudget();
  return ({ route, routesOfPath: [first] }) => {
    const isDescribed = first !== undefined && "operation" in first;
    const errorField = route !== undefined && "errorField" in route ? route.errorField : "error";
    const isAboutKeys = route?.waits === true;
    return async (c, next) => {
      c.env.outgoing.route = meterOf(route, c.req.method, c.req.path);
      c.set("errorFormat", isDescribed || isV1(c.req.path) ? "problem" : errorField);
      c.set("unread", isAboutKeys ? keysUnread : othersUnread);
      await next();
      if (
        isAboutKeys &&
        c.error !== undefined &&
        isRejection(c.res.status) &&
        c.env.incoming.headers["x-requested-with"] !== PAGE_REQUESTER
      )
        onRejected(rejectedRequest(route, keyIn(c), c.res.status, c.error));
    };
  };
}

/** Does for each part of POST /v1/each what the middleware does for a request. */
function createPartHooks({ access, meter, onRejected, log }: AppDeps, meterOf: MeterOf): PartHooks {
  const rows = new Map(ROUTES.flatMap((route) => ("operation" in route ? [[route.operation as string, route] as const] : [])));
  return {
    writeDenial(c) {
      const denial = access?.denialFor(c.env.incoming, "write");
      return denial && new HttpError(denial.status, denial.problem);
    },
    explain: (error) => httpErrorOf(error) ?? unexpectedError(error as Error, log),
    onEnd({ operation, key, status, seconds, error }) {
      const route = rows.get(operation)!;
      meter.count(meterOf(route, route.method, route.path), status, seconds);
      if (error !== undefined && isRejection(status)) onRejected(rejectedRequest(route, key, status, error));
    },
  };
}

/** The handler of each row. The /v1 handlers and their schema library are loaded by the first request that needs them. */
function bindRoutes(deps: AppDeps, bodies: Bodies, partHooks: PartHooks): (route: Route) => Handler {
  const { keyspace, log, about, events, ring } = deps;
  const { kv } = keyspace;
  const handlers: Handlers = {
    store: createStoreRoutes(deps.commands, deps.hash, deps.takePairs, bodies),
    key: createKeyRoutes(deps.commands, bodies),
    join: createJoinRoute(deps.members, bodies),
    peer: createPeerRoutes(deps.inbox, bodies, deps.access),
    ring: createRingPeerRoutes(ring, bodies),
    operator: createOperatorRoutes(kv, deps.health, deps.maintenance, about),
    primary: createPrimaryRoute(deps.primary),
    clientCode: createClientFileRoute("client.js", log),
    clientTypes: createClientFileRoute("client.d.ts", log),
    page: createPageRoute(log),
  };
  let operations: Operations | undefined;
  let loading: Promise<Operations> | undefined;
  const load = async (): Promise<Operations> => {
    const { createOperations } = await import("./v1/operations.ts");
    const document = { routes: ROUTES, version: about().version, needsToken: deps.access?.needsToken === true };
    return (operations = createOperations({ ...deps, bodies, partHooks }, document));
  };
  const loadOnce = (): Promise<Operations> =>
    (loading ??= load().catch((error: unknown) => {
      // The next request tries again.
      loading = undefined;
      throw error;
    }));
  const operation =
    (name: OperationName): Handler =>
    (c) => {
      // Start recording now: a node that has just started emits many events while the module loads.
      if (name === "events") events.expect();
      return operations === undefined ? loadOnce().then((loaded) => loaded[name].handle(c)) : operations[name].handle(c);
    };
  return (route) => ("operation" in route ? operation(route.operation) : refusingUnused(route.handle(handlers), route));
}

/** Other stores, and other versions of this one, may add to their requests. */
function refusingUnused(handle: Handler, { path, takes = [] }: BaseRoute): Handler {
  if (path === "/replicate" || path.startsWith("/peer")) return handle;
  return (c) => {
    refuseUnusedParameters(c, takes);
    return handle(c);
  };
}

function rejectUnrouted({ req: { method, path } }: HttpContext, { routesOfPath }: RouteMatch): never {
  if (routesOfPath.length === 0) throw new HttpError(404, `there is nothing at ${JSON.stringify(path)}`);
  const allow = routesOfPath.flatMap((one) => (one.method === "GET" ? ["GET", "HEAD"] : [one.method])).join(", ");
  throw new HttpError(405, `${method} is not allowed for ${path}; use ${allow}`, { headers: { allow } });
}

const WHY_CHARS_MAX = 300;

function keyIn(c: HttpContext): string | undefined {
  // An invalid URL has no query, and no key.
  const query = c.get("query") as ReadonlyMap<string, string> | undefined;
  return query && (keyOf(c) || query.get("key"));
}

function rejectedRequest({ method, path }: Route, key: string | undefined, status: number, error: Error): RejectedRequest {
  return { status, route: `${method} ${path}`, key: key?.slice(0, KEY_BYTES_MAX), why: error.message.slice(0, WHY_CHARS_MAX) };
}

function unexpectedError(error: Error, log: Log): HttpError {
  const explained = systemError(error);
  if (explained !== undefined) return new HttpError(503, explained.message, { kind: "storage-failed" });
  log.write("error", `unexpected error in a request: ${error.stack ?? error.message}`);
  return new HttpError(500, "internal error; see the node's log");
}

/** A write before the first pong makes the node a new writer (lib/cluster/replica/batons.ts). A working link answers within this time. */
const FIRST_WRITE_MS = 1_000;

/** The program that embeds a filled copy does not wait for peers that may be away. */
function waitingForFirstPings({ gate, isFilled }: Pick<AppDeps, "gate" | "isFilled">): Middleware {
  let mayWrite: Promise<unknown> | undefined;
  return (c, next) => {
    if (gate.isOpen) return next();
    if (c.env.isInProcess !== true || isFilled?.() !== true) return gate.opened.then(next);
    if (c.req.method === "GET") return next();
    mayWrite ??= Promise.race([gate.opened, new Promise((resolve) => setTimeout(resolve, FIRST_WRITE_MS).unref())]);
    return mayWrite.then(next);
  };
}
