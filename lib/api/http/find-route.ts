/**
 * Finds the row of the table that a request is for.
 *
 * Paths are compared as they stood on the wire: `/pin%67` and `/x/../ping` are no paths of ours. Only what follows /v1/ and /key/ is
 * decoded first, strictly (http/url.ts), since keys stand there.
 */
import type { IncomingMessage } from "node:http";
import type { Call } from "./exchange/call.ts";
import type { Effect } from "../../net/listener/pipelining.ts";
import { parseTarget, pathOf, queryOf, type TargetRefusal } from "./exchange/url.ts";
import { ROUTES, type Route, type Who } from "./routes.ts";
import { match } from "./v1/match.ts";

/** A request, and what the table says of it. */
export interface FoundCall extends Call {
  /** As it stood on the wire, without the path of a mount. */
  readonly url: string;
  readonly path: string;
  /** Undefined when there is none for this path and method. */
  readonly route: Route | undefined;
  /** Those of the path, whatever the method; none when there is nothing at it. */
  readonly routesOfPath: readonly Route[];
  /** Why the URL cannot be read. */
  readonly badUrl: TargetRefusal | undefined;
}

/** Rows without a key in their path, by that path. */
const byPath = new Map<string, Route[]>();

/** Rows with a key in their path, and all under /v1, by what stands in front: "/v1/", "/key/". */
const byFolder = new Map<string, Route[]>();

for (const route of ROUTES) {
  const folder = folderOf(route.path);
  const hasKey = route.path.includes("{key}");
  if (!hasKey) add(byPath, route.path, route);
  if (hasKey || folder === "/v1/") add(byFolder, folder, route);
}

function add(map: Map<string, Route[]>, name: string, route: Route): void {
  const routes = map.get(name);
  if (routes === undefined) map.set(name, [route]);
  else routes.push(route);
}

/** "/v1/" of "/v1/kv/a"; "" of "/ping". */
function folderOf(path: string): string {
  return path.slice(0, path.indexOf("/", 1) + 1);
}

const NO_ROUTES: readonly Route[] = [];
const NO_QUERY: ReadonlyMap<string, string> = new Map();

/** `mount`: the path of a program's server that `url` goes on after. */
export function findRoute(incoming: IncomingMessage, outgoing: Call["outgoing"], url = incoming.url ?? "/", mount = ""): FoundCall {
  const path = pathOf(url);
  const method = incoming.method === "HEAD" ? "GET" : incoming.method;
  const routes = byPath.get(path);
  if (routes !== undefined) {
    const route = routes.find((one) => one.method === method);
    const query = queryOf(url);
    const badUrl = "ok" in query ? query : undefined;
    return { incoming, outgoing, key: "", query: "ok" in query ? NO_QUERY : query, mount, url, path, route, routesOfPath: routes, badUrl };
  }
  return findByFolder(incoming, outgoing, { url, path, mount, method });
}

/** Some programs on the way make a slash of it, and then it is another key. */
const BACKSLASH: TargetRefusal = { ok: false, status: 400, problem: 'the URL holds "\\", which must be a percent escape' };

interface Asked {
  readonly url: string;
  readonly path: string;
  readonly mount: string;
  readonly method: string | undefined;
}

function findByFolder(incoming: IncomingMessage, outgoing: Call["outgoing"], { url, path, mount, method }: Asked): FoundCall {
  const target = path.includes("\\") ? BACKSLASH : parseTarget(url);
  // What cannot be decoded is still refused as the route at this place refuses.
  const segments = target.ok ? target.segments : path.slice(1).split("/");
  const routesOfPath: Route[] = [];
  let route: Route | undefined;
  let key = "";
  for (const one of byFolder.get(folderOf(path)) ?? NO_ROUTES) {
    const found = match(one.path, segments);
    if (found === undefined) continue;
    routesOfPath.push(one);
    if (one.method !== method) continue;
    route = one;
    ({ key } = found);
    break;
  }
  const [query, badUrl] = target.ok ? [target.query, undefined] : [NO_QUERY, target];
  return { incoming, outgoing, key, query, mount, url, path, route, routesOfPath, badUrl };
}

/** Who may call it. What is not in the table is guarded like a write, unless it can only read. */
export function whoMay({ incoming: { method }, route, routesOfPath }: FoundCall): Who {
  if (route !== undefined) return route.who;
  const ofPeers = routesOfPath.find(({ who }) => who === "peer" || who === "peer or writer");
  return ofPeers?.who ?? (isRead(method) ? "reader" : "writer");
}

const READS: Effect = { reads: true, writes: false };
const WRITES: Effect = { reads: false, writes: true };
const READS_AND_WRITES: Effect = { reads: true, writes: true };

export function effectOf({ incoming: { method }, route }: FoundCall): Effect {
  if (isRead(method) || route?.who === "reader") return READS;
  return route?.looksFirst === true ? READS_AND_WRITES : WRITES;
}

function isRead(method: string | undefined): boolean {
  return method === "GET" || method === "HEAD";
}
