/**
 * HTTP/2 on the port of HTTP/1.1, with and without TLS, for the same app. Node does the protocol and limits what a client may do to it: headers without end, resets by
 * the thousand, frames that make no sense.
 */
import { constants, createServer, type Http2Session } from "node:http2";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { takeFromHttp } from "../hand-off.ts";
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
  /** Takes a connection that HTTP/1.1 gave up on, if it speaks HTTP/2. */
  take(error: Error, socket: Socket): boolean;
  /** Open ones. */
  readonly connections: number;
  /** Clients finish what they have asked for, and ask elsewhere from now on. */
  sayGoodbye(): void;
  /** Cuts the answers under way to these requests. */
  cut(isOut: (incoming: Http2Request) => boolean): void;
  /** Ends what has not ended. */
  end(): void;
}

/** With these letters a connection of HTTP/2 begins. */
const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "latin1");

/** What a client may ask for at once on one connection. */
const STREAMS_MAX = 100;

/** The highest there is: none is refused yet. */
const LAST_STREAM = 2 ** 31 - 1;

export function createHttp2(options: Http2Options): Http2Server {
  const { headersBytesMax, requestsMax, isOver, onRequest } = options;
  const deadlines = createHttp2Deadlines(options);
  const sockets = new WeakMap<Http2Session, Socket>();
  let isLeaving = false;
  const server = createServer({
    settings: { maxConcurrentStreams: STREAMS_MAX, enablePush: false },
    Http2ServerRequest: Http2Request,
    Http2ServerResponse: Http2Response,
  });
  const begin = (socket: Socket): void => {
    server.once("session", (session: Http2Session) => {
      sockets.set(session, socket);
      deadlines.begin(session);
      if (isLeaving) partWith(session);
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
    take(error, socket) {
      const first = firstOfHttp2(error, socket);
      if (first === undefined) return false;
      takeFromHttp(socket);
      socket.on("error", () => socket.destroy());
      if (socket.destroyed) return true;
      // HTTP/1.1 has left it open for clients that send no more and still read, which with HTTP/2 nobody does.
      socket.allowHalfOpen = false;
      // Read again, by HTTP/2.
      socket.pause();
      socket.unshift(first);
      // Some clients do not say it in the handshake, and then with these first bytes.
      if ("encrypted" in socket) (socket as TLSSocket).alpnProtocol = "h2";
      begin(socket);
      // HTTP/2 takes what was put back in the next tick, and then what comes.
      process.nextTick(() => socket.resume());
      return true;
    },
    get connections() {
      return deadlines.connections;
    },
    sayGoodbye() {
      isLeaving = true;
      for (const session of deadlines.sessions) partWith(session);
    },
    cut: (isOut) => deadlines.cut(isOut),
    end() {
      for (const session of deadlines.sessions) session.destroy();
    },
  };
}

/** The parser of HTTP/1.1 stops at the end of the preface. `error`: what it gave up with. */
function firstOfHttp2(error: Error, socket: Socket): Buffer | undefined {
  const { code, rawPacket: packet } = error as { readonly code?: string; readonly rawPacket?: Buffer };
  if (code !== "HPE_PAUSED_H2_UPGRADE" || packet === undefined) return undefined;
  // It may have come in several packets, and this is the last of them.
  const first = Buffer.concat([PREFACE.subarray(0, socket.bytesRead - packet.length), packet]);
  // Behind a request of HTTP/1.1 it is nonsense.
  return first.length === socket.bytesRead && first.indexOf(PREFACE) === 0 ? first : undefined;
}

/** In two steps (RFC 9113, section 6.8), so that a request which is on its way now is still answered. */
function partWith(session: Http2Session): void {
  if (session.closed || session.destroyed) return;
  session.goaway(constants.NGHTTP2_NO_ERROR, LAST_STREAM);
  session.ping(() => session.close());
}
