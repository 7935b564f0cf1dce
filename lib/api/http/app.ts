/**
 * Answers requests as the table of routes says: who may call, whether the request waits for the node's peers, what carries it out, and how it is
 * told what went wrong.
 */
import { KEY_BYTES_MAX } from "../../core/data/codec.ts";
import type { Kv, SeparateWrites } from "../../core/interface/kv.ts";
import type { Policies } from "../../core/policy/names.ts";
import type { Log } from "../../core/ports.ts";
import type { Access } from "./access.ts";
import { createClientFileRoutes } from "./client-file.ts";
import type { FoundCall } from "./find-route.ts";
import { Refusal, refusal, refusalOf, type Answer } from "./exchange/answer.ts";
import { createBodies } from "./exchange/body.ts";
import type { Handler } from "./exchange/call.ts";
import { isRefusal, type Meter, type RouteMeter } from "../../net/listener/meter.ts";
import { Problem, problemAnswer, problemOf } from "./exchange/problem.ts";
import { Unread } from "./exchange/send.ts";
import { createOperatorRoutes, type Health, type Upkeep } from "./operator.ts";
import { createPageRoute } from "./page-route.ts";
import { createPeerRoute, type PeerInbox } from "./peer/peer.ts";
import { ROUTES, type Handlers, type Route } from "./routes.ts";
import { createKeyRoutes } from "./store/key.ts";
import { createStoreRoutes, type TakePairs } from "./store/store.ts";
import type { NodeEvents } from "./v1/node-events.ts";
import type { MemberDesk } from "./v1/operation.ts";
import type { OperationName, Operations } from "./v1/operations.ts";

export interface AppDeps {
  readonly meter: Meter;
  readonly health: Health;
  readonly upkeep: Upkeep;
  /** Bytes that a value may have which is written here. */
  readonly valueBytesMax: number;
  readonly kv: Kv & SeparateWrites;
  readonly policies: Policies;
  readonly inbox: PeerInbox;
  readonly takePairs: TakePairs;
  readonly events: NodeEvents;
  readonly cluster: (withHistory: boolean) => Promise<object>;
  readonly members: MemberDesk;
  /** Hears of requests about keys that were refused. */
  readonly onRefused: (refusal: RefusedRequest) => void;
  readonly log: Log;
  readonly gate: Gate;
  /** Decides first; undefined lets everybody in. */
  readonly access: Access | undefined;
  /** What GET /status says beside the node's own status. */
  readonly about: (withHistory?: boolean) => Readonly<Record<string, unknown>>;
  /** Aborted when the node begins to stop. */
  readonly stopping: AbortSignal;
}

/** Clients wait here until the node has met its peers. */
export interface Gate {
  readonly isOpen: boolean;
  readonly opened: Promise<void>;
}

/** What answers requests. It never throws. */
export interface App {
  readonly answer: (call: FoundCall) => Answer | Promise<Answer>;
  /** For the log: what the server itself has to say. */
  readonly warn?: ((text: string) => void) | undefined;
}

export function createApp(deps: AppDeps): App {
  const { log, gate, access } = deps;
  const handlerOf = bindRoutes(deps);
  const meterOf = countRoutes(deps.meter);
  const unread = new Unread();

  const refuse = (error: unknown, call: FoundCall): Answer => {
    const known = worded(error, call);
    if (known !== undefined) {
      if (call.route?.waits === true && isRefusal(known.status)) deps.onRefused(refusedRequest(known.status, error, call));
      return known;
    }
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    log.write("error", `a request failed in a way that it should not: ${text}`);
    return worded(new Refusal(500, "an internal error; the node's log says more"), call)!;
  };
  const finish = (answer: Answer, call: FoundCall): Answer => {
    try {
      unread.add(answer, call.outgoing);
      return answer;
    } catch (error) {
      return refuse(error, call);
    }
  };
  const carryOut = (call: FoundCall): Answer | Promise<Answer> => {
    const { route, outgoing } = call;
    outgoing.route = meterOf(call);
    try {
      if (route === undefined || call.badUrl !== undefined) throw whyNot(call);
      const handle = handlerOf.get(route)!;
      const answer = route.waits === true && !gate.isOpen ? gate.opened.then(() => handle(call)) : handle(call);
      if (!(answer instanceof Promise)) return finish(answer, call);
      return answer.then(
        (given) => finish(given, call),
        (error: unknown) => refuse(error, call),
      );
    } catch (error) {
      return refuse(error, call);
    }
  };
  return {
    answer: access === undefined ? carryOut : (call) => access.admit(call, carryOut),
    warn: (text) => log.write("warn", text),
  };
}

