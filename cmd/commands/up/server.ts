/**
 * The small HTTP server of `concord up`: the page at which one sees the nodes, what it needs to know, and what it may do to them. It outlives the nodes, so
 * that the page stays when one is stopped.
 *
 * It listens on this machine alone, and is guarded against pages of strangers as a node is. Requests under a node's name are handed on to that node: so the
 * page has one origin, and one port is enough for whoever looks at it from elsewhere through a tunnel.
 */
import { request as send, type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { admit } from "../../../lib/api/http/admission.ts";
import { guardBrowsers } from "../../../lib/api/http/browsers.ts";
import { answer, json, HttpError, errorAnswer, httpErrorOf, type Answer } from "../../../lib/api/http/exchange/answer.ts";
import { callOf, createHono, rawUrl, type Call, type Handler } from "../../../lib/api/http/exchange/call.ts";
import { createEventStreams, STREAM_LIMITS } from "../../../lib/api/http/exchange/event-stream.ts";
import { ApiError, PROBLEM_KINDS } from "../../../lib/api/http/exchange/problem.ts";
import { respond } from "../../../lib/api/http/exchange/response.ts";
import { createPageRoute } from "../../../lib/api/http/page-route.ts";
import { listenHttp } from "../../../lib/net/listener/server.ts";
import { NODE_ACTIONS, WIRE_ACTIONS, type Crew } from "./supervisor.ts";
import type { NodePlan } from "./plan.ts";
import { createReporter, type Reporter } from "./reporter.ts";

export interface PageServer {
  readonly url: string;
  /** The nodes stand. That they have started is nothing that people want to go back to. */
  begin(): Promise<void>;
  close(): Promise<void>;
}

/** The history of a morning is sent to each reader at once. */
const LIMITS = { ...STREAM_LIMITS, watchersMax: 50, queueBytesMax: 16 * 1024 * 1024 };

/** Shorter than the server lets a request take. What takes longer goes on, and the page sees it end. */
const ACTION_MS_MAX = 8_000;

const HOSTNAME = "127.0.0.1";

/** `port`: 0 for any free one. Rejects with ConcordError `invalid` when it is taken. */
export async function startPageServer(crew: Crew, port: number, complain: (line: string) => void): Promise<PageServer> {
  const server = await listenHttp({ hostname: HOSTNAME, port });
  const url = `http://localhost:${server.port}`;
  const reporter = createReporter(crew);
  const closing = new AbortController();
  const routes = createRoutes(crew, reporter, closing.signal, complain);
  const app = createHono();
  app.use(guardBrowsers({ allowed: [], trustsOwnMachine: true, address: url }), admit({ routesOfPath: [] }));
  for (const plan of crew.plans) {
    // The node's own page uses relative URLs.
    app.all(`/${plan.name}`, (c) => respond(c, answer(undefined, { location: `${plan.name}/` }, 308)));
    app.all(`/${plan.name}/*`, async (c) => respond(c, await handOn(plan, c.env)));
  }
  for (const [method, path, handle] of routes) {
    app.on(method, path, async (c) => respond(c, await handle(callOf(c))));
    app.all(path, ({ req }) => {
      throw new HttpError(405, `${req.method} is not a method of ${req.path}; it takes ${method}`, { allow: method });
    });
  }
  app.notFound(({ req: { path } }) => {
    const hint = path.split("/")[2] === "nodes" ? `; a node takes ${NODE_ACTIONS.join(", ")}` : "";
    throw new HttpError(404, `there is nothing at ${JSON.stringify(path)}${hint}`);
  });
  app.onError((error, c) => respond(c, describeError(error)));
  server.serve(app);
  return {
    url,
    begin: () => reporter.beginAnew(),
    async close() {
      closing.abort();
      reporter.stop();
      await server.close(0);
    },
  };
}

function describeError(error: Error): Answer {
  const known = httpErrorOf(error);
  if (known !== undefined) return errorAnswer(known.status, known.message, known.headers);
  if (error instanceof ApiError) return errorAnswer(PROBLEM_KINDS[error.kind].status, error.message);
  return errorAnswer(500, `this should not have happened: ${error.message}`);
}

type Route = readonly [method: "GET" | "POST", path: string, handle: Handler];

function createRoutes(crew: Crew, reporter: Reporter, closing: AbortSignal, complain: (line: string) => void): readonly Route[] {
  const streams = createEventStreams(closing, LIMITS);
  const page = createPageRoute({ write: (_level, line) => complain(line) }, introduce);
  const events = ({ context, incoming }: Call): Answer =>
    streams.open(context, {
      log: () => reporter.log,
      lastEventId: incoming.headers["last-event-id"] as string | undefined,
      pick: ({ bytes }) => bytes,
      resetHint: "what was missed is not known any more; all that is known follows",
      greeting: () => reporter.begin(),
    });
  const view = async (status = 200): Promise<Answer> => json(JSON.stringify(await reporter.now()), status);
  const act = async (work: Promise<void>): Promise<Answer> => {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<"late">((resolve) => (timer = setTimeout(() => resolve("late"), ACTION_MS_MAX)));
    const outcome = await Promise.race([work, late]).finally(() => clearTimeout(timer));
    // It is still under way, and its end will be an event.
    if (outcome === "late") work.catch(() => undefined);
    return view(outcome === "late" ? 202 : 200);
  };

  const turnWire = (name: string, action: (typeof WIRE_ACTIONS)[number]): Promise<Answer> => {
    crew.turnWire(name, action);
    return view();
  };
  return [
    ["GET", "/", page],
    ["GET", "/up", () => view()],
    ["GET", "/up/events", events],
    ...NODE_ACTIONS.map((action): Route => ["POST", `/up/nodes/:key/${action}`, ({ key }) => act(crew.do(key, action))]),
    ...WIRE_ACTIONS.map((action): Route => ["POST", `/up/wires/:key/${action}`, ({ key }) => turnWire(key, action)]),
  ];
}

/** For whoever asks with curl. */
function introduce(url: string): string {
  return [
    "The nodes of concord up, as JSON:",
    `  curl ${url}/up`,
    "What happens between them, as it happens:",
    `  curl -N ${url}/up/events`,
    "Cut a wire, and join it again:",
    `  curl -X POST ${url}/up/wires/node1-node2/cut`,
    `  curl -X POST ${url}/up/wires/node1-node2/join`,
    "",
  ].join("\n");
}

/** Of one connection, or of a page: the node's own guard has nothing to say to what this server has let in. */
const NOT_HANDED_ON: ReadonlySet<string> = new Set([
  "host",
  "origin",
  "referer",
  "connection",
  "keep-alive",
  "transfer-encoding",
  "upgrade",
  "date",
]);

/** To the node and back, as it comes. */
function handOn({ name, port }: NodePlan, { incoming, outgoing }: Pick<Call, "incoming" | "outgoing">): Promise<Answer> {
  const headers = handedOn(incoming.headers);
  const wanted = {
    host: HOSTNAME,
    port,
    method: incoming.method,
    path: rawUrl({ incoming }).slice(name.length + 1),
    headers,
    agent: false,
  };
  return new Promise((resolve) => {
    const asked = send(wanted, (answered: IncomingMessage) => {
      const told = Object.entries(handedOn(answered.headers)).map(([header, value]) => [header, String(value)]);
      const status = answered.statusCode ?? 502;
      const body = status === 204 || status === 304 ? undefined : (Readable.toWeb(answered) as ReadableStream<Uint8Array>);
      resolve({ status, headers: Object.fromEntries(told) as Answer["headers"], body });
    });
    asked.on("error", (error) => resolve(errorAnswer(502, `${name} does not answer: ${error.message}`)));
    outgoing.once("close", () => asked.destroy());
    incoming.pipe(asked);
  });
}

function handedOn(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !NOT_HANDED_ON.has(name)));
}
