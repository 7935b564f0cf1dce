/**
 * The small HTTP server of `concord up`: the page at which one sees the nodes, what it needs to know, and what it may do to them. It outlives the nodes, so
 * that the page stays when one is stopped.
 *
 * It listens on this machine alone, and is guarded against pages of strangers as a node is. Requests under a node's name are handed on to that node: so the
 * page has one origin, and one port is enough for whoever looks at it from elsewhere through a tunnel.
 */
import { request as send, type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import type { FoundCall } from "../../../lib/api/http/find-route.ts";
import { guardBrowsers } from "../../../lib/api/http/browsers.ts";
import { answer, json, Refusal, refusal, refusalOf, type Answer } from "../../../lib/api/http/exchange/answer.ts";
import { createEventStreams, STREAM_LIMITS } from "../../../lib/api/http/exchange/event-stream.ts";
import { Problem, PROBLEM_KINDS } from "../../../lib/api/http/exchange/problem.ts";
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
  const carryOut = async (call: FoundCall): Promise<Answer> => {
    try {
      return await routes(call);
    } catch (error) {
      const refused = refusalOf(error);
      if (refused !== undefined) return refusal(refused.status, refused.message, refused.headers);
      if (error instanceof Problem) return refusal(PROBLEM_KINDS[error.kind].status, error.message);
      return refusal(500, `this should not have happened: ${error instanceof Error ? error.message : String(error)}`);
    }
  };
  server.serve(guardBrowsers({ answer: carryOut }, { allowed: [], trustsOwnMachine: true, address: url }));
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

function createRoutes(
  crew: Crew,
  reporter: Reporter,
  closing: AbortSignal,
  complain: (line: string) => void,
): (call: FoundCall) => Promise<Answer> | Answer {
  const streams = createEventStreams(closing, LIMITS);
  const page = createPageRoute({ write: (_level, line) => complain(line) }, introduce);
  const events = ({ incoming }: FoundCall): Answer =>
    streams.open(incoming, {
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

  return (call) => {
    const { path } = call;
    const [, first = "", kind, name = "", action = ""] = path.split("/");
    const plan = crew.plans.find((one) => one.name === first);
    // The node's own page names what it needs beside itself.
    if (plan !== undefined && path === `/${first}`) return answer(undefined, { location: `${first}/` }, 308);
    if (plan !== undefined) return handOn(plan, call);
    if (path === "/") return only(call, "GET", () => page(call));
    if (path === "/up") return only(call, "GET", () => view());
    if (path === "/up/events") return only(call, "GET", () => events(call));
    if (path === `/up/nodes/${name}/${action}` && isAmong(NODE_ACTIONS, action))
      return only(call, "POST", () => act(crew.do(name, action)));
    if (path === `/up/wires/${name}/${action}` && isAmong(WIRE_ACTIONS, action)) {
      return only(call, "POST", () => {
        crew.turnWire(name, action);
        return view();
      });
    }
    throw new Refusal(
      404,
      `there is nothing at ${JSON.stringify(path)}${kind === "nodes" ? `; a node takes ${NODE_ACTIONS.join(", ")}` : ""}`,
    );
  };
}

function isAmong<T extends string>(names: readonly T[], name: string): name is T {
  return names.includes(name as T);
}

/** Throws Refusal. */
function only<T>({ incoming: { method = "" }, path }: FoundCall, allowed: "GET" | "POST", run: () => T): T {
  const isAllowed = method === allowed || (method === "HEAD" && allowed === "GET");
  if (!isAllowed) throw new Refusal(405, `${method} is not a method of ${path}; it takes ${allowed}`, { allow: allowed });
  return run();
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
function handOn({ name, port }: NodePlan, { incoming, outgoing, url }: FoundCall): Promise<Answer> {
  const headers = handedOn(incoming.headers);
  const wanted = { host: HOSTNAME, port, method: incoming.method, path: url.slice(name.length + 1), headers, agent: false };
  return new Promise((resolve) => {
    const asked = send(wanted, (answered: IncomingMessage) => {
      const told = Object.entries(handedOn(answered.headers)).map(([header, value]) => [header, String(value)]);
      const body = Readable.toWeb(answered) as ReadableStream<Uint8Array>;
      resolve({ status: answered.statusCode ?? 502, headers: Object.fromEntries(told) as Answer["headers"], body });
    });
    asked.on("error", (error) => resolve(refusal(502, `${name} does not answer: ${error.message}`)));
    outgoing.once("close", () => asked.destroy());
    incoming.pipe(asked);
  });
}

function handedOn(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !NOT_HANDED_ON.has(name)));
}
