/**
 * The HTTP server of a node that has a port of its own: Node's server, with limits.
 *
 * - Node's own timeouts are one minute and five, and it looks at them twice a minute. Ours are seconds, so that slow attacks end soon.
 * - The port is taken before the data is opened: when another program has it, we say so at once. Requests that come in between wait.
 * - With TLS we ask everybody for a certificate and let everybody in, because clients have none. access.ts decides what a missing or bad
 *   certificate means for a request, and can say why. TLS sessions are not resumed: on a resumed one OpenSSL says "verified" of a client
 *   that has shown nothing.
 */
import { constants } from "node:crypto";
import { createServer, IncomingMessage } from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { TLS_VERSION_MIN, type TlsTexts } from "../auth/tls-files.ts";
import { assert, ConcordError } from "../../core/errors.ts";
import type { App } from "../../api/http/app.ts";
import { effectOf, findRoute, type FoundCall } from "../../api/http/find-route.ts";
import { CLOSE, RETRY, type Answer } from "../../api/http/exchange/answer.ts";
import { arrivalMsMax, BODY_BYTES_MAX } from "../../api/http/exchange/body.ts";
import { answerParserError, HEADERS_BYTES_MAX } from "./parser-error.ts";
import { createConnectionLimit, createSlices } from "./overload.ts";
import { createDeadlines } from "./deadlines.ts";
import { watchOpenFiles } from "./open-files.ts";
import { Meter } from "./meter.ts";
import { refusalAt } from "../../api/http/exchange/problem.ts";
import { send } from "../../api/http/exchange/send.ts";
import { createPipelines, PlacedResponse } from "./pipelining.ts";
import { CALL_CODES, isCall, refuseCall, type TakeCall } from "./http2/calls.ts";
import type { Http2Request, Http2Response } from "./http2/messages.ts";
import { createHttp2 } from "./http2/server.ts";

export interface HttpServerOptions {
  readonly hostname: string;
  /** 0 takes any free one. */
  readonly port: number;
  /** Undefined speaks plain HTTP. */
  readonly tls?: TlsTexts | undefined;
  /** How long a connection without a request is kept. */
  readonly idleMs?: number | undefined;
  /** To count together with another server. */
  readonly meter?: Meter | undefined;
  /** For tests: connections that are served, and that are taken. */
  readonly servedMax?: number;
  readonly connectionsMax?: number;
}

export interface HttpServer {
  readonly meter: Meter;
  /** Open connections. */
  readonly connections: number;
  readonly port: number;
  /** The base URL at which this machine reaches it. */
  readonly url: string;
  /** Answers from now on; called once. */
  serve(app: App): void;
  /** `take` is offered what is no HTTP, and says whether it takes the connection. Only on a port of its own. */
  offerOthers?(take: (error: Error, socket: Socket) => boolean): void;
  /** `take` is given the calls of gRPC. Only on a port of its own. */
  offerCalls?(take: TakeCall): void;
  /** For connections from now on. Those of peers are closed when they are free: others may be believed now. */
  renew(tls: TlsTexts): void;
  /** Cuts the answers under way to these requests. */
  cut(isOut: (incoming: IncomingMessage) => boolean): void;
  /** Takes no new connections, lets requests finish, and cuts what has not after the deadline. */
  close(deadlineMs: number): Promise<void>;
}

export const DEFAULT_HOSTNAME = "127.0.0.1";

/** The headers of a request are one or two packets. */
const HEADERS_TIMEOUT_MS = 5_000;
/** The largest body at the least pace. What comes slower than that is cut long before (deadlines.ts). */
const REQUEST_TIMEOUT_MS = arrivalMsMax(10_000, BODY_BYTES_MAX);
/** A write may wait five seconds for copies, and a client as long for the first round with the peers. */
const HANDLER_TIMEOUT_MS = 10_500;
/**
 * Longer than others keep idle connections, so that it is them who close: a request that comes while we close is lost. Load balancers and
 * proxies usually keep them for a minute, peers for less (transport/http.ts). In a crowd they make room after seconds (deadlines.ts).
 */
const IDLE_MS = 75_000;
/** Each with a request under way: as many durable writes take about a tenth of a second. */
const SERVED_MAX = 900;
/**
 * Those beyond are there for as long as it takes to turn them away (http/overload.ts). A socket takes some 20 KB, and an open file, of which a system
 * may allow fewer (http/open-files.ts).
 */
