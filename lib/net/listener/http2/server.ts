/**
 * The HTTP/2 server, with or without TLS. Node implements the protocol and its limits on endless headers, reset floods and invalid frames.
 */
import { constants, createServer, type Http2Session, type ServerHttp2Stream } from "node:http2";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { EXPIRED } from "../../../core/interface/requester.ts";
import { isClientWrite } from "../../http/url.ts";
import type { Admit, Refuse, Slots } from "../capacity.ts";
import { TOOK_TOO_LONG, type Deadlines, type Wait, type Watched } from "../deadlines.ts";
import type { OldRequests } from "../old-requests.ts";
import { Http2Request, Http2Response, STREAM_WINDOW_BYTES } from "./messages.ts";
import { StreamPool } from "./stream-pool.ts";
import { REQUESTS_BYTES_MAX, WaitingRequests } from "./waiting.ts";

export interface Http2Options {
  readonly deadlines: Deadlines;
  readonly oldRequests: OldRequests;
  /** Sends an error response instead of the app. */
  readonly refuse: (incoming: Http2Request, outgoing: Http2Response, status: 408 | 431 | 503 | 504, message: string) => void;
  readonly headersBytesMax: number;
  /** The concurrent requests of all connections. */
  readonly requests: Slots;
  readonly connections: Slots;
  /** Defined if the connection arrived over the connection limit, which is still exceeded. */
  readonly refusalOf: (socket: Socket) => Refuse | undefined;
  readonly onRequest: (incoming: Http2Request, outgoing: Http2Response, admit: Admit) => void;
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
}

/** The streams of a connection share it. HTTP/2's default of 64 KiB allows only 0.8 MB/s at a round trip of 80 ms. */
const WINDOW_BYTES = 4 * 1024 * 1024;

/** The highest stream id, so that the first GOAWAY rejects no stream. */
const LAST_STREAM = 2 ** 31 - 1;

/** A request that arrives later after the first GOAWAY is refused, which tells its client that it may be repeated. */
const ROUND_TRIP_MS_MAX = 500;

/** For the client to read the last response. A socket that is closed earlier answers further frames with a reset, which discards it. */
const LINGER_MS = 1_000;

/** gRPC clients keep their connection between calls, and reconnect after a GOAWAY. */
const IDLE_MS = 300_000;

/** A connection, which waits for a request while it is idle, and is pinged while it is busy. */
class Session implements Watched {
  readonly idleMsMax = IDLE_MS;
  readonly socket: Socket;
  /** Requests that have begun and that have ended. */
  begun = 0;
  ended = 0;
  /** The client has been told, or will be, that no further request runs. */
  isClosing = false;
  /** It has arrived over the limit on HTTP/2 connections. */
  isExcess = false;
  readonly #session: Http2Session;
  /** The progress of each open stream, oldest first. */
  readonly #queue: { steps: number }[] = [];
  #pings = 0;
  #pongs = 0;

  constructor(session: Http2Session, socket: Socket) {
    this.#session = session;
    this.socket = socket;
  }

  /** Node.js sends responses in the order of their requests. So a stream also makes progress while an older one does. */
  follow(stream: ServerHttp2Stream): { readonly steps: number } {
    const own = { steps: 0 };
    const queue = this.#queue;
    const step = (): void => queue.slice(queue.indexOf(own)).forEach((progress) => progress.steps++);
    queue.push(own);
    stream.on("drain", step).once("close", () => {
      step();
      queue.splice(queue.indexOf(own), 1);
    });
    return own;
  }

