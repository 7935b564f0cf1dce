/**
 * HTTP/2 on the port of HTTP/1.1, with and without TLS, for the same app. Node does the protocol and limits what a client may do to it: headers without end, resets by
 * the thousand, frames that make no sense.
 */
import { constants, createServer, type Http2Session } from "node:http2";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { createHttp2Deadlines, type Http2DeadlinesOptions } from "./deadlines.ts";
import { Http2Request, Http2Response } from "./messages.ts";

export interface Http2Options extends Http2DeadlinesOptions {
  readonly headersBytesMax: number;
  /** Requests of all connections together, beyond which there are too many. */
  readonly requestsMax: number;
  /** There were too many connections when this one came, and there still are. */
  readonly isOver: (socket: Socket) => boolean;
  /** `isTooMuch`: there are too many clients, or requests. */
  readonly onRequest: (incoming: Http2Request, outgoing: Http2Response, isTooMuch: boolean) => void;
}

export interface Http2Server {
  /** Serves a connection whose first bytes, already read, are the HTTP/2 preface. */
  take(first: Buffer, socket: Socket): void;
  /** Open ones. */
  readonly connections: number;
  /** Clients finish what they have asked for, and ask elsewhere from now on. */
  beginShutdown(): void;
  /** Cuts the answers under way to these requests. */
  cut(isOut: (incoming: Http2Request) => boolean): void;
  /** Ends what has not ended. */
  end(): void;
}

/** What a client may ask for at once on one connection. */
const STREAMS_MAX = 100;

/** The highest there is: none is refused yet. */
const LAST_STREAM = 2 ** 31 - 1;

export function createHttp2(options: Http2Options): Http2Server {
  const { headersBytesMax, requestsMax, isOver, onRequest } = options;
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
    onRequest(incoming, outgoing, deadlines.requests > requestsMax || (socket !== undefined && isOver(socket)));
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
    cut: (isOut) => deadlines.cut(isOut),
    end() {
      for (const session of deadlines.sessions) session.destroy();
    },
  };
}

/** In two steps (RFC 9113, section 6.8), so that a request which is on its way now is still answered. */
function closeAfterResponse(session: Http2Session): void {
  if (session.closed || session.destroyed) return;
  session.goaway(constants.NGHTTP2_NO_ERROR, LAST_STREAM);
  session.ping(() => session.close());
}