const CONNECTIONS_MAX = 2_000;
/** Where the system allows few open files: of the connections that there is room for, those that are served. */
const TOLD_SHARE = 0.9;
/** A handshake is one round trip; whoever takes longer holds a socket without having said a word. */
const HANDSHAKE_TIMEOUT_MS = 5_000;
/** Requests kept before there is an app: it takes a second at most. */
const EARLY_MAX = 1_000;

const LIMITS = {
  IncomingMessage,
  ServerResponse: PlacedResponse,
  maxHeaderSize: HEADERS_BYTES_MAX,
  headersTimeout: HEADERS_TIMEOUT_MS,
  requestTimeout: REQUEST_TIMEOUT_MS,
  connectionsCheckingInterval: 1_000,
  noDelay: true,
} as const;

/** HTTP/2 for clients that know it. */
const ALPN = ["h2", "http/1.1"];

const TLS_LIMITS = { ALPNProtocols: ALPN, requestCert: true, rejectUnauthorized: false, handshakeTimeout: HANDSHAKE_TIMEOUT_MS } as const;

function secureContextOf({ cert, key, ca }: TlsTexts) {
  return { cert, key, ca, minVersion: TLS_VERSION_MIN, secureOptions: constants.SSL_OP_NO_TICKET } as const;
}