  wait(): Wait {
    return this.begun === this.ended ? { reason: "request", progress: this.begun } : { reason: "ping", progress: this.#pings };
  }

  expire(reason: Wait["reason"]): void {
    if (reason === "request") this.close();
    else if (this.#pings++ > this.#pongs || this.#session.destroyed) this.#session.destroy();
    else this.#session.ping(() => this.#pongs++);
  }

  /** Two GOAWAY frames (RFC 9113, section 6.8), so that a request already in flight is still served. */
  closeAfterResponse(): void {
    if (this.#isEnding) return;
    this.#session.goaway(constants.NGHTTP2_NO_ERROR, LAST_STREAM);
    this.#session.ping(() => this.close());
    // After a GOAWAY, Node stops reading a connection that has no open request, and so never sees the pong.
    setTimeout(() => this.close(), ROUND_TRIP_MS_MAX).unref();
  }

  /**
   * Node.js 24.16 uses freed memory, and may crash, if a request arrives after `session.close()` but before its GOAWAY has been sent.
   * So the GOAWAY gets a whole iteration of the event loop first.
   */
  close(): void {
    if (this.#isEnding) return;
    this.isClosing = true;
    this.#session.goaway();
    setImmediate(() => setImmediate(() => this.#session.close()));
  }

  get #isEnding(): boolean {
    return this.isClosing || this.#session.closed || this.#session.destroyed;
  }
}

export function createHttp2(options: Http2Options): Http2Server {
  const { deadlines, oldRequests, headersBytesMax, requests, connections, refusalOf, onRequest, refuse } = options;
  const sessions = new Map<Http2Session, Session>();
  const open = new Set<Http2Response>();
  const waiting = new WaitingRequests(requests);
  deadlines.watch(waiting);
  const pool = new StreamPool(REQUESTS_BYTES_MAX);
  let isShuttingDown = false;
  const server = createServer({
    settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
    Http2ServerRequest: Http2Request,
    Http2ServerResponse: Http2Response,
  });
  const begin = (socket: Socket): void => {
    server.updateSettings({ maxConcurrentStreams: pool.nextLimit });
    server.once("session", (session: Http2Session) => {
      pool.add(session);
      session.setLocalWindowSize(WINDOW_BYTES);
      const watched = new Session(session, socket);
      sessions.set(session, watched);
      watched.isExcess = sessions.size > connections.max;
      session.once("close", deadlines.watch(watched)).once("close", () => sessions.delete(session));
      socket.on(EXPIRED, () => watched.close());
      if (isShuttingDown) watched.closeAfterResponse();
    });
    server.emit("connection", socket);
  };
  server.on("request", (incoming, outgoing) => {
    const session = sessions.get(incoming.stream.session!);
    if (session === undefined) return;
    if (session.isClosing) {
      // A refusal in the middle of Node's read would cause the crash that `Session.close` avoids.
      setImmediate(() => incoming.stream.close(constants.NGHTTP2_REFUSED_STREAM));
      return;
    }
    outgoing.client = oldRequests.clientOf(session.socket, { isGone: () => outgoing.closed });
    open.add(outgoing);
    session.begun++;
    pool.onRequest(incoming.stream.session!, session.begun - session.ended);
    outgoing.stream.once("close", deadlines.watch(watchStream(outgoing, session, waiting, refuse))).once("close", () => {
      open.delete(outgoing);
      session.ended++;
    });
    if (incoming.headersBytes > headersBytesMax) {
      return refuse(incoming, outgoing, 431, `the URL and the headers are larger than ${headersBytesMax} bytes`);
    }
    const refusal = session.isExcess && sessions.size > connections.max ? connections.refuse : undefined;
    onRequest(incoming, outgoing, () => refusal ?? refusalOf(session.socket) ?? waiting.takeSlot(incoming));
  });
  return {
    take(first, socket) {
      // Only HTTP/1.1 and Redis clients close their side and keep reading.
      socket.allowHalfOpen = false;
      // After a GOAWAY, Node ends its side and waits for the client's end without a limit. It may also have stopped reading by then.
      socket.once("finish", () => setTimeout(() => socket.destroy(), LINGER_MS).unref());
      socket.pause().unshift(first);
      // Some clients send the preface without having negotiated h2 in the TLS handshake.
      if ("encrypted" in socket) (socket as TLSSocket).alpnProtocol = "h2";
      begin(socket);
      // The session reads the buffered bytes in the next tick.
      process.nextTick(() => socket.resume());
    },
    get connections() {
      return sessions.size;
    },
    beginShutdown() {
      isShuttingDown = true;
      for (const session of sessions.values()) session.closeAfterResponse();
    },
    cut(matches) {
      for (const { req, stream } of open) if (matches(req)) stream.close(constants.NGHTTP2_CANCEL);
    },
  };
}

function watchStream(outgoing: Http2Response, session: Session, waiting: WaitingRequests, refuse: Http2Options["refuse"]): Watched {
  const { stream, req: incoming } = outgoing;
  const own = session.follow(stream);
  return {
    wait() {
      if (stream.writableLength > 0) return { reason: "reader", progress: own.steps - stream.writableLength, mayPause: outgoing.mayPause };
      if (outgoing.isStreamingCall || waiting.has(incoming)) return { reason: "nothing", progress: 0 };
      if (stream.state.remoteClose === 0) return { reason: "body", progress: 0, bytes: incoming.connectionBytes };
      return { reason: outgoing.headersSent ? "nothing" : "handler", progress: 0, bytes: incoming.bytesReceived };
    },
    expire(reason) {
      if (outgoing.headersSent) stream.close(constants.NGHTTP2_CANCEL);
      else if (reason === "body") refuse(incoming, outgoing, 408, "the request took too long to arrive");
      else refuse(incoming, outgoing, isClientWrite(incoming.method, incoming.url) ? 504 : 503, TOOK_TOO_LONG);
    },
  };
}
