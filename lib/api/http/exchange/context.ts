/** Hono's context as the node uses it: what the server passes to the app, and what middleware passes to a handler. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { Hono, type Context, type MiddlewareHandler } from "hono";
import type { Envelope } from "../../../core/wire/stream.ts";
import type { Routed } from "../../../net/listener/meter.ts";
import type { Pipelined } from "../../../net/listener/pipelining.ts";
import type { ErrorFormat, HttpError } from "./errors.ts";
import type { UnreadBudget } from "./unread-budget.ts";
import { checkUrl, pathOf } from "./url.ts";

/** `c.env`. Node's own request is needed for the raw URL and for the body of a GET, which a `Request` cannot carry. */
export interface Bindings {
  readonly incoming: IncomingMessage;
  readonly outgoing: ServerResponse & Routed & Pipelined & { omitsContentType?: boolean };
  /** Set when the node is embedded: the path it is mounted at, such as /kv, and the raw URL after that path. */
  readonly mount?: { readonly path: string; readonly url: string };
  /** The request comes from `node.fetch`, not from a socket. */
  readonly isInProcess?: boolean;
  /** Set when the node has its own listener. */
  readonly load?: ListenerLoad;
  /** Set for the request that opens a peer's lasting connection. Without a call, the connection is refused. */
  readonly acceptStream?: (handler: StreamHandler) => void;
  /** Set when peers and clients use separate ports. */
  readonly port?: { readonly serves: "clients" | "peers"; readonly other: number };
}

/** Answers one request of such a connection. A rejection closes the connection. */
export type StreamHandler = (request: Envelope) => Promise<Omit<Envelope, "number">>;

export interface ListenerLoad {
  /** The 503 to send when the listener is over its limits. */
  readonly error: HttpError | undefined;
  /** Runs the work now, or in a later turn of the event loop when many requests are waiting. */
  readonly enqueue: (work: () => void) => void;
}

export interface HttpEnv {
  Bindings: Bindings;
  Variables: {
    /** Set by `parseUrl`. */
    query: ReadonlyMap<string, string>;
    /** Undefined until the request has been admitted to its route. */
    errorFormat: ErrorFormat | undefined;
    unread: UnreadBudget | undefined;
  };
}

export type HttpContext = Context<HttpEnv>;

/** Throws HttpError or ConcordError to reject the request. */
export type Handler = (c: HttpContext) => Response | Promise<Response>;

/** Gives each function the type of a handler, and keeps the names. */
export function namedHandlers<Name extends string>(handlers: Record<Name, Handler>): Record<Name, Handler> {
  return handlers;
}

export type Middleware = MiddlewareHandler<HttpEnv>;

/** What a server needs of a Hono app. */
export interface FetchApp {
  readonly fetch: (request: Request, env: Bindings) => Response | Promise<Response>;
}

/** Percent escapes of ASCII letters. */
const ESCAPED_LETTER = /%(?:[46][1-9a-f]|[57][0-9a])/gi;

/**
 * A Hono app that routes on the raw path. By default Hono routes on the normalised URL, where `/v1/kv/%2e%2e/x` is `/v1/x`, so a request
 * could reach another key or route than the one it names. Percent-encoded letters are decoded for routing, but only under /v1.
 */
export function createHono(): Hono<HttpEnv> {
  return new Hono<HttpEnv>({
    getPath(_request, options) {
      const path = pathOf(rawUrl(options!.env!));
      return path.startsWith("/v1/") ? path.replace(ESCAPED_LETTER, decodeURIComponent) : path;
    },
  });
}

/** The URL as the client sent it, without the mount path. */
export function rawUrl({ incoming, mount }: Pick<Bindings, "incoming" | "mount">): string {
  return mount?.url ?? incoming.url ?? "/";
}

/** Hono decodes leniently, so the whole URL is checked before a handler uses a part of it. */
export const parseUrl: Middleware = (c, next) => {
  c.set("query", checkUrl(rawUrl(c.env)).query);
  return next();
};

/** The decoded `{key}` of the route's path; "" if it has none. */
export function keyOf(c: HttpContext): string {
  return c.req.param("key") ?? "";
}
