/**
 * Ends requests that make no progress, and idle connections, in HTTP/1.1 and HTTP/2. One timer checks all of them once a second.
 *
 * Progress counts, not elapsed time: a large response may take minutes while its client keeps reading, and a large body may arrive over a
 * slow link. A client that stops reading, or only sends an occasional byte, is disconnected.
 */
import { arrivalMsMax } from "../../core/wire/slow-links.ts";

/** What a request or a connection waits for. */
export interface Wait {
  readonly reason: "request" | "body" | "handler" | "reader" | "ping" | "nothing";
  /** Any change of this number restarts the wait. */
  readonly progress: number;
  /** Bytes of the body that have arrived. Each extends the wait. */
  readonly bytes?: number;
  readonly mayPause?: boolean | undefined;
}

export interface Pausable {
  /** Set on a backup or an export. Its reader may be a pipe into ssh, which asks for a password first. Also set for peers on slow links. */
  mayPause?: boolean;
  /** Set on a stream of events. With nothing to read, its reader waits for the node, and has not stalled. */
  waitsForEvents?: boolean;
}

export interface Watched {
  wait(): Wait;
  /** The wait has lasted too long. */
  expire(reason: Wait["reason"]): void;
  /** The longest wait for a request, unless the server has a timeout of its own. */
  readonly idleMsMax?: number;
}

export interface Deadlines {
  /** Returns a function that stops watching. */
  watch(watched: Watched): () => void;
  stop(): void;
}

/** The handler goes on. So a write gets this with 504, because 503 would invite a retry. */
export const TOOK_TOO_LONG = "the request took too long; what it wrote, if anything, may be stored";

const CHECK_EVERY_MS = 1_000;

/** A client that reads nothing for this long has stopped, or its link is too slow to finish. */
const STALLED_MS = 8_000;

/** The same for a `Pausable` response. */
export const PAUSE_MS_MAX = 5 * 60_000;

/** Base time for a request to arrive. Longer than the body reader's timeout, whose error is more specific. */
const ARRIVAL_MS = 10_500;

/** A larger body asks for more work. A node stores a list of small pairs at about ten times this rate. */
const HANDLED_BYTES_PER_MS_MIN = 64;

/** When the listener is full, a connection is closed after this long without a request. */
const IDLE_WHEN_FULL_MS = 2_000;

/** Pings detect an HTTP/2 client that vanished while its streams are open. */
const PING_EVERY_MS = 29_000;

/** `handlerMsMax` is the time allowed until the response to a small request starts. */
export function createDeadlines(handlerMsMax: number, isFull: () => boolean = () => false): Deadlines {
  const all = new Map<Watched, { last: Wait | undefined; ms: number }>();

  const limitOf = ({ reason, bytes = 0, mayPause = false }: Wait, { idleMsMax = Infinity }: Watched): number => {
    switch (reason) {
      case "request":
        return isFull() ? IDLE_WHEN_FULL_MS : idleMsMax;
      case "body":
        return arrivalMsMax(ARRIVAL_MS, bytes);
      case "handler":
        return mayPause ? PAUSE_MS_MAX : handlerMsMax + bytes / HANDLED_BYTES_PER_MS_MIN;
      case "reader":
        return mayPause ? PAUSE_MS_MAX : Math.min(handlerMsMax, STALLED_MS);
      case "ping":
        return PING_EVERY_MS;
      case "nothing":
        return Infinity;
    }
  };

  const timer = setInterval(() => {
    for (const [watched, state] of all) {
      const wait = watched.wait();
      const isSame = wait.reason === state.last?.reason && wait.progress === state.last.progress;
      state.ms = isSame ? state.ms + CHECK_EVERY_MS : 0;
      state.last = wait;
      if (state.ms > limitOf(wait, watched)) watched.expire(wait.reason);
    }
  }, CHECK_EVERY_MS);

  return {
    watch(watched) {
      all.set(watched, { last: undefined, ms: 0 });
      return () => {
        all.delete(watched);
      };
    },
    stop: () => clearInterval(timer),
  };
}
