/**
 * Ends requests of HTTP/2 that make no progress, and connections that have had none for long. As over HTTP/1.1 (http/deadlines.ts), what counts is progress, not the time
 * that has passed. But many requests share a connection here, and each is looked at by itself.
 */
import { constants, type Http2Session } from "node:http2";
import { arrivalMsMax } from "../../../api/http/exchange/body.ts";
import type { Http2Request, Http2Response } from "./messages.ts";

export interface Http2Deadlines {
  begin(session: Http2Session): void;
  watch(incoming: Http2Request, outgoing: Http2Response): void;
  /** Breaks off these requests. */
  cut(isOut: (incoming: Http2Request) => boolean): void;
  /** Open connections. */
  readonly connections: number;
  /** Requests that are not answered to their end. */
  readonly requests: number;
  readonly sessions: Iterable<Http2Session>;
}

export interface Http2DeadlinesOptions {
  /** How long an answer may take to begin. */
  readonly handlerMsMax: number;
  /** There are so many clients that those who do nothing make room. */
  readonly isCrowded: () => boolean;
  /** Answers in the place of the app. */
  readonly refuse: (incoming: Http2Request, outgoing: Http2Response, status: 408 | 431 | 503, problem: string) => void;
}

/** Who has to do something next: the client, with its body or by reading; the node; or nobody, because there is nothing to tell yet. */
type Turn = "sender" | "reader" | "node" | "nobody";

interface Watched {
  readonly incoming: Http2Request;
  readonly outgoing: Http2Response;
  turn: Turn;
  /** Bytes that wait for the client to take them. */
  waiting: number;
  checks: number;
}

interface Connected {
  /** Checks in a row at which it had no request. */
  idleChecks: number;
  /** And those at which it had one. */
  busyChecks: number;
  /** The client has answered the last ping. */
  isThere: boolean;
}

const CHECK_EVERY_MS = 1_000;

/** As over HTTP/1.1 (http/deadlines.ts). */
const STALLED_MS = 8_000;
const ARRIVAL_MS = 10_500;

/** Clients of gRPC keep their connection for the next call. Being told that it ends costs them nothing but a new one. */
const IDLE_MS = 300_000;

/** Checks between two pings. A client may have gone without a word, with its line, and calls that stay open would wait for it. */
const PING_CHECKS = 30;

/** Checks in a row at which a connection has no request, after which it makes room for others when there is a crowd. */
const IDLE_CHECKS_MAX = 2;

export function createHttp2Deadlines({ handlerMsMax, isCrowded, refuse }: Http2DeadlinesOptions): Http2Deadlines {
  const sessions = new Map<Http2Session, Connected>();
  const open = new Set<Watched>();
  let timer: NodeJS.Timeout | undefined;

  const checkRequest = (watched: Watched): void => {
    const { incoming, outgoing } = watched;
    const [turn, waiting] = [turnOf(watched), outgoing.stream.writableLength];
    if (turn !== watched.turn || waiting !== watched.waiting) return void Object.assign(watched, { turn, waiting, checks: 0 });
    const ms = ++watched.checks * CHECK_EVERY_MS;
    if (turn === "reader" && ms > STALLED_MS) outgoing.stream.close(constants.NGHTTP2_CANCEL);
    if (turn === "node" && ms > handlerMsMax)
      refuse(incoming, outgoing, 503, "the request took too long; what it wrote, if anything, may be stored");
    if (turn === "sender" && ms > arrivalMsMax(ARRIVAL_MS, incoming.bytesCome)) {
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
        if (++connected.busyChecks % PING_CHECKS === 0) askWhetherThere(session, connected);
        continue;
      }
      const checks = ++connected.idleChecks;
      if (checks * CHECK_EVERY_MS > IDLE_MS || (checks > IDLE_CHECKS_MAX && isCrowded())) session.close();
    }
  };
  return {
    begin(session) {
      sessions.set(session, { idleChecks: 0, busyChecks: 0, isThere: true });
      timer ??= setInterval(check, CHECK_EVERY_MS);
      session.once("close", () => {
        sessions.delete(session);
        if (sessions.size > 0) return;
        clearInterval(timer);
        timer = undefined;
      });
    },
    watch(incoming, outgoing) {
      const watched: Watched = { incoming, outgoing, turn: "node", waiting: 0, checks: 0 };
      open.add(watched);
      outgoing.stream.on("drain", () => (watched.checks = 0));
      outgoing.stream.once("close", () => open.delete(watched));
    },
    cut(isOut) {
      for (const { incoming, outgoing } of open) if (isOut(incoming)) outgoing.stream.close(constants.NGHTTP2_CANCEL);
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

function askWhetherThere(session: Http2Session, connected: Connected): void {
  if (!connected.isThere) return session.destroy();
  connected.isThere = false;
  session.ping(() => (connected.isThere = true));
}

function turnOf({ outgoing }: Watched): Turn {
  const { stream, isConversation } = outgoing;
  if (stream.writableLength > 0) return "reader";
  if (isConversation) return "nobody";
  if (stream.state.remoteClose === 0) return "sender";
  return outgoing.headersSent ? "nobody" : "node";
}
