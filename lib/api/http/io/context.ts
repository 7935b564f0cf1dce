/** Hono's context as the node uses it: what middleware passes to a handler, besides the listener's bindings. */
import { unescape } from "node:querystring";
import { Hono, type Context, type MiddlewareHandler } from "hono";
import type { ErrorFormat } from "../../../net/http/errors.ts";
import type { Bindings } from "../../../net/listener/app.ts";
import type { UnreadBudget } from "./unread-budget.ts";
import { HttpError } from "../../../net/http/errors.ts";
import { checkUrl, pathOf } from "../../../net/http/url.ts";

export interface HttpEnv {
  Bindings: Bindings;
  Variables: {
    /** Set by `parseUrl`. */
    query: ReadonlyMap<string, string>;
    /** Undefined until the request has been admitted to its route. */
    errorFormat: ErrorFormat | undefined;
    unread: UnreadBudget | undefined;
    /** The request's access token has the role `metrics`. */
    mayNotSeeKeys: boolean | undefined;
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
  const sent = c.env.incoming.headers["concord-path"];
  if (typeof sent === "string") checkPath(sent, pathOf(rawUrl(c.env)));
  return next();
};

/** Throws HttpError if a proxy has turned the client's key into another one. */
function checkPath(sent: string, received: string): void {
  if (unescape(sent) === unescape(received)) return;
  const cure = "make it pass the URL on unchanged, in nginx with a proxy_pass that has no path";
  throw new HttpError(400, `a proxy has changed the path ${sent} to ${received}, which names another key; ${cure}`);
}

/** The decoded `{key}` of the route's path; "" if it has none. */
export function keyOf(c: HttpContext): string {
  return c.req.param("key") ?? "";
}
