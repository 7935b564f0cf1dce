/**
 * Ends HTTP/1.1 requests that make no progress. One timer checks all connections once a second.
 *
 * Progress counts, not elapsed time: a large response may take minutes while its client keeps reading, and a large body may arrive over a
 * slow link. A client that stops reading, or only sends an occasional byte, is disconnected.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Server, Socket } from "node:net";
import { arrivalMsMax } from "../../api/http/exchange/body.ts";

interface ConnectionState {
  /** The latest request, until it has arrived completely. */
  incoming: IncomingMessage | undefined;
  /** Checks that found the request incomplete, and the socket's `bytesRead` at the first of them. */
  arrivingChecks: number;
  bytesBefore: number;
  outgoing: ServerResponse | undefined;
  /** A request arrived before the previous response was sent. */
  isPipelining: boolean;
  bytesWritten: number;
  /** Checks since the last progress or request. */
  checks: number;
}

const UNUSED: ConnectionState = {
  incoming: undefined,
  arrivingChecks: 0,
  bytesBefore: 0,
  outgoing: undefined,
  isPipelining: false,
  bytesWritten: 0,
  checks: 0,
};

export interface Deadlines {
  /** Call for each new request. */
  watch(outgoing: ServerResponse): void;
  /** Each response now closes its connection, and announces that except to peers. Pipelined requests still get all their responses. */
  beginShutdown(): void;
  /** Iterates over the open connections, each with its response in progress. */
  each(callback: (socket: Socket, outgoing: ServerResponse | undefined) => void): void;
  /** Closes the connection after the current response, or at once if there is none. */
  closeWhenIdle(socket: Socket): void;
  /** The response in progress on this socket. */
  currentResponse(socket: Socket): ServerResponse | undefined;
  /** Open sockets. */
  readonly connections: number;
  stop(): void;
}

const CHECK_EVERY_MS = 1_000;

/** A client that reads nothing for this long has stopped, or its link is too slow to finish. */
const STALLED_MS = 8_000;

/** Base time for a request to arrive; each byte adds to it. Longer than the body reader's timeout, whose error is more specific. */
const ARRIVAL_MS = 10_500;

/** When the listener is full, a connection is closed after this many checks without a request. */
const IDLE_CHECKS_MAX = 2;

const TIMEOUT_BODY = '{"error":"the request took too long; what it wrote, if anything, may be stored"}';
const TIMEOUT_RESPONSE = [
  "HTTP/1.1 503 Service Unavailable",
  "content-type: application/json",
  `content-length: ${TIMEOUT_BODY.length}`,
  "connection: close",
  "",
  TIMEOUT_BODY,
].join("\r\n");

/** With `closeIdleFrom` or more sockets open, idle ones are closed. */
export function createDeadlines(server: Server, limitMs: number, closeIdleFrom = Infinity): Deadlines {
  const sockets = new Map<Socket, ConnectionState>();
  const stalledMs = Math.min(limitMs, STALLED_MS);
  let isShuttingDown = false;
  server.on("connection", (socket: Socket) => {
    sockets.set(socket, { ...UNUSED });
    socket.once("close", () => sockets.delete(socket));
  });

  const check = (): void => {
    for (const [socket, state] of sockets) {
      if (state.incoming !== undefined && isArriving(server, socket, state)) continue;
      if (state.outgoing === undefined) {
        if (++state.checks > IDLE_CHECKS_MAX && sockets.size >= closeIdleFrom) socket.destroy();
        continue;
      }
      // Bodies are written in chunks with backpressure (api/http/exchange/response.ts), so this grows while the client reads.
      const bytesWritten = socket.bytesWritten;
      if (state.outgoing.writableFinished) Object.assign(state, { outgoing: undefined, checks: 0 });
      else if (bytesWritten !== state.bytesWritten) Object.assign(state, { bytesWritten, checks: 0 });
      else if (++state.checks * CHECK_EVERY_MS > (state.outgoing.headersSent ? stalledMs : limitMs)) abort(socket, state.outgoing);
    }
  };
  const timer = setInterval(check, CHECK_EVERY_MS);
  return {
    watch(outgoing) {
      const state = sockets.get(outgoing.req.socket);
      if (state === undefined) return;
      state.incoming = outgoing.req;
      state.arrivingChecks = 0;
      if (outgoing.socket === null) {
        // A pipelined response gets the socket after the earlier ones, so none of those may close the connection.
        state.isPipelining = true;
        if (isShuttingDown && state.outgoing !== undefined) state.outgoing.shouldKeepAlive = true;
        return;
      }
      Object.assign(state, { outgoing, checks: 0 });
      if (isShuttingDown) closeAfterResponse(state);
    },
    beginShutdown() {
      isShuttingDown = true;
      for (const state of sockets.values()) closeAfterResponse(state);
    },
    each(callback) {
      for (const [socket, { outgoing }] of sockets) callback(socket, outgoing?.writableFinished === true ? undefined : outgoing);
    },
    closeWhenIdle(socket) {
      const state = sockets.get(socket);
      if (state?.outgoing === undefined || state.outgoing.writableFinished) socket.destroy();
      else closeAfterResponse(state);
    },
    currentResponse: (socket) => sockets.get(socket)?.outgoing,
    get connections() {
      return sockets.size;
    },
    stop: () => clearInterval(timer),
  };
}

function closeAfterResponse({ outgoing, isPipelining }: ConnectionState): void {
  if (outgoing !== undefined && !isPipelining) outgoing.shouldKeepAlive = false;
}

/** True while only the request's arrival needs checking. Times out a request that arrives too slowly. */
function isArriving(server: Server, socket: Socket, state: ConnectionState): boolean {
  if (state.incoming?.complete !== false) {
    // The handler's timeout starts now.
    if (state.arrivingChecks > 0) state.checks = 0;
    state.incoming = undefined;
    return false;
  }
  if (state.arrivingChecks++ === 0) state.bytesBefore = socket.bytesRead;
  if (state.arrivingChecks * CHECK_EVERY_MS <= arrivalMsMax(ARRIVAL_MS, socket.bytesRead - state.bytesBefore))
    return state.outgoing?.headersSent !== true;
  timeOut(server, socket);
  return true;
}

/** Reports a request that arrives too slowly, in the same way as Node's own request timeout. */
export function timeOut(server: Server, socket: Socket): void {
  const error = Object.assign(new Error("Request timeout"), { code: "ERR_HTTP_REQUEST_TIMEOUT" });
  if (!server.emit("clientError", error, socket)) socket.destroy(error);
}

/** Writes to the socket directly, because the handler may still use the response object later. */
function abort(socket: Socket, outgoing: ServerResponse): void {
  if (outgoing.headersSent) socket.destroy();
  else socket.end(TIMEOUT_RESPONSE, () => socket.destroy());
}
