/**
 * Serves the node's Hono app without a port of its own: under a path of another program's server (Hono, Express or node:http), or for a
 * `Request` that the program makes itself.
 */
import { IncomingMessage, type ServerResponse } from "node:http";
import { Socket } from "node:net";
import { Hono } from "hono";
import { THIS_PROCESS } from "../../core/interface/requester.ts";
import { nonLocalReason } from "../../net/auth/own-machine.ts";
import { handleRequest } from "../../net/listener/adapter.ts";
import { Capacity } from "../../net/listener/capacity.ts";
import { Meter } from "../../net/listener/meter.ts";
import type { Bindings, FetchApp } from "../../net/listener/app.ts";
import { RETRY } from "../../net/http/errors.ts";
import { OldRequests } from "../../net/listener/old-requests.ts";
import { isBodyConsumed, rebuildRequest } from "./io/parsed-body.ts";

export interface Mounted {
  readonly meter: Meter;
  readonly oldRequests: OldRequests;
  /** Only its limit on watches applies. */
  readonly capacity: Capacity;
  /** Always 0: the connections belong to the program's server. */
  readonly connections: number;
  /** To be mounted in the program's own app: `app.route("/kv", node.app)`. */
  readonly app: Hono<{ Bindings: Partial<Bindings> }>;
  /** For a node:http or Express server: `app.use("/kv", node.listener)`. */
  readonly listener: (incoming: IncomingMessage, outgoing: ServerResponse) => void;
  /** For the program's own requests, which count as local. A program that forwards other requests must check their origin itself. */
  fetch(request: Request): Promise<Response>;
  /** Starts serving this app; called once. */
  serve(app: FetchApp): void;
  /** Aborts the streamed responses of the matching requests. Other responses end soon by themselves. */
  abortResponses(matches: (incoming: IncomingMessage) => boolean): void;
  /** Rejects new requests, and resolves when those in progress have finished or the deadline has passed. */
  close(deadlineMs: number): Promise<void>;
}

export interface MountedOptions {
  /** The mount path, such as /kv, or "". */
  readonly path: string;
  /** Reject clients on other machines, because the node has no other access control. */
  readonly ownMachineOnly: boolean;
  /** Host names of this machine, besides localhost. */
  readonly names: ReadonlySet<string>;
  readonly clientsMax?: number | undefined;
}

export function createMounted({ path, ownMachineOnly, names, clientsMax }: MountedOptions): Mounted {
  let app: FetchApp | undefined;
  let isClosed = false;
  let inFlight = 0;
  let onIdle: () => void = () => undefined;
  const meter = new Meter();
  const oldRequests = new OldRequests();
  const bind = (incoming: IncomingMessage, outgoing: ServerResponse): Bindings => ({
    incoming,
    outgoing,
    // A program's own adapter may give only the client's address.
    client: incoming.socket instanceof Socket ? oldRequests.clientOf(incoming.socket) : THIS_PROCESS,
  });
  const streaming = new Set<Bindings>();

  const fetch = async (request: Request, env: Bindings): Promise<Response> => {
    const { incoming, outgoing } = env;
    const mount = splitUrl(incoming, path);
    if (mount === undefined) return jsonError(404, `this node answers under ${path}`);
    if (app === undefined || isClosed) return jsonError(503, "this node is stopping; use another one", RETRY);
    if (ownMachineOnly && nonLocalReason(incoming, { names }) !== undefined) return jsonError(403, NON_LOCAL_MESSAGES);
    const reread = isBodyConsumed(incoming) ? rebuildRequest(incoming) : undefined;
    if (reread?.ok === false) return jsonError(500, reread.problem);
    const startedMs = performance.now();
    inFlight++;
    try {
      const response = await app.fetch(request, { ...env, incoming: reread?.incoming ?? incoming, mount });
      meter.count(outgoing.route, response.status, (performance.now() - startedMs) / 1000);
      if (response.headers.get("content-length") === null && !outgoing.destroyed) {
        streaming.add(env);
        outgoing.once("close", () => streaming.delete(env));
      }
      return response;
    } finally {
      if (--inFlight === 0) onIdle();
    }
  };

  return {
    meter,
    oldRequests,
    capacity: new Capacity(clientsMax),
    connections: 0,
    app: new Hono<{ Bindings: Partial<Bindings> }>().all("*", ({ req, env: { incoming, outgoing } = {} }) =>
      incoming === undefined || outgoing === undefined ? jsonError(500, NO_BINDINGS) : fetch(req.raw, bind(incoming, outgoing)),
    ),
    listener: (incoming, outgoing) => handleRequest({ fetch }, bind(incoming, outgoing)),
    fetch: (request) => fetch(request, { incoming: incomingOf(request), outgoing: noSocket(), client: THIS_PROCESS, isInProcess: true }),
    serve: (given) => {
      app = given;
    },
    abortResponses(matches) {
      for (const { incoming, outgoing } of streaming) if (matches(incoming)) outgoing.destroy();
    },
    async close(deadlineMs) {
      isClosed = true;
      if (inFlight === 0) return;
      let timer: NodeJS.Timeout | undefined;
      await new Promise<void>((resolve) => {
        onIdle = resolve;
        timer = setTimeout(resolve, deadlineMs);
      });
      clearTimeout(timer);
    },
  };
}

function jsonError(status: number, error: string, headers: Record<string, string> = {}): Response {
  return Response.json({ error }, { status, headers });
}

/** Undefined when the URL is not under the mount path. Express removes that path from `url` and keeps the whole in `originalUrl`. */
function splitUrl({ url = "/", originalUrl = url }: IncomingMessage & { readonly originalUrl?: string }, path: string): Bindings["mount"] {
  if (path === "") return { url, path: originalUrl.endsWith(url) ? originalUrl.slice(0, -url.length) : "" };
  if (!originalUrl.startsWith(path)) return undefined;
  const rest = originalUrl.slice(path.length);
  if (rest === "" || rest.startsWith("?")) return { url: `/${rest}`, path };
  return rest.startsWith("/") ? { url: rest, path } : undefined;
}

/** The same request as Node would present it if it had come over loopback. */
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

const NO_BINDINGS = "the program must be served by @hono/node-server: the node needs the raw request";
const NON_LOCAL_MESSAGES =
  "without a cluster key this node answers its own machine only: give createNode a clusterKeyFile, or set insecure";

/** Stands in for Node's response in `node.fetch`. Nothing is buffered for a socket, so "close" listeners run at once. */
function noSocket(): Bindings["outgoing"] {
  const socketless = { removeHeader: () => undefined, once: (_event: string, listener: () => void) => listener() };
  return socketless as unknown as ServerResponse;
}
