/**
 * Ends HTTP/2 requests that make no progress, and idle connections. The rules are those of HTTP/1.1 (../deadlines.ts), but each stream is
 * checked separately.
 */
import { constants, type Http2Session } from "node:http2";
import { arrivalMsMax } from "../../../api/http/exchange/body.ts";
import type { Http2Request, Http2Response } from "./messages.ts";

export interface Http2Deadlines {
  begin(session: Http2Session): void;
  watch(incoming: Http2Request, outgoing: Http2Response): void;
  /** Aborts the matching requests. */
  cut(matches: (incoming: Http2Request) => boolean): void;
  /** Open connections. */
  readonly connections: number;
  /** Requests whose response has not finished. */
  readonly requests: number;
  readonly sessions: Iterable<Http2Session>;
}

export interface Http2DeadlinesOptions {
  /** Time allowed until the response starts. */
  readonly handlerMsMax: number;
  /** The listener is full, so idle connections are closed early. */
  readonly isFull: () => boolean;
  /** Sends an error response instead of the app. */
  readonly refuse: (incoming: Http2Request, outgoing: Http2Response, status: 408 | 431 | 503, message: string) => void;
}

/** The side that must act next: the client (sending or reading), the node, or neither on an open stream with nothing to send. */
type Actor = "sender" | "reader" | "node" | "none";

interface StreamState {
  readonly incoming: Http2Request;
  readonly outgoing: Http2Response;
  nextActor: Actor;
  /** Buffered bytes that the client has not read yet. */
  bufferedBytes: number;
  checks: number;
}

interface SessionState {
  /** Consecutive checks without a request. */
  idleChecks: number;
  /** Checks with a request. */
  busyChecks: number;
  /** The client has acknowledged the last ping. */
  isAlive: boolean;
}

const CHECK_EVERY_MS = 1_000;

/** The same as for HTTP/1.1. */
const STALLED_MS = 8_000;
const ARRIVAL_MS = 10_500;

/** gRPC clients keep their connection between calls, and reconnect after a GOAWAY. */
const IDLE_MS = 300_000;

/** Checks between two pings. Pings detect a client that vanished while its streams are open. */
const PING_CHECKS = 30;

/** When the listener is full, a connection is closed after this many checks without a request. */
const IDLE_CHECKS_MAX = 2;

export function createHttp2Deadlines({ handlerMsMax, isFull, refuse }: Http2DeadlinesOptions): Http2Deadlines {
  const sessions = new Map<Http2Session, SessionState>();
  const open = new Set<StreamState>();
  let timer: NodeJS.Timeout | undefined;

  const checkRequest = (watched: StreamState): void => {
    const { incoming, outgoing } = watched;
    const [nextActor, bufferedBytes] = [nextActorOf(watched), outgoing.stream.writableLength];
    if (nextActor !== watched.nextActor || bufferedBytes !== watched.bufferedBytes)
      return void Object.assign(watched, { nextActor, bufferedBytes, checks: 0 });
    const ms = ++watched.checks * CHECK_EVERY_MS;
    if (nextActor === "reader" && ms > STALLED_MS) outgoing.stream.close(constants.NGHTTP2_CANCEL);
    if (nextActor === "node" && ms > handlerMsMax)
      refuse(incoming, outgoing, 503, "the request took too long; what it wrote, if anything, may be stored");
    if (nextActor === "sender" && ms > arrivalMsMax(ARRIVAL_MS, incoming.bytesReceived)) {
      if (outgoing.headersSent) outgoing.stream.close(constants.NGHTTP2_CANCEL);
      else refuse(incoming, outgoing, 408, "the request took too long to arrive");
    }
  };
  const check = (): void => {
    const busy = new Set<Http2Session | undefined>();
    for (const watched of open) {
      busy.add(watched.outgoing.stream.session);
      checkRequest(watched);
    }
    for (const [session, connected] of sessions) {
      if (busy.has(session)) {
        connected.idleChecks = 0;
        if (++connected.busyChecks % PING_CHECKS === 0) pingClient(session, connected);
        continue;
      }
      const checks = ++connected.idleChecks;
      if (checks * CHECK_EVERY_MS > IDLE_MS || (checks > IDLE_CHECKS_MAX && isFull())) session.close();
    }
  };
  return {
    begin(session) {
      sessions.set(session, { idleChecks: 0, busyChecks: 0, isAlive: true });
      timer ??= setInterval(check, CHECK_EVERY_MS);
      session.once("close", () => {
        sessions.delete(session);
        if (sessions.size > 0) return;
        clearInterval(timer);
        timer = undefined;
      });
    },
    watch(incoming, outgoing) {
      const watched: StreamState = { incoming, outgoing, nextActor: "node", bufferedBytes: 0, checks: 0 };
      open.add(watched);
      outgoing.stream.on("drain", () => (watched.checks = 0));
      outgoing.stream.once("close", () => open.delete(watched));
    },
    cut(matches) {
      for (const { incoming, outgoing } of open) if (matches(incoming)) outgoing.stream.close(constants.NGHTTP2_CANCEL);
    },
    get connections() {
      return sessions.size;
    },
    get requests() {
      return open.size;
    },
    get sessions() {
      return sessions.keys();
    },
  };
}

function pingClient(session: Http2Session, connected: SessionState): void {
  if (!connected.isAlive) return session.destroy();
  connected.isAlive = false;
  session.ping(() => (connected.isAlive = true));
}

function nextActorOf({ outgoing }: StreamState): Actor {
  const { stream, isStreamingCall } = outgoing;
  if (stream.writableLength > 0) return "reader";
  if (isStreamingCall) return "none";
  if (stream.state.remoteClose === 0) return "sender";
  return outgoing.headersSent ? "none" : "node";
}
