/**
 * A second address for the peers of a node (`--peer-port`, `--peer-host`), so that a firewall can part them from clients: one server for each, and what
 * is for the others is refused there, with a word on where it is answered.
 *
 * To the rest of the node both are one server.
 */
import type { App } from "../api/http/app.ts";
import { isSigned } from "../net/auth/signature.ts";
import type { FoundCall } from "../api/http/find-route.ts";
import { refusalAt } from "../api/http/exchange/problem.ts";
import type { HttpServer } from "../net/listener/server.ts";

export function partServers(clients: HttpServer, peers: HttpServer): HttpServer {
  const both = [clients, peers] as const;
  const only = (app: App, isWelcome: (call: FoundCall) => boolean, elsewhere: string): App => ({
    ...app,
    answer: (call) => (isWelcome(call) ? app.answer(call) : refusalAt(call.path, 403, elsewhere, {})),
  });
  return {
    meter: clients.meter,
    get connections() {
      return clients.connections + peers.connections;
    },
    port: clients.port,
    url: clients.url,
    serve(app) {
      clients.serve(only(app, (call) => !isOfPeer(call), `peers of this node are answered on port ${peers.port} (--peer-port)`));
      peers.serve(
        only(app, (call) => isOfPeer(call) || isOpen(call), `clients of this node are answered on port ${clients.port} (--port)`),
      );
    },
    offerOthers: (take) => clients.offerOthers?.(take),
    offerCalls: (take) => clients.offerCalls?.(take),
    renew: (tls) => both.forEach((server) => server.renew(tls)),
    cut: (isOut) => both.forEach((server) => server.cut(isOut)),
    close: async (deadlineMs) => void (await Promise.all(both.map((server) => server.close(deadlineMs)))),
  };
}

/** What only peers ask, and what they sign where clients may ask it too. */
function isOfPeer({ route, incoming }: FoundCall): boolean {
  if (route?.who === "peer") return true;
  return route !== undefined && /^peer or /.test(route.who) && isSigned(incoming.headers.authorization ?? "");
}

/** Is it there, and does it live: whoever watches over the network asks on both. */
function isOpen({ route }: FoundCall): boolean {
  return route?.who === "anybody" && route.urgent === true;
}
