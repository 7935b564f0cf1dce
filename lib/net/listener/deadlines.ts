/**
 * Ends requests that make no progress. One timer looks at all of them once a second.
 *
 * What counts is progress, not the time that has passed: a large answer may take minutes as long as its client goes on reading, and a large
 * body may take as long as a slow line needs. A client that has stopped reading, or sends a byte now and then, is cut off.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Server, Socket } from "node:net";
import { arrivalMsMax } from "../../api/http/exchange/body.ts";

interface Watched {
  /** The last request, until its end was seen. */
  incoming: IncomingMessage | undefined;
  /** Checks at which that had not come, and what the connection had brought at the first of them. */
  arrivingChecks: number;
  bytesBefore: number;
  outgoing: ServerResponse | undefined;
  /** A request came before the one ahead of it was answered. */
  isPipelining: boolean;
  bytesWritten: number;
  /** Checks since the socket was last seen to move, or to have a request. */
  checks: number;
}

const UNUSED: Watched = {
  incoming: undefined,
  arrivingChecks: 0,
  bytesBefore: 0,
  outgoing: undefined,
  isPipelining: false,
  bytesWritten: 0,
  checks: 0,
};

export interface Deadlines {
  /** A request has come. */
  watch(outgoing: ServerResponse): void;
  /** From now on each answer is the last on its connection, and says so, except to peers. A client that sends ahead gets all its answers. */
  beginShutdown(): void;
  /** Each open connection, with the response under way on it. */
  each(visit: (socket: Socket, outgoing: ServerResponse | undefined) => void): void;
  /** Answers what is under way, and is closed then; at once when there is nothing. */
  closeWhenIdle(socket: Socket): void;
  /** The response under way on this socket. */
  answering(socket: Socket): ServerResponse | undefined;
  /** Open sockets. */
  readonly connections: number;
  stop(): void;
}

const CHECK_EVERY_MS = 1_000;

/** A client that has taken nothing of its answer for so long has stopped reading, or has a line on which the rest would not arrive either. */
const STALLED_MS = 8_000;

/** What a request may take to arrive beside what its bytes buy: more than whoever reads its body waits (body.ts), and can say so. */
const ARRIVAL_MS = 10_500;

/** Checks in a row at which a connection has no request, after which it makes room for others when there is a crowd. */
const IDLE_CHECKS_MAX = 2;

const LATE = '{"error":"the request took too long; what it wrote, if anything, may be stored"}';
const LATE_ANSWER = [
  "HTTP/1.1 503 Service Unavailable",
  "content-type: application/json",
  `content-length: ${LATE.length}`,
  "connection: close",
  "",
  LATE,
].join("\r\n");

/** From `crowdFrom` sockets on, those that do nothing are closed. */
export function createDeadlines(server: Server, limitMs: number, crowdFrom = Infinity): Deadlines {
  const sockets = new Map<Socket, Watched>();
  const stalledMs = Math.min(limitMs, STALLED_MS);
  let isShuttingDown = false;
  server.on("connection", (socket: Socket) => {
    sockets.set(socket, { ...UNUSED });
    socket.once("close", () => sockets.delete(socket));
  });

  const check = (): void => {
    for (const [socket, watched] of sockets) {
      if (watched.incoming !== undefined && isArriving(server, socket, watched)) continue;
      if (watched.outgoing === undefined) {
        if (++watched.checks > IDLE_CHECKS_MAX && sockets.size >= crowdFrom) socket.destroy();
        continue;
      }
      // Bodies are written in chunks with backpressure (api/http/exchange/response.ts), so this grows while the client reads.
      const bytesWritten = socket.bytesWritten;
      if (watched.outgoing.writableFinished) Object.assign(watched, { outgoing: undefined, checks: 0 });
      else if (bytesWritten !== watched.bytesWritten) Object.assign(watched, { bytesWritten, checks: 0 });
      else if (++watched.checks * CHECK_EVERY_MS > (watched.outgoing.headersSent ? stalledMs : limitMs)) cut(socket, watched.outgoing);
    }
  };
  const timer = setInterval(check, CHECK_EVERY_MS);
  return {
    watch(outgoing) {
      const watched = sockets.get(outgoing.req.socket);
      if (watched === undefined) return;
      watched.incoming = outgoing.req;
      watched.arrivingChecks = 0;
      if (outgoing.socket === null) {
        // It gets its socket when the answers before it are on their way: none of those may be the last.
        watched.isPipelining = true;
        if (isShuttingDown && watched.outgoing !== undefined) watched.outgoing.shouldKeepAlive = true;
        return;
      }
      Object.assign(watched, { outgoing, checks: 0 });
      if (isShuttingDown) closeAfterResponse(watched);
    },
    beginShutdown() {
      isShuttingDown = true;
      for (const watched of sockets.values()) closeAfterResponse(watched);
    },
    each(visit) {
      for (const [socket, { outgoing }] of sockets) visit(socket, outgoing?.writableFinished === true ? undefined : outgoing);
    },
    closeWhenIdle(socket) {
      const watched = sockets.get(socket);
      if (watched?.outgoing === undefined || watched.outgoing.writableFinished) socket.destroy();
      else closeAfterResponse(watched);
    },
    answering: (socket) => sockets.get(socket)?.outgoing,
    get connections() {
      return sockets.size;
    },
    stop: () => clearInterval(timer),
  };
}

function closeAfterResponse({ outgoing, isPipelining }: Watched): void {
  if (outgoing !== undefined && !isPipelining) outgoing.shouldKeepAlive = false;
}

/** Whether there is nothing to look at but how the request comes. Cuts one that comes too slowly. */
function isArriving(server: Server, socket: Socket, watched: Watched): boolean {
  if (watched.incoming?.complete !== false) {
    // The handler's time begins now.
    if (watched.arrivingChecks > 0) watched.checks = 0;
    watched.incoming = undefined;
    return false;
  }
  if (watched.arrivingChecks++ === 0) watched.bytesBefore = socket.bytesRead;
  if (watched.arrivingChecks * CHECK_EVERY_MS <= arrivalMsMax(ARRIVAL_MS, socket.bytesRead - watched.bytesBefore))
    return watched.outgoing?.headersSent !== true;
  timeOut(server, socket);
  return true;
}

/** Reports a request that arrives too slowly, in the same way as Node's own request timeout. */
export function timeOut(server: Server, socket: Socket): void {
  const error = Object.assign(new Error("Request timeout"), { code: "ERR_HTTP_REQUEST_TIMEOUT" });
  if (!server.emit("clientError", error, socket)) socket.destroy(error);
}

/** Past the response object: its handler may still come back to it, and must find it untouched. */
function cut(socket: Socket, outgoing: ServerResponse): void {
  if (outgoing.headersSent) socket.destroy();
  else socket.end(LATE_ANSWER, () => socket.destroy());
}
