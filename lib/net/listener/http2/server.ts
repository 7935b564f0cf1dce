/**
 * The HTTP/2 server, with or without TLS. Node implements the protocol and its limits on endless headers, reset floods and invalid frames.
 */
import { constants, createServer, type Http2Session } from "node:http2";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { createHttp2Deadlines, type Http2DeadlinesOptions } from "./deadlines.ts";
import { Http2Request, Http2Response } from "./messages.ts";

export interface Http2Options extends Http2DeadlinesOptions {
  readonly headersBytesMax: number;
  /** Limit on concurrent requests over all connections. */
  readonly requestsMax: number;
  /** The connection arrived over the connection limit, which is still exceeded. */
  readonly isOverLimit: (socket: Socket) => boolean;
  /** `isOverloaded` is true if the listener has too many connections or requests. */
  readonly onRequest: (incoming: Http2Request, outgoing: Http2Response, isOverloaded: boolean) => void;
}

export interface Http2Server {
  /** Serves a connection whose first bytes, already read, are the HTTP/2 preface. */
  take(first: Buffer, socket: Socket): void;
  /** Open connections. */
  readonly connections: number;
  /** Sends GOAWAY: clients finish their requests and send new ones elsewhere. */
  beginShutdown(): void;
  /** Aborts the responses in progress for the matching requests. */
  cut(matches: (incoming: Http2Request) => boolean): void;
  /** Destroys the remaining sessions. */
  end(): void;
}

/** Concurrent requests per connection. */
const STREAMS_MAX = 100;

/** The highest stream id, so that the first GOAWAY rejects no stream. */
const LAST_STREAM = 2 ** 31 - 1;

export function createHttp2(options: Http2Options): Http2Server {
  const { headersBytesMax, requestsMax, isOverLimit, onRequest } = options;
  const deadlines = createHttp2Deadlines(options);
  const sockets = new WeakMap<Http2Session, Socket>();
  let isShuttingDown = false;
  const server = createServer({
    settings: { maxConcurrentStreams: STREAMS_MAX, enablePush: false },
    Http2ServerRequest: Http2Request,
    Http2ServerResponse: Http2Response,
  });
  const begin = (socket: Socket): void => {
    server.once("session", (session: Http2Session) => {
      sockets.set(session, socket);
      deadlines.begin(session);
      if (isShuttingDown) closeAfterResponse(session);
    });
    server.emit("connection", socket);
  };
  server.on("request", (incoming, outgoing) => {
    deadlines.watch(incoming, outgoing);
    if (incoming.headersBytes > headersBytesMax) {
      return options.refuse(incoming, outgoing, 431, `the URL and the headers are larger than ${headersBytesMax} bytes`);
    }
    const socket = sockets.get(incoming.stream.session!);
    onRequest(incoming, outgoing, deadlines.requests > requestsMax || (socket !== undefined && isOverLimit(socket)));
  });
  return {
    take(first, socket) {
      // Only HTTP/1.1 and Redis clients close their side and keep reading.
      socket.allowHalfOpen = false;
      socket.pause().unshift(first);
      // Some clients send the preface without having negotiated h2 in the TLS handshake.
      if ("encrypted" in socket) (socket as TLSSocket).alpnProtocol = "h2";
      begin(socket);
      // The session reads the buffered bytes in the next tick.
      process.nextTick(() => socket.resume());
    },
    get connections() {
      return deadlines.connections;
    },
    beginShutdown() {
      isShuttingDown = true;
      for (const session of deadlines.sessions) closeAfterResponse(session);
    },
    cut: (matches) => deadlines.cut(matches),
    end() {
      for (const session of deadlines.sessions) session.destroy();
    },
  };
}

/** Two GOAWAY frames (RFC 9113, section 6.8), so that a request already in flight is still served. */
function closeAfterResponse(session: Http2Session): void {
  if (session.closed || session.destroyed) return;
  session.goaway(constants.NGHTTP2_NO_ERROR, LAST_STREAM);
  session.ping(() => session.close());
}
