/** Hono middleware that decides whether a request is accepted on this port under the current load, and when it starts. */
import type { MiddlewareHandler } from "hono";
import { isSigned } from "../../net/auth/signature.ts";
import { createPipelines } from "../../net/listener/pipelining.ts";
import type { Bindings, HttpEnv } from "./exchange/call.ts";
import { reject } from "./exchange/response.ts";
import { effectOf, type Route, type RouteMatch } from "./routes.ts";

const pipelines = createPipelines();

/** No middleware before this one may await anything: pipelined requests must reach it in the order in which they arrived. */
export function admit(match: RouteMatch): MiddlewareHandler<HttpEnv> {
  const isUrgent = match.route?.urgent === true;
  return async (c, next) => {
    const { incoming, outgoing } = c.env;
    const load = isUrgent ? undefined : c.env.load;
    if (load?.error !== undefined) return reject(c, load.error.status, load.error.message, load.error.headers);
    const wrongPort = checkPort(match.route, c.env);
    if (wrongPort !== undefined) return reject(c, 403, wrongPort);
    try {
      return await new Promise<void>((resolve) => {
        const start = (): void => resolve(next());
        pipelines.enter(
          incoming.socket,
          outgoing,
          effectOf(match, incoming.method),
          load === undefined ? start : () => load.enqueue(start),
        );
      });
    } finally {
      // A streamed body is still reading from the store, so later writes on this connection wait for its end.
      if (c.get("isStreaming") === true && !outgoing.destroyed) outgoing.once("close", () => outgoing.place?.finish());
      else outgoing.place?.finish();
    }
  };
}

/** With `--peer-port`, each port rejects the requests that belong on the other. Health checks work on both. */
function checkPort(route: Route | undefined, { port, incoming }: Bindings): string | undefined {
  if (port === undefined) return undefined;
  const isFromPeer =
    route?.who === "peer" || (route?.who.startsWith("peer or ") === true && isSigned(incoming.headers.authorization ?? ""));
  if (port.serves === "clients") return isFromPeer ? `peers of this node must use port ${port.other} (--peer-port)` : undefined;
  const isHealthCheck = route?.who === "anybody" && route.urgent === true;
  return isFromPeer || isHealthCheck ? undefined : `clients of this node must use port ${port.other} (--port)`;
}
