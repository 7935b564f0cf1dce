/** Connects a Hono app to Node's HTTP/1.1 and HTTP/2 servers through @hono/node-server. */
import { getRequestListener, RequestError } from "@hono/node-server";
import type { Bindings, FetchApp } from "./app.ts";
import { errorFormatOf, formatError, HttpError } from "../http/errors.ts";
import { checkUrl, pathOf } from "../http/url.ts";

/**
 * Replaces the global Request and Response with the adapter's lightweight classes. On three nodes this saves 30% of the CPU time of a GET,
 * and 20% of that of a PUT. Only for a process that Concord owns: the library must not change the globals of the program that embeds it.
 */
export function installLightweightGlobals(): void {
  // The adapter does not export the classes. It installs them when a listener is created.
  getRequestListener(() => undefined, { overrideGlobalObjects: true });
}

/** The listener is created per request because its error handler does not receive the request that failed. */
export function handleRequest(app: FetchApp, env: Bindings): void {
  const { incoming, outgoing } = env;
  const url = incoming.url ?? "/";
  // Newer versions of the adapter refuse an escaped `..`, which is a valid key. Routes use the raw target, and never the adapter's URL.
  if (url.includes("%2")) Object.assign(incoming, { url: url.replace(/%2e/gi, "%252e") });
  const fetch = (request: Request) => {
    Object.assign(incoming, { url });
    return app.fetch(request, env);
  };
  const listener = getRequestListener(fetch, {
    // See installLightweightGlobals. Once installed, the lightweight classes are used regardless of this option.
    overrideGlobalObjects: false,
    // HTTP/1.0 needs no Host header.
    hostname: "localhost",
    // On HTTP/2 the adapter's cleanup can reset a stream before its response is flushed; see http2/messages.ts.
    autoCleanupIncoming: incoming.httpVersionMajor !== 2,
    errorHandler(error) {
      const { status, message } = error instanceof RequestError ? whyInvalid(url) : { status: 500, message: "internal error" };
      const { text, headers } = formatError(new HttpError(status, message), errorFormatOf(pathOf(url)));
      return new Response(text, { status, headers });
    },
  });
  void listener(incoming, outgoing);
}

/** The adapter throws RequestError when it cannot build a URL from the request line and the Host header. */
function whyInvalid(url: string): HttpError {
  try {
    checkUrl(url);
    return new HttpError(400, "the request's Host header is not valid");
  } catch (error) {
    return error as HttpError;
  }
}
