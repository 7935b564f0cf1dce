/**
 * Hono middleware that protects a node from foreign web pages, and CORS for the origins that are allowed.
 *
 * A browser lets any page send requests to any address, including a node on the user's machine. Three headers identify such requests:
 * - `Origin` names the page; other programs send none. It must be the node's own page or an allowed origin.
 * - `Host` is the name that the browser resolved. With DNS rebinding a foreign name points to 127.0.0.1, and Origin and Host agree. So a node
 *   that trusts its own machine only accepts names that it knows. (access.ts checks the same for clients on the machine's other addresses.)
 * - `Sec-Fetch-Site` shows that the page's own server proxied the request, as development servers do. Older browsers and plain HTTP omit
 *   it; then the proxy's `X-Forwarded-Host` counts. A page cannot set either header without a preflight.
 */
import type { IncomingMessage } from "node:http";
import { isFromLoopback, isOwnHost } from "../../net/auth/own-machine.ts";
import type { Middleware } from "./io/context.ts";
import { CLOSE, HttpError } from "../../net/http/errors.ts";
import { errorResponse } from "./io/response.ts";

export interface BrowsersOptions {
  /** Origins whose pages may use this node, such as https://app.example.com. */
  readonly allowed: readonly string[];
  /** Clients on this machine need no token. */
  readonly trustsOwnMachine: boolean;
  /** The node's advertised URL. */
  readonly address: string;
}

/** A host name or address with an optional port. Other parsers could read anything else as a different host. */
const HOST = /^(?:[\w.-]*|\[[\da-f:.]+\])(?::\d*)?$/i;

export function guardBrowsers({ allowed, trustsOwnMachine, address }: BrowsersOptions): Middleware {
  const names = new Set([new URL(address).hostname]);
  const isTrusted = (host: string): boolean => !trustsOwnMachine || isOwnHost(host, names);
  const check = (incoming: IncomingMessage): HttpError | undefined => {
    const { host, origin } = incoming.headers;
    if (host !== undefined && !HOST.test(host)) return new HttpError(400, "the request's Host header is not valid");
    if (host !== undefined && !isTrusted(host) && isFromLoopback(incoming))
      return new HttpError(403, unknownHost(host), { headers: CLOSE });
    if (origin === undefined || isSameOrigin(origin, host) || allowed.includes(origin)) return undefined;
    if (isTrusted(origin.replace(/^https?:\/\//, "")) && isProxied(incoming, origin)) return undefined;
    return new HttpError(403, foreignOrigin(origin), { headers: CLOSE });
  };
  return async (c, next) => {
    const error = c.env.isInProcess === true ? undefined : check(c.env.incoming);
    return error === undefined ? next() : errorResponse(c, error);
  };
}

const REQUEST_HEADERS = ["authorization", "content-type", "concord-token", "concord-changed", "if-match", "if-none-match", "last-event-id"];
const EXPOSED_HEADERS =
  "etag, retry-after, concord-token, concord-siblings, concord-expires-in, concord-type, concord-partial, concord-run";

/** `hono/cors` is not used: it treats every OPTIONS request as a preflight, and it awaits before `next()`, which could reorder a pipeline. */
export function cors(allowed: readonly string[]): Middleware {
  return async (c, next) => {
    const { method, headers } = c.env.incoming;
    const { origin, host } = headers;
    if (origin === undefined || !allowed.includes(origin) || isSameOrigin(origin, host)) return next();
    if (method === "OPTIONS" && headers["access-control-request-method"] !== undefined)
      c.res = c.body(null, 204, preflightHeaders(headers));
    else await next();
    c.res.headers.set("access-control-allow-origin", origin);
    c.res.headers.set("access-control-expose-headers", EXPOSED_HEADERS);
    c.res.headers.set("vary", "Origin");
  };
}

/** Any requested header is allowed, because tracing libraries add their own to every request. */
function preflightHeaders(headers: IncomingMessage["headers"]): Record<string, string> {
  const requested = (headers["access-control-request-headers"] ?? "").toLowerCase().split(",");
  const names = requested.map((name) => name.trim()).filter((name) => /^[\w!#$%&'*+.^`|~-]+$/.test(name));
  return {
    "access-control-allow-methods": "GET, HEAD, PUT, POST, DELETE",
    "access-control-allow-headers": [...new Set([...REQUEST_HEADERS, ...names])].join(", "),
    // Two hours, the longest that Chromium caches a preflight.
    "access-control-max-age": "7200",
  };
}

/** Browsers omit the default port in both headers. */
function isSameOrigin(origin: string, host: string | undefined): boolean {
  return host !== undefined && (origin === `http://${host}` || origin === `https://${host}`);
}

/** The page sent the request to its own server, which forwarded it to the node. */
function isProxied({ headers }: IncomingMessage, origin: string): boolean {
  const site = headers["sec-fetch-site"];
  if (site !== undefined) return site === "same-origin";
  const host = headers["x-forwarded-host"];
  return typeof host === "string" && isSameOrigin(origin, host.split(",")[0]!.trim());
}

function foreignOrigin(origin: string): string {
  return `pages of ${JSON.stringify(origin)} may not use this node: start it with --allow-origin, or createNode with allowOrigins`;
}

function unknownHost(host: string): string {
  return `this node is not known as ${JSON.stringify(host)}: use localhost, an IP address, or the name that it was given with --address`;
}
