/** Small Hono apps and servers for tests of the HTTP layer that need no node. */
import { createServer } from "node:http";
import type { ExecutionContext } from "ava";
import { admit } from "../../../lib/api/http/admission.ts";
import { registerRoutes } from "../../../lib/api/http/app.ts";
import { createHono, type Handler } from "../../../lib/api/http/io/context.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import type { FetchApp } from "../../../lib/net/listener/app.ts";
import { handleRequest } from "../../../lib/net/listener/adapter.ts";
import { serveDuring } from "../../support/ports.ts";

/** The node's routing and admission middleware, with one handler for every path. */
export function appResponding(handle: Handler): FetchApp {
  const app = createHono();
  registerRoutes(app, (match) => [admit(match), handle]);
  return app;
}

/** Serves the app on a plain HTTP server and returns its URL. */
export async function serveApp(t: ExecutionContext, app: FetchApp): Promise<string> {
  const server = createServer((incoming, outgoing) => handleRequest(app, { incoming, outgoing, client: THIS_PROCESS }));
  return `http://127.0.0.1:${await serveDuring(t, server)}`;
}
