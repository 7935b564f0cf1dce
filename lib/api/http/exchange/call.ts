/** The types that connect Hono to the route handlers: what the server passes to the app, and what a handler receives. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { Hono, type Context } from "hono";
import type { Routed } from "../../../net/listener/meter.ts";
import type { Pipelined } from "../../../net/listener/pipelining.ts";
import { HttpError, type HttpResponse } from "./http-response.ts";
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
  /** Set when peers and clients use separate ports. */
  readonly port?: { readonly serves: "clients" | "peers"; readonly other: number };
}

export interface ListenerLoad {
  /** The 503 to send when the listener is over its limits. */
  readonly error: HttpError | undefined;
  /** Runs the work now, or in a later turn of the event loop when many requests are waiting. */
  readonly enqueue: (work: () => void) => void;
}

export interface HttpEnv {
  Bindings: Bindings;
}

/** What a server needs of a Hono app. */
export interface FetchApp {
  readonly fetch: (request: Request, env: Bindings) => Response | Promise<Response>;
}

export interface Call extends Pick<Bindings, "incoming" | "outgoing"> {
  readonly context: Context<HttpEnv>;
  /** The decoded `{key}` of the route's path; "" if it has none. */
  readonly key: string;
  readonly query: ReadonlyMap<string, string>;
  /** The path at which an embedded node is mounted, such as /kv; otherwise "". */
  readonly mount: string;
}

/** Throws HttpError, ApiError or ConcordError to reject the request. */
export type Handler = (call: Call) => HttpResponse | Promise<HttpResponse>;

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

export class InvalidUrlError extends HttpError {}

/** Throws InvalidUrlError. Hono decodes leniently, so the whole URL is checked before its `key` parameter is used. */
export function callOf(context: Context<HttpEnv>): Call {
  const { incoming, outgoing, mount } = context.env;
  const target = checkUrl(rawUrl(context.env));
  if (!target.ok) throw new InvalidUrlError(target.status, target.problem);
  return { context, incoming, outgoing, key: context.req.param("key") ?? "", query: target.query, mount: mount?.path ?? "" };
}
