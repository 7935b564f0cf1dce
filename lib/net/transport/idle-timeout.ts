/**
 * How long a request to a peer may take: as long as it moves. A megabyte takes twenty seconds at 400 kbit/s, and a limit to the whole would
 * give it up after fifteen, and again, for ever. So the time begins anew with every few kilobytes that the socket takes or brings. Not with every
 * byte: a peer that trickles would never be late.
 *
 * Whoever waits for the answer is told now and then that it is on its way. Only what comes FROM the peer shows that it is alive: a system takes
 * what is sent to a program that hangs, for a while.
 */
import { Readable } from "node:stream";

/** Told of a request under way; `heard` when bytes of the answer have come. */
export type OnMoving = (heard: boolean) => void;

/** Nobody's patience is shorter than several of these. */
const TELL_EVERY_MS = 500;

/** So many bytes are a move: on the slowest lines some seconds. */
const MOVE_BYTES = 4 * 1024;

/** Bodies over this are handed over in such pieces, to see them go. */
const PIECE_BYTES = 32 * 1024;

export class Patience {
  readonly #abort = new AbortController();
  readonly #timer: NodeJS.Timeout;
  readonly #onMoving: OnMoving | undefined;
  #toldMs = performance.now();
  /** Since the last move. */
  #bytes = 0;

  constructor(silenceMs: number, onMoving?: OnMoving) {
    this.#timer = setTimeout(() => this.#abort.abort(), silenceMs).unref();
    this.#onMoving = onMoving;
  }

  /** Aborts when nothing has moved for so long. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Something else is waited for from now on. */
  begin(): void {
    this.#timer.refresh();
    this.#toldMs = performance.now();
  }

  moved(heard: boolean, bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes < MOVE_BYTES) return;
    this.#bytes = 0;
    this.#timer.refresh();
    const nowMs = performance.now();
    if (nowMs - this.#toldMs < TELL_EVERY_MS) return;
    this.#toldMs = nowMs;
    this.#onMoving?.(heard);
  }

  end(): void {
    clearTimeout(this.#timer);
  }
}

interface Sent {
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array | Readable | null;
}

/** A large body in pieces, each asked for when the socket has taken those before it. A small one as it is. */
export function inPieces(headers: Record<string, string>, body: string | Uint8Array | undefined, patience: Patience): Sent {
  if (body === undefined || typeof body === "string" || body.length <= 2 * PIECE_BYTES) return { headers, body: body ?? null };
  const pieces = Readable.from(piecesOf(body, patience), { objectMode: false, highWaterMark: 1 });
  return { headers: { ...headers, "content-length": String(body.length) }, body: pieces };
}

function* piecesOf(body: Uint8Array, patience: Patience): Generator<Uint8Array> {
  for (let from = 0; from < body.length; from += PIECE_BYTES) {
    if (from > 0) patience.moved(false, PIECE_BYTES);
    yield body.subarray(from, from + PIECE_BYTES);
  }
}
