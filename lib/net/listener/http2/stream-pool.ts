/**
 * Decides how many concurrent requests each HTTP/2 connection may send. A request takes heap before any other limit sees it, so a few
 * hundred connections with a hundred each would crash a small node.
 *
 * A connection's limit is never lowered. Its watches could then fill it, and block its other requests for ever.
 */
import type { Http2Session } from "node:http2";
import { REQUEST_BYTES } from "./waiting.ts";

const STREAMS_MAX = 100;

/** A watch and a request. The limit on connections has room for these, so they do not come from the pool. */
const STREAMS_MIN = 2;

export class StreamPool {
  readonly #size: number;
  readonly #limits = new Map<Http2Session, number>();
  #taken = 0;

  constructor(bytes: number) {
    this.#size = bytes / REQUEST_BYTES;
  }

  /** For a new connection. These leave a quarter of the pool to the connections that turn out to be busy. */
  get nextLimit(): number {
    if (this.#taken < this.#size / 2) return STREAMS_MAX;
    return this.#taken < (3 * this.#size) / 4 ? 10 : STREAMS_MIN;
  }

  /** The connection has started with `nextLimit`. */
  add(session: Http2Session): void {
    this.#setLimit(session, this.nextLimit);
    session.once("close", () => {
      this.#setLimit(session, STREAMS_MIN);
      this.#limits.delete(session);
    });
  }

  /** Doubles the limit of a connection that uses all of it. `open`: its requests, with the new one. */
  onRequest(session: Http2Session, open: number): void {
    const limit = this.#limits.get(session)!;
    if (open < limit || limit === STREAMS_MAX || this.#taken >= this.#size) return;
    const maxConcurrentStreams = Math.min(STREAMS_MAX, 2 * limit);
    this.#setLimit(session, maxConcurrentStreams);
    session.settings({ maxConcurrentStreams });
  }

  #setLimit(session: Http2Session, limit: number): void {
    this.#taken += limit - (this.#limits.get(session) ?? STREAMS_MIN);
    this.#limits.set(session, limit);
  }
}
