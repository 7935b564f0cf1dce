/**
 * An idle timeout for peer requests. A limit on the total time would not work: 1 MB takes 20 seconds at 400 kbit/s, so every attempt would
 * be aborted after 15. The timer therefore restarts after every few kilobytes sent or received. It does not restart on every byte, or a
 * peer that trickles data would never time out.
 *
 * The caller is notified of progress periodically. Only received bytes prove that the peer is alive, because its kernel keeps accepting
 * data for a while even if the process hangs. A transfer that has begun is reported until this timeout ends it, also while it stalls, so
 * that nobody repeats it sooner.
 */
import { Readable } from "node:stream";
import { arrivalMsMax } from "../../core/wire/slow-links.ts";

/** Reports progress on a request. `received` is true if bytes of the response have arrived. */
export type OnProgress = (received: boolean) => void;

/** Several times shorter than any timeout that depends on these reports. */
const REPORT_EVERY_MS = 500;

/** The number of bytes that counts as progress. It takes a few seconds on the slowest links. */
const PROGRESS_BYTES = 4 * 1024;

/** A smaller body crosses the slowest link within any timeout. */
export const UPLOAD_BYTES_MIN = 16 * 1024;

/** Large bodies are sent in chunks of this size, so that their progress can be observed. */
const CHUNK_BYTES = 32 * 1024;

export class IdleTimeout {
  readonly #abort = new AbortController();
  readonly #timer: NodeJS.Timeout;
  readonly #onMoving: OnProgress | undefined;
  #reportedMs = performance.now();
  /** Bytes since the timer last restarted. */
  #bytes = 0;
  /** Set from the timer's end until the input that has arrived by then is read. */
  #lastChance: NodeJS.Immediate | undefined;
  #reporter: NodeJS.Timeout | undefined;
  /** Until then the upload may still be on its way. */
  #uploadedMs = 0;

  constructor(idleMs: number, onMoving?: OnProgress) {
    // After a pause of this process, the timer fires before a waiting answer is read.
    const onIdle = () => (performance.now() < this.#uploadedMs ? this.#timer.refresh() : this.#abort.abort());
    this.#timer = setTimeout(() => (this.#lastChance = setImmediate(onIdle)), idleMs).unref();
    this.#onMoving = onMoving;
  }

  /** Aborts when the timeout expires. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Restarts the timer for a new wait. */
  restart(): void {
    clearImmediate(this.#lastChance);
    this.#timer.refresh();
    this.#reportedMs = performance.now();
  }

  onProgress(received: boolean, bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes < PROGRESS_BYTES) return;
    this.#bytes = 0;
    if (received) this.#uploadedMs = 0;
    this.#keepReporting();
    clearImmediate(this.#lastChance);
    this.#timer.refresh();
    const nowMs = performance.now();
    if (nowMs - this.#reportedMs < REPORT_EVERY_MS) return;
    this.#reportedMs = nowMs;
    this.#onMoving?.(received);
  }

  /** The kernel takes an upload long before a slow link has carried it, and does not say when that is. */
  onUpload(bytes: number): void {
    if (bytes < UPLOAD_BYTES_MIN) return;
    this.#uploadedMs = arrivalMsMax(performance.now(), bytes);
    this.#keepReporting();
  }

  #keepReporting(): void {
    this.#reporter ??= this.#onMoving && setInterval(this.#onMoving, 2 * REPORT_EVERY_MS, false).unref();
  }

  end(): void {
    clearInterval(this.#reporter);
    clearImmediate(this.#lastChance);
    clearTimeout(this.#timer);
  }
}

interface Sent {
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array | Readable | null;
}

/** Streams a large body in chunks as the socket drains. A small body is returned unchanged. */
export function inChunks(headers: Record<string, string>, body: string | Uint8Array | undefined, timeout: IdleTimeout): Sent {
  timeout.onUpload(body?.length ?? 0);
  if (body === undefined || typeof body === "string" || body.length <= 2 * CHUNK_BYTES) return { headers, body: body ?? null };
  const chunks = Readable.from(chunksOf(body, timeout), { objectMode: false, highWaterMark: 1 });
  return { headers: { ...headers, "content-length": String(body.length) }, body: chunks };
}

function* chunksOf(body: Uint8Array, timeout: IdleTimeout): Generator<Uint8Array> {
  for (let from = 0; from < body.length; from += CHUNK_BYTES) {
    if (from > 0) timeout.onProgress(false, CHUNK_BYTES);
    yield body.subarray(from, from + CHUNK_BYTES);
  }
}
