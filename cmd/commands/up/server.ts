/**
 * The HTTP server of `concord up`. It serves the cluster page, its data, and the actions on nodes and wires. It runs in the parent process,
 * so the page keeps working when a node stops.
 *
 * It listens on loopback only and has the same cross-origin protection as a node. Requests under a node's name are proxied to that node, so
 * the page has a single origin and a tunnel needs only one port.
 */
import { request as send, type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { admit } from "../../../lib/api/http/admission.ts";
import { guardBrowsers } from "../../../lib/api/http/browsers.ts";
import {
  httpResponse,
  json,
  HttpError,
  errorResponse,
  httpErrorOf,
  type HttpResponse,
} from "../../../lib/api/http/exchange/http-response.ts";
import { callOf, createHono, rawUrl, type Call, type Handler } from "../../../lib/api/http/exchange/call.ts";
import { createEventStreams, STREAM_LIMITS } from "../../../lib/api/http/exchange/event-stream.ts";
import { ApiError, PROBLEM_KINDS } from "../../../lib/api/http/exchange/api-error.ts";
import { respond } from "../../../lib/api/http/exchange/response.ts";
import { createPageRoute } from "../../../lib/api/http/page-route.ts";
import { listenHttp } from "../../../lib/net/listener/server.ts";
import { NODE_ACTIONS, WIRE_ACTIONS, type Supervisor } from "./supervisor.ts";
import type { NodePlan } from "./plan.ts";
import { createReporter, type Reporter } from "./reporter.ts";

export interface PageServer {
  readonly url: string;
  /** Call once the cluster is up. Drops the startup events from the timeline. */
  begin(): Promise<void>;
  close(): Promise<void>;
}

/** The queue is large because each new reader receives the whole timeline at once. */
const LIMITS = { ...STREAM_LIMITS, watchersMax: 50, queueBytesMax: 16 * 1024 * 1024 };

/** Shorter than the server's request timeout. A slower action continues in the background and gets a 202 response. */
const ACTION_MS_MAX = 8_000;

const HOSTNAME = "127.0.0.1";

/** Port 0 picks a free port. Rejects with ConcordError `invalid` if the port is in use. */
export async function startPageServer(supervisor: Supervisor, port: number, logError: (line: string) => void): Promise<PageServer> {
  const server = await listenHttp({ hostname: HOSTNAME, port });
  const url = `http://localhost:${server.port}`;
  const reporter = createReporter(supervisor);
  const closing = new AbortController();
  const routes = createRoutes(supervisor, reporter, closing.signal, logError);
  const app = createHono();
  app.use(guardBrowsers({ allowed: [], trustsOwnMachine: true, address: url }), admit({ routesOfPath: [] }));
  // Nodes may be added later, so they have no routes of their own.
  app.use(async (c, next) => {
    const [, name, ...rest] = c.req.path.split("/");
    const plan = supervisor.plans.find((one) => one.name === name);
    if (plan === undefined) return next();
    // The node's own page uses relative URLs.
    return respond(c, rest.length === 0 ? httpResponse(undefined, { location: `${plan.name}/` }, 308) : await proxy(plan, c.env));
  });
  for (const [method, path, handle] of routes) {
    app.on(method, path, async (c) => respond(c, await handle(callOf(c))));
    app.all(path, ({ req }) => {
      throw new HttpError(405, `${req.method} is not allowed for ${req.path}; use ${method}`, { allow: method });
    });
  }
  app.notFound(({ req: { path } }) => {
    const hint = path.split("/")[2] === "nodes" ? `; the node actions are ${NODE_ACTIONS.join(", ")}` : "";
    throw new HttpError(404, `there is nothing at ${JSON.stringify(path)}${hint}`);
  });
  app.onError((error, c) => respond(c, describeError(error)));
  server.serve(app);
  return {
    url,
    begin: () => reporter.reset(),
    async close() {
      closing.abort();
      reporter.stop();
      await server.close(0);
    },
  };
}

function describeError(error: Error): HttpResponse {
  const known = httpErrorOf(error);
  if (known !== undefined) return errorResponse(known.status, known.message, known.headers);
  if (error instanceof ApiError) return errorResponse(PROBLEM_KINDS[error.kind].status, error.message);
  return errorResponse(500, `internal error: ${error.message}`);
}

type Route = readonly [method: "GET" | "POST", path: string, handle: Handler];

function createRoutes(
  supervisor: Supervisor,
  reporter: Reporter,
  closing: AbortSignal,
  logError: (line: string) => void,
): readonly Route[] {
  const streams = createEventStreams(closing, LIMITS);
  const page = createPageRoute({ write: (_level, line) => logError(line) }, plainTextGuide);
  const events = ({ context, incoming }: Call): HttpResponse =>
    streams.open(context, {
      log: () => reporter.log,
      lastEventId: incoming.headers["last-event-id"] as string | undefined,
      pick: ({ bytes }) => bytes,
      resetHint: "the missed events are no longer available; the full known history follows",
      greeting: () => reporter.begin(),
    });
  const view = async (status = 200): Promise<HttpResponse> => json(JSON.stringify(await reporter.now()), status);
  const act = async (work: Promise<void>): Promise<HttpResponse> => {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<"late">((resolve) => (timer = setTimeout(() => resolve("late"), ACTION_MS_MAX)));
    const outcome = await Promise.race([work, late]).finally(() => clearTimeout(timer));
    // The action continues, and an event will report its result.
    if (outcome === "late") work.catch(() => undefined);
    return view(outcome === "late" ? 202 : 200);
  };

  const setWire = (name: string, action: (typeof WIRE_ACTIONS)[number]): Promise<HttpResponse> => {
    supervisor.setWire(name, action);
    return view();
  };
  return [
    ["GET", "/", page],
    ["GET", "/up", () => view()],
    ["GET", "/up/events", events],
    ["POST", "/up/nodes", () => act(supervisor.add())],
    ...NODE_ACTIONS.map((action): Route => ["POST", `/up/nodes/:key/${action}`, ({ key }) => act(supervisor.do(key, action))]),
    ...WIRE_ACTIONS.map((action): Route => ["POST", `/up/wires/:key/${action}`, ({ key }) => setWire(key, action)]),
  ];
}

/** The plain-text response for clients such as curl. */
function plainTextGuide(url: string): string {
  return [
    "The nodes of concord up, as JSON:",
    `  curl ${url}/up`,
    "A live stream of the events between them:",
    `  curl -N ${url}/up/events`,
    "Cut a wire, and join it again:",
    `  curl -X POST ${url}/up/wires/node1-node2/cut`,
    `  curl -X POST ${url}/up/wires/node1-node2/join`,
    "",
  ].join("\n");
}

/** Hop-by-hop headers, and browser headers that this server has already checked and that the node would reject. */
const NOT_FORWARDED: ReadonlySet<string> = new Set([
  "host",
  "origin",
  "referer",
  "connection",
  "keep-alive",
  "transfer-encoding",
  "upgrade",
  "date",
]);

/** Proxies a request to the node, streaming in both directions. */
function proxy({ name, port }: NodePlan, { incoming, outgoing }: Pick<Call, "incoming" | "outgoing">): Promise<HttpResponse> {
  const headers = forwardedHeaders(incoming.headers);
  const options = {
    host: HOSTNAME,
    port,
    method: incoming.method,
    path: rawUrl({ incoming }).slice(name.length + 1),
    headers,
    agent: false,
  };
  return new Promise((resolve) => {
    const request = send(options, (response: IncomingMessage) => {
      const responseHeaders = Object.entries(forwardedHeaders(response.headers)).map(([header, value]) => [header, String(value)]);
      const status = response.statusCode ?? 502;
      const body = status === 204 || status === 304 ? undefined : (Readable.toWeb(response) as ReadableStream<Uint8Array>);
      resolve({ status, headers: Object.fromEntries(responseHeaders) as HttpResponse["headers"], body });
    });
    request.on("error", (error) => resolve(errorResponse(502, `${name} does not answer: ${error.message}`)));
    outgoing.once("close", () => request.destroy());
    incoming.pipe(request);
  });
}

function forwardedHeaders(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !NOT_FORWARDED.has(name)));
}
