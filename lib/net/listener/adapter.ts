/** Connects a Hono app to Node's HTTP/1.1 and HTTP/2 servers through @hono/node-server. */
import type { IncomingMessage } from "node:http";
import { getRequestListener, RequestError } from "@hono/node-server";
import type { HttpResponse } from "../../api/http/exchange/http-response.ts";
import type { Bindings, FetchApp } from "../../api/http/exchange/call.ts";
import { errorResponseForPath } from "../../api/http/exchange/api-error.ts";
import { checkUrl, pathOf } from "../../api/http/exchange/url.ts";

/**
 * Replaces the global Request and Response with the adapter's lightweight classes, which halves the CPU time of a small request. Only for a
 * process that Concord owns: the library must not change the globals of the program that embeds it.
 */
export function installLightweightGlobals(): void {
  // The adapter does not export the classes. It installs them when a listener is created.
  getRequestListener(() => undefined, { overrideGlobalObjects: true });
}

/** The listener is created per request because its error handler does not receive the request that failed. */
export function handleRequest(app: FetchApp, env: Bindings): void {
  const { incoming, outgoing } = env;
  const listener = getRequestListener((request) => app.fetch(request, env), {
    // See installLightweightGlobals. Once installed, the lightweight classes are used regardless of this option.
    overrideGlobalObjects: false,
    // HTTP/1.0 needs no Host header.
    hostname: "localhost",
    // On HTTP/2 the adapter's cleanup can reset a stream before its response is flushed; see http2/messages.ts.
    autoCleanupIncoming: incoming.httpVersionMajor !== 2,
    errorHandler(error) {
      const { status, headers, body } = describeError(error, incoming);
      return new Response(body as string, { status, headers });
    },
  });
  void listener(incoming, outgoing);
}

/** The adapter throws RequestError when it cannot build a URL from the request line and the Host header. */
function describeError(error: unknown, { url = "/" }: IncomingMessage): HttpResponse {
  const path = pathOf(url);
  if (!(error instanceof RequestError)) return errorResponseForPath(path, 500, "internal error", {});
  const target = checkUrl(url);
  if (!target.ok) return errorResponseForPath(path, target.status, target.problem, {});
  return errorResponseForPath(path, 400, "the request's Host header is not valid", {});
}
