/**
 * A node's HTTP without a port of its own: requests come from the server of the program that the node runs in, under a path of that server,
 * or as a Request of the program itself. That server may be one of hono, of Express, or Node's own.
 *
 * Routes need the raw target and the raw body of a request. So one that comes through the adapter of hono's servers is handed on as Node's
 * own message, the path of the mount taken off its target; and a bare Request is given a message that says the same.
 */
import { IncomingMessage, type ServerResponse } from "node:http";
import { Socket } from "node:net";
import { Hono } from "hono";
import { whyElsewhere } from "../../net/auth/own-machine.ts";
import type { App } from "./app.ts";
import { effectOf, findRoute, type FoundCall } from "./find-route.ts";
import { refusal, RETRY, type Answer } from "./exchange/answer.ts";
import type { Call } from "./exchange/call.ts";
import { Meter } from "../../net/listener/meter.ts";
import { isReadBefore, readAgain } from "./exchange/parsed-body.ts";
import { send, toResponse } from "./exchange/send.ts";
import { createPipelines } from "../../net/listener/pipelining.ts";

/** What the adapter of hono's servers hands on beside its Request. */
interface Bindings {
  readonly incoming: IncomingMessage;
  readonly outgoing: Call["outgoing"];
}

export interface Mounted {
  readonly meter: Meter;
  /** Those of the program's server are not this node's to count. */
  readonly connections: number;
  /** To be mounted in the program's own app: `app.route("/kv", node.app)`. */
  readonly app: Hono<{ Bindings: Partial<Bindings> }>;
  /** For a server of Node, or of Express: `app.use("/kv", node.listener)`. */
  readonly listener: (incoming: IncomingMessage, outgoing: ServerResponse) => void;
  /** For the program itself: nobody asks where the request came from. Whoever passes on requests of others answers for them. */
  fetch(request: Request): Promise<Response>;
  /** Answers from now on; called once. */
  serve(app: App): void;
  /** Cuts the answers without an end to these requests; the others are over soon. */
  cut(isOut: (incoming: IncomingMessage) => boolean): void;
  /** Takes no more requests, and resolves when those under way are answered, or after the deadline. */
  close(deadlineMs: number): Promise<void>;
}

export interface MountedOptions {
  /** What stands before the routes, such as /kv; "" for nothing. */
  readonly path: string;
  /** Whoever is elsewhere is refused: there is nothing else that says who may. */
  readonly ownMachineOnly: boolean;
  /** Host names that are known to lead here, beside localhost. */
  readonly names: ReadonlySet<string>;
}

