/**
 * Protects a node from web pages of strangers.
 *
 * A browser lets every page send requests to every address, also to a node on the user's own machine. A node that trusts its own machine
 * could so be written to by any page that its user looks at. Three headers tell us what we need:
 * - `Origin` says from where the page is; programs send none. We refuse the request unless it is the node's own page, or one that the node
 *   was told to allow.
 * - `Host` is the name by which the browser found us. Somebody can make a name of theirs lead to 127.0.0.1 after their page was loaded
 *   ("DNS rebinding"); then Origin and Host agree, and only the strange name gives them away. So a node that trusts its own machine wants a
 *   name that it knows. (Of requests from the machine's other addresses access.ts asks the same, but only of clients: peers may call each
 *   other by any name.)
 * - `Sec-Fetch-Site` tells when a page's own server handed the request on, as development servers do: then Host is the node's, and Origin
 *   the page's. Older browsers and plain HTTP leave it out, and then `X-Forwarded-Host` of that server counts. No page can write either of
 *   them unasked.
 *
 * For pages of allowed origins we answer as CORS wants it (the Fetch standard, section 3.3). They may send any header, since programs that
 * trace requests add their own to each.
 */
import type { IncomingMessage } from "node:http";
import { isFromLoopback, leadsHere } from "../../net/auth/own-machine.ts";
import type { App } from "./app.ts";
import type { FoundCall } from "./find-route.ts";
import { answer, CLOSE, withHeaders, type Answer } from "./exchange/answer.ts";
import { refusalAt } from "./exchange/problem.ts";

export interface BrowsersOptions {
  /** Origins whose pages may use this node, such as https://app.example.com. */
  readonly allowed: readonly string[];
  /** Clients on this machine are trusted because they are there. */
  readonly trustsOwnMachine: boolean;
  /** The URL under which this node is known. */
  readonly address: string;
}

const SENT = ["authorization", "content-type", "concord-token", "if-match", "if-none-match", "last-event-id"];

const PREFLIGHT = {
  "access-control-allow-methods": "GET, HEAD, PUT, POST, DELETE",
  // Two hours, in seconds: Chromium keeps it no longer.
  "access-control-max-age": "7200",
} as const;

const READABLE = "etag, retry-after, concord-token, concord-siblings, concord-expires-in";

export function guardBrowsers(app: App, options: BrowsersOptions): App {
  const allowed = new Set(options.allowed);
  const known = new Set([new URL(options.address).hostname]);
  /** Nearly all requests of a node come by one name, which is looked at once. */
  let lastGood: string | undefined;

  return {
    warn: app.warn,
    answer(call) {
      const { incoming } = call;
      const { host, origin } = sentBy(incoming);
      if (host !== undefined && host !== lastGood) {
        if (!HOST.test(host)) return refusalAt(call.path, 400, "the request's Host header is not valid", {});
        if (!options.trustsOwnMachine || leadsHere(host, known)) lastGood = host;
        else if (isFromLoopback(incoming)) return refuse(call, strangeName(host));
      }
      if (origin === undefined || isOwn(origin, host)) return app.answer(call);
      if (!allowed.has(origin)) {
        const isNear = !options.trustsOwnMachine || leadsHere(hostOf(origin), known);
        return isNear && isHandedOn(incoming, origin) ? app.answer(call) : refuse(call, strangePage(origin));
      }
      const answered = isPreflight(incoming) ? answer(undefined, leaveFor(incoming), 204) : app.answer(call);
      return answered instanceof Promise ? answered.then((given) => openTo(origin, given)) : openTo(origin, answered);
    },
  };
}

/** A name or an address, and perhaps a port. Anything else can be read as another host by whoever looks at it next. */
const HOST = /^(?:[\w.-]*|\[[\da-f:.]+\])(?::\d*)?$/i;

/** Looked for in the raw list: the parsed headers are not made for requests of which nobody asks them. */
function sentBy({ rawHeaders }: IncomingMessage): { readonly host: string | undefined; readonly origin: string | undefined } {
  let host: string | undefined;
  let origin: string | undefined;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i]!;
    if (name.length === 4 && name.toLowerCase() === "host") host ??= rawHeaders[i + 1];
    else if (name.length === 6 && name.toLowerCase() === "origin") origin ??= rawHeaders[i + 1];
  }
  return { host, origin };
}

/** Browsers leave the usual port away in both. */
function isOwn(origin: string, host: string | undefined): boolean {
  return host !== undefined && (origin === `http://${host}` || origin === `https://${host}`);
}

function isPreflight({ method, headers }: IncomingMessage): boolean {
  return method === "OPTIONS" && headers["access-control-request-method"] !== undefined;
}

/** What the page asked for, beside what the routes know. */
function leaveFor({ headers }: IncomingMessage): Record<string, string> {
  const asked = (headers["access-control-request-headers"] ?? "").toLowerCase().split(",");
  const names = asked.map((name) => name.trim()).filter((name) => /^[\w!#$%&'*+.^`|~-]+$/.test(name));
  return { ...PREFLIGHT, "access-control-allow-headers": [...new Set([...SENT, ...names])].join(", ") };
}

/** The page asked its own server, which asks the node. */
function isHandedOn({ headers }: IncomingMessage, origin: string): boolean {
  const site = headers["sec-fetch-site"];
  if (site !== undefined) return site === "same-origin";
  const host = headers["x-forwarded-host"];
  return typeof host === "string" && isOwn(origin, host.split(",")[0]!.trim());
}

/** "null" is the origin of pages that have none. */
function hostOf(origin: string): string {
  return origin.replace(/^https?:\/\//, "");
}

function openTo(origin: string, given: Answer): Answer {
  return withHeaders(given, { "access-control-allow-origin": origin, "access-control-expose-headers": READABLE, vary: "Origin" });
}

/** What follows on the connection may be a body that nobody reads. */
function refuse({ path }: FoundCall, problem: string): Answer {
  return refusalAt(path, 403, problem, CLOSE);
}

function strangePage(origin: string): string {
  return `pages of ${JSON.stringify(origin)} may not use this node: start it with --allow-origin, or createNode with allowOrigins`;
}

function strangeName(host: string): string {
  return `this node is not known as ${JSON.stringify(host)}: use localhost, an IP address, or the name that it was given with --address`;
}