/** Rejects with `invalid` when the port or the interface cannot be had. */
export async function listenHttp(options: HttpServerOptions): Promise<HttpServer> {
  const { hostname, port, tls, connectionsMax: connectionsWanted = CONNECTIONS_MAX } = options;
  let warn: App["warn"];
  const openFiles = watchOpenFiles({ connectionsWanted, warn: (text) => warn?.(text) });
  const { connectionsMax } = openFiles;
  // Whoever comes when all places are taken is told so, as long as there is room for that.
  const servedMax = Math.min(
    options.servedMax ?? SERVED_MAX,
    connectionsMax === connectionsWanted ? Infinity : connectionsMax * TOLD_SHARE,
  );
  const meter = options.meter ?? new Meter();
  const early: FoundCall[] = [];
  let begin = (call: FoundCall): void => {
    const { incoming, outgoing, route, path } = call;
    if (route?.early !== undefined) send(incoming, outgoing, route.early);
    else if (early.length < EARLY_MAX) early.push(call);
    else send(incoming, outgoing, refusalAt(path, 503, "the data is being opened; try again", RETRY));
  };
  const limits = { ...LIMITS, keepAliveTimeout: options.idleMs ?? IDLE_MS };
  const server = tls === undefined ? createServer(limits) : createTlsServer({ ...limits, ...TLS_LIMITS, ...secureContextOf(tls) });
  server.maxConnections = connectionsMax;
  const deadlines = createDeadlines(server, HANDLER_TIMEOUT_MS, servedMax);
  const connections = (): number => deadlines.connections + http2.connections;
  const limit = createConnectionLimit(server, connections, servedMax);
  const slices = createSlices<FoundCall>((call) => begin(call));
  const pipelines = createPipelines();
  server.on("request", (incoming: IncomingMessage, outgoing: PlacedResponse) => {
    deadlines.watch(outgoing);
    meter.watch(outgoing);
    const call = findRoute(incoming, outgoing);
    const isUrgent = call.route?.urgent === true;
    if (!isUrgent && limit.isOver(incoming.socket)) {
      return send(incoming, outgoing, refusalAt(call.path, 503, "too many connections; try again", { ...RETRY, ...CLOSE }));
    }
    pipelines.enter(incoming.socket, outgoing, effectOf(call), () => (isUrgent ? begin(call) : slices.take(call)));
  });
  const earlyCalls: Parameters<TakeCall>[] = [];
  let takeCall: TakeCall = (...call) => {
    if (earlyCalls.length < EARLY_MAX) earlyCalls.push(call);
    else refuseCall(call[1], CALL_CODES.unavailable, "the data is being opened; try again");
  };
  const http2 = createHttp2({
    headersBytesMax: HEADERS_BYTES_MAX,
    requestsMax: SERVED_MAX,
    handlerMsMax: HANDLER_TIMEOUT_MS,
    isCrowded: () => connections() >= servedMax,
    refuse: (...[incoming, outgoing, status, problem]) => {
      if (isCall(incoming)) return refuseCall(outgoing, status === 431 ? CALL_CODES.tooLarge : CALL_CODES.deadlineExceeded, problem);
      const call = asHttp1(incoming, outgoing);
      send(call.incoming, call.outgoing, refusalAt(incoming.url, status, problem, RETRY));
    },
    isOver: (socket) => limit.isOver(socket),
    onRequest(given, answered, isTooMuch) {
      const { incoming, outgoing } = asHttp1(given, answered);
      meter.watch(outgoing);
      if (isCall(given)) return takeCall(given, answered, isTooMuch);
      const call = findRoute(incoming, outgoing);
      if (call.route?.urgent === true) return begin(call);
      if (!isTooMuch) return slices.take(call);
      send(incoming, outgoing, refusalAt(call.path, 503, "too many requests; try again", RETRY));
    },
  });
  server.on("connection", () => slices.hurry());
  server.on("drop", () => {
    meter.droppedConnections++;
    openFiles.turnedAway();
  });
  let takeOther = (_error: Error, _socket: Socket): boolean => false;
  server.on("clientError", (error: Error, socket: Socket) => {
    if (http2.take(error, socket) || takeOther(error, socket)) return;
    const status = answerParserError(error, socket, deadlines.answering(socket));
    if (status !== undefined) meter.count(undefined, status, 0);
  });
  await new Promise<void>((resolve, reject) => {
    const fail = (error: NodeJS.ErrnoException): void => {
      deadlines.stop();
      openFiles.stop();
      reject(listenError(error, hostname, port));
    };
    server.once("error", fail);
    // As many may wait to be taken: whoever finds that queue full tries again after a second.
    server.listen(port, hostname, connectionsMax, () => {
      // From now on it is one connection that could not be taken, and no reason to end.
      server.off("error", fail).on("error", (error) => openFiles.refused(error));
      resolve();
    });
  });

  const taken = (server.address() as AddressInfo).port;
  return {
    meter,
    get connections() {
      return connections();
    },
    port: taken,
    url: `${tls === undefined ? "http" : "https"}://${reachable(hostname)}:${taken}`,
    serve(app) {
      ({ warn } = app);
      begin = (call) => {
        const { incoming, outgoing } = call;
        const given = app.answer(call);
        if (given instanceof Promise) void given.then((answer: Answer) => send(incoming, outgoing, answer));
        else send(incoming, outgoing, given);
      };
      for (const call of early.splice(0)) begin(call);
    },
    offerOthers: (take) => void (takeOther = take),
    offerCalls(take) {
      takeCall = take;
      for (const call of earlyCalls.splice(0)) take(...call);
    },
    renew(renewed) {
      assert(tls !== undefined, "only a server with TLS has a certificate to renew");
      (server as TlsServer).setSecureContext(secureContextOf(renewed));
      // Clients show no certificate, and a request of theirs would be lost.
      deadlines.each((socket) => (socket as TLSSocket).authorized && deadlines.part(socket));
    },
    cut(isOut) {
      deadlines.each((socket, outgoing) => outgoing !== undefined && isOut(outgoing.req) && socket.destroy());
      http2.cut(({ headers }) => isOut({ headers } as IncomingMessage));
    },
    async close(deadlineMs) {
      // A client that goes on using its connection would have it closed under its next request.
      deadlines.sayGoodbye();
      http2.sayGoodbye();
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      // A connection whose request ends now would stay open for the next one.
      const sweep = setInterval(() => server.closeIdleConnections(), 20);
      const deadline = setTimeout(() => {
        server.closeAllConnections();
        http2.end();
      }, deadlineMs);
      await closed;
      clearInterval(sweep);
      clearTimeout(deadline);
      deadlines.stop();
      openFiles.stop();
    },
  };
}

/** They are like those of HTTP/1.1 in all that is used of them (http2/messages.ts). */
function asHttp1(
  incoming: Http2Request,
  outgoing: Http2Response,
): { readonly incoming: IncomingMessage; readonly outgoing: PlacedResponse } {
  return { incoming: incoming as unknown as IncomingMessage, outgoing: outgoing as unknown as PlacedResponse };
}

/** An interface as a URL names it; all interfaces are reached at the machine itself. */
function reachable(hostname: string): string {
  if (hostname === "0.0.0.0" || hostname === "::") return "localhost";
  return hostname.includes(":") ? `[${hostname}]` : hostname;
}

function listenError(error: NodeJS.ErrnoException, hostname: string, port: number): ConcordError {
  const why: Readonly<Record<string, string>> = {
    EADDRINUSE: `port ${port} is taken already: stop the program that listens there, or choose another port`,
    EACCES: `port ${port} may not be used by this user: choose one over 1023`,
    EADDRNOTAVAIL: `${hostname} is not an address of this machine`,
    ENOTFOUND: `${hostname} is not an address of this machine`,
  };
  return new ConcordError("invalid", why[error.code ?? ""] ?? `cannot listen on ${hostname}:${port}: ${error.message}`, { cause: error });
}
