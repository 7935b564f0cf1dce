/**
 * A second address for peers (`--peer-port`, `--peer-host`), so that a firewall can separate them from clients. Both listeners serve the same
 * app, which rejects requests on the wrong port (api/http/admission.ts). The rest of the node sees one server.
 */
import type { Bindings, FetchApp } from "../api/http/exchange/context.ts";
import type { HttpServer } from "../net/listener/server.ts";

export function combineListeners(clients: HttpServer, peers: HttpServer): HttpServer {
  const both = [clients, peers] as const;
  return {
    meter: clients.meter,
    get connections() {
      return clients.connections + peers.connections;
    },
    port: clients.port,
    url: clients.url,
    serve(app, warn) {
      clients.serve(onPort(app, { serves: "clients", other: peers.port }), warn);
      peers.serve(onPort(app, { serves: "peers", other: clients.port }), warn);
    },
    setOtherProtocolHandler: (handler) => clients.setOtherProtocolHandler?.(handler),
    setGrpcHandler: (handler) => clients.setGrpcHandler?.(handler),
    renew: (tls) => both.forEach((server) => server.renew(tls)),
    abortResponses: (shouldAbort) => both.forEach((server) => server.abortResponses(shouldAbort)),
    dropConnections: () => both.forEach((server) => server.dropConnections?.()),
    close: async (deadlineMs) => void (await Promise.all(both.map((server) => server.close(deadlineMs)))),
  };
}

function onPort(app: FetchApp, port: NonNullable<Bindings["port"]>): FetchApp {
  return { fetch: (request, env) => app.fetch(request, { ...env, port }) };
}