/** The handler of each row. Those under /v1, with the schema library, are loaded by the first request that needs them: most nodes never do. */
function bindRoutes(deps: AppDeps): ReadonlyMap<Route, Handler> {
  const { kv, policies, inbox, takePairs, log, health, upkeep, about, valueBytesMax, stopping, access, events, cluster, members } = deps;
  const bodies = createBodies(valueBytesMax);
  const handlers: Handlers = {
    store: createStoreRoutes(kv, takePairs, bodies),
    key: createKeyRoutes(kv, bodies),
    peer: createPeerRoute(inbox, bodies),
    operator: createOperatorRoutes(kv, health, upkeep, about),
    clientFile: createClientFileRoutes(log),
    page: createPageRoute(log),
  };
  let operations: Operations | undefined;
  let loading: Promise<Operations> | undefined;
  const load = async (): Promise<Operations> => {
    const { createOperations } = await import("./v1/operations.ts");
    const document = { routes: ROUTES, version: String(about()["version"]), needsToken: access?.needsToken === true };
    return (operations = createOperations({ kv, policies, bodies, stopping, events, cluster, members }, document));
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
      // To load the operations may take a while, in which a node that has just begun has much to tell.
      if (name === "events") events.expect();
      return operations === undefined ? loadOnce().then((loaded) => loaded[name].handle(call)) : operations[name].handle(call);
    };
  return new Map(ROUTES.map((route) => [route, "operation" in route ? operation(route.operation) : route.handle(handlers)]));
}

/** Under /v1 each method is counted as a whole. */
const COUNTED_METHODS = ["GET", "HEAD", "PUT", "POST", "DELETE"];

/** What a request is counted as in GET /metrics. Dashboards go by these names. */
function countRoutes(meter: Meter): (call: FoundCall) => RouteMeter | undefined {
  const named = new Map<string, RouteMeter>();
  const meterNamed = (method: string, path: string, answersByStatus = false): RouteMeter => {
    const name = `${method} ${path}`;
    const known = named.get(name) ?? meter.route(method, path, answersByStatus);
    named.set(name, known);
    return known;
  };
  const ofV1 = new Map(COUNTED_METHODS.map((method) => [method, meterNamed(method, "/v1/*")]));
  const own = new Map<Route, RouteMeter>();
  for (const route of ROUTES) {
    const { method, path, endless, answersByStatus } = route;
    if (isV1(path) && endless !== true) continue;
    const counted = meterNamed(method, path.replace(/\{key\}.*/, "*"), answersByStatus);
    counted.isOfClients = route.waits === true && endless !== true;
    own.set(route, counted);
  }
  for (const counted of ofV1.values()) counted.isOfClients = true;
  return ({ route, path, incoming: { method = "" } }) => {
    if (route?.waits === true) meter.asked[route.who === "reader" ? "reads" : "writes"]++;
    const counted = route === undefined ? undefined : own.get(route);
    return counted ?? (isV1(path) ? ofV1.get(method) : undefined);
  };
}

function isV1(path: string): boolean {
  return path === "/v1" || path.startsWith("/v1/");
}

/** Why there is no handler for it. */
function whyNot({ badUrl, routesOfPath, path, incoming: { method } }: FoundCall): Refusal | Problem {
  if (badUrl !== undefined) return new Refusal(badUrl.status, badUrl.problem);
  if (routesOfPath.length === 0) return new Refusal(404, `there is nothing at ${JSON.stringify(path)}`);
  const allow = routesOfPath.flatMap((one) => (one.method === "GET" ? ["GET", "HEAD"] : [one.method])).join(", ");
  return new Refusal(405, `${method} is not a method of ${path}; it takes ${allow}`, { allow });
}

/** A request about keys that was refused, for whoever runs the node. */
export interface RefusedRequest {
  readonly status: number;
  /** Method and path, as the table of routes has them. */
  readonly route: string;
  readonly key: string | undefined;
  readonly why: string;
}

const WHY_CHARS_MAX = 300;

function refusedRequest(status: number, error: unknown, { route, key, query }: FoundCall): RefusedRequest {
  const named = key === "" ? query.get("key") : key;
  return {
    status,
    route: `${route?.method} ${route?.path}`,
    key: named?.slice(0, KEY_BYTES_MAX),
    why: (error as Error).message.slice(0, WHY_CHARS_MAX),
  };
}

/** In the words of the route's protocol. Undefined for an error that is not meant for the client. */
function worded(error: unknown, { route, routesOfPath, path, badUrl }: FoundCall): Answer | undefined {
  const [first] = routesOfPath;
  if (isV1(path) || (first !== undefined && "operation" in first)) {
    const problem = problemOf(error);
    if (problem === undefined) return undefined;
    return problemAnswer(badUrl === undefined ? problem : new Problem(problem.kind, problem.message, { ...problem.details, field: "URL" }));
  }
  const refused = refusalOf(error);
  if (refused === undefined) return undefined;
  const name = route !== undefined && "refusesWith" in route ? route.refusesWith : undefined;
  return refusal(refused.status, refused.message, refused.headers, name);
}
