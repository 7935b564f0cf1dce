/** Hono middleware that decides whether a request is accepted on this port under the current load, and when it starts. */
import { isSigned } from "../../net/auth/signature.ts";
import { turnOf } from "../../net/listener/pipelining.ts";
import type { Bindings } from "../../net/listener/app.ts";
import { TurnQueue } from "../../runtime/turns.ts";
import type { Middleware } from "./io/context.ts";
import { CLOSE, HttpError, RETRY } from "../../net/http/errors.ts";
import { errorResponse } from "./io/response.ts";
import { onlyWrites, type Route, type RouteMatch } from "./routes.ts";

/** One poll can deliver a request from every connection, and Node would handle all of them first. */
const requests = new TurnQueue({ startsPromises: false });

/** Monitoring does not wait behind them. It takes turns too, because our client asks for the status beside each watch. */
const reports = new TurnQueue({ startsPromises: false });

/** No middleware before this one may await anything: pipelined requests must reach it in the order in which they arrived. */
export function admit(match: RouteMatch): Middleware {
  const isUrgent = match.route?.urgent === true;
  const neverWaits = isUrgent && (match.route.who === "peer" || match.route.who === "anybody");
  const queue = isUrgent ? reports : requests;
  return async (c, next) => {
    const { incoming, outgoing, port, isInProcess } = c.env;
    const isForClients = !isUrgent && match.route?.who !== "peer" && port?.serves !== "peers";
    const decision = isForClients ? c.env.admit?.() : undefined;
    const refuse = decision instanceof Promise ? await decision : decision;
    if (refuse !== undefined) {
      // Refused clients may retry at once. Answered ahead of the queue, they would keep it waiting for the backlog of connections to end.
      await new Promise<void>((resolve) => queue.run(resolve));
      return errorResponse(c, new HttpError(503, refuse(), { headers: { ...RETRY, ...CLOSE } }));
    }
    const wrongPort = checkPort(match.route, c.env);
    if (wrongPort !== undefined) return errorResponse(c, new HttpError(403, wrongPort));
    const { socket } = incoming;
    const turn = turnOf(socket, outgoing, onlyWrites(match, incoming.method));
    if (turn !== undefined) {
      await turn;
      if (socket.destroyed) return errorResponse(c, new HttpError(400, "the connection closed before the request started"));
    }
    return neverWaits || isInProcess === true ? next() : new Promise<void>((resolve) => queue.run(() => resolve(next())));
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
