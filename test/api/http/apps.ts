/** Small Hono apps and servers for tests of the HTTP layer that need no node. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { ExecutionContext } from "ava";
import { admit } from "../../../lib/api/http/admission.ts";
import { registerRoutes } from "../../../lib/api/http/app.ts";
import type { HttpResponse } from "../../../lib/api/http/exchange/http-response.ts";
import { createHono, type FetchApp } from "../../../lib/api/http/exchange/call.ts";
import { respond } from "../../../lib/api/http/exchange/response.ts";
import { handleRequest } from "../../../lib/net/listener/adapter.ts";

/** The node's routing and admission middleware, with one handler for every path. */
export function appResponding(answerTo: (path: string) => HttpResponse | Promise<HttpResponse>): FetchApp {
  const app = createHono();
  registerRoutes(app, (match) => [admit(match), async (c) => respond(c, await answerTo(c.req.path))]);
  return app;
}

/** Serves the app on a plain HTTP server and returns its URL. */
export async function serveApp(t: ExecutionContext, app: FetchApp): Promise<string> {
  const server = createServer((incoming, outgoing) => handleRequest(app, { incoming, outgoing }));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.teardown(() => {
    server.closeAllConnections();
    server.close();
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