export function createMounted({ path, ownMachineOnly, names }: MountedOptions): Mounted {
  let app: App | undefined;
  let isClosed = false;
  let underWay = 0;
  let onIdle: () => void = () => undefined;

  const meter = new Meter();
  const pipelines = createPipelines();
  const endless = new Set<Bindings>();

  const answer = async (call: FoundCall): Promise<Answer> => {
    if (app === undefined || isClosed) return refusal(503, "this node is stopping; ask another one", RETRY);
    const { incoming, outgoing } = call;
    if (ownMachineOnly && whyElsewhere(incoming, { names }) !== undefined) return refusal(403, ELSEWHERE);
    const reread = isReadBefore(incoming) ? readAgain(incoming) : undefined;
    if (reread?.ok === false) return refusal(500, reread.problem);
    const startedMs = performance.now();
    underWay++;
    try {
      const given = await app.answer(reread === undefined ? call : { ...call, incoming: reread.incoming });
      meter.count(outgoing.route, given.status, (performance.now() - startedMs) / 1000);
      return given;
    } finally {
      underWay--;
      if (underWay === 0) onIdle();
    }
  };

  const answerInTurn = async ({ incoming, outgoing }: Bindings): Promise<Answer> => {
    const found = targetOf(incoming, path);
    if (found === undefined) return refusal(404, `this node answers under ${path}`);
    const call = findRoute(incoming, outgoing, found.target, found.mount);
    if (call.route?.endless === true) {
      const open = { incoming, outgoing };
      endless.add(open);
      outgoing.once("close", () => endless.delete(open));
    }
    await new Promise<void>((begin) => pipelines.enter(incoming.socket, outgoing, effectOf(call), begin));
    try {
      return await answer(call);
    } finally {
      outgoing.place?.answer();
    }
  };

  const hono = new Hono<{ Bindings: Partial<Bindings> }>();
  hono.all("*", async ({ env: { incoming, outgoing } = {} }) =>
    toResponse(incoming === undefined || outgoing === undefined ? refusal(500, NO_BINDINGS) : await answerInTurn({ incoming, outgoing })),
  );
  return {
    meter,
    connections: 0,
    app: hono,
    listener: (incoming, outgoing) => void answerInTurn({ incoming, outgoing }).then((given) => send(incoming, outgoing, given)),
    async fetch(request) {
      const incoming = incomingOf(request);
      const found = targetOf(incoming, path);
      if (found === undefined) return toResponse(refusal(404, `this node answers under ${path}`));
      return toResponse(await answer(findRoute(incoming, nowhere(), found.target, found.mount)));
    },
    serve: (given) => void (app = given),
    cut(isOut) {
      for (const { incoming, outgoing } of endless) if (isOut(incoming)) outgoing.destroy();
    },
    async close(deadlineMs) {
      isClosed = true;
      if (underWay === 0) return;
      let timer: NodeJS.Timeout | undefined;
      await new Promise<void>((resolve) => {
        onIdle = resolve;
        timer = setTimeout(resolve, deadlineMs);
      });
      clearTimeout(timer);
    },
  };
}

/**
 * The target as the routes know it, and what stood in front of it; undefined when it is not under the path. Express takes the path of a mount off
 * the target, and keeps the whole beside it.
 */
function targetOf(
  { url = "/", originalUrl = url }: IncomingMessage & { readonly originalUrl?: string },
  path: string,
): { readonly target: string; readonly mount: string } | undefined {
  if (path === "") return { target: url, mount: originalUrl.endsWith(url) ? originalUrl.slice(0, -url.length) : "" };
  if (!originalUrl.startsWith(path)) return undefined;
  const rest = originalUrl.slice(path.length);
  if (rest === "" || rest.startsWith("?")) return { target: `/${rest}`, mount: path };
  return rest.startsWith("/") ? { target: rest, mount: path } : undefined;
}

/** A message as if this Request had come by a socket of this machine. */
function incomingOf(request: Request): IncomingMessage {
  const incoming = new IncomingMessage(Object.defineProperty(new Socket(), "remoteAddress", { value: "127.0.0.1" }));
  const { pathname, search } = new URL(request.url);
  incoming.method = request.method;
  incoming.url = pathname + search;
  request.headers.forEach((value, name) => (incoming.headers[name] = value));
  const { body } = request;
  if (body !== null && incoming.headers["content-length"] === undefined) incoming.headers["transfer-encoding"] = "chunked";
  void feed(incoming, body);
  return incoming;
}

async function feed(incoming: IncomingMessage, body: Request["body"]): Promise<void> {
  try {
    for await (const chunk of body ?? []) incoming.push(chunk);
    incoming.push(null);
  } catch (error) {
    incoming.destroy(error as Error);
  }
}

const NO_BINDINGS = "the program's server must be one of @hono/node-server: the node needs the request as it came";
const ELSEWHERE = "without a cluster key this node answers its own machine only: give createNode a clusterKeyFile, or say insecure";

/** Where what is said past the Response goes when there is no socket: nobody waits for it to be read. */
function nowhere(): Call["outgoing"] {
  const socketless = { removeHeader: () => undefined, once: (_event: string, listener: () => void) => listener() };
  return socketless as unknown as ServerResponse;
}
