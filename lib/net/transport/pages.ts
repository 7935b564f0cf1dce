/**
 * Reads a repair response that streams several pages. Later pages stay in the socket buffers until the repair requests them.
 *
 * If the stream fails, the next page is simply fetched with a new request, so such failures are not reported.
 */
import type { Readable } from "node:stream";
import { ConcordError } from "../../core/errors.ts";
import { runDeferred } from "../../core/steps.ts";
import { decodeEntriesSteps, decodeSteps, FRAME_BYTES_MAX, inflate } from "../../core/wire/frame.ts";
import type { RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import { PART_HEAD_BYTES, readPartHead, PageReader, type PartHead } from "../../core/wire/pages.ts";
import { IdleTimeout } from "./idle-timeout.ts";

/** A response body from undici. */
export interface BodyReadable extends Readable {
  bytes(): Promise<Uint8Array>;
}

/** Responses up to this size are read without progress reports. */
const SHORT_BYTES = 16 * 1024;

/** Reads a whole response. Rejects if it exceeds the frame limit. `length` is the Content-Length, which the HTTP parser enforces. */
export async function readWhole(body: BodyReadable, length: unknown, timeout: IdleTimeout): Promise<Uint8Array> {
  if (Number(length) <= SHORT_BYTES) return body.bytes();
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    timeout.onProgress(true, chunk.length);
    // Leaving the loop destroys the connection.
    if (bytes > FRAME_BYTES_MAX) throw new ConcordError("peer-failed", "its answer is too large");
    chunks.push(chunk);
  }
  return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
}

export class PageStream {
  /** The exchange that was answered last. */
  answered: number | undefined;
  readonly #body: Readable;
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #timeout: IdleTimeout;
  /** The exchange that is waiting for a page. */
  #awaited = 0;
  #buffered: Buffer[] = [];
  #bufferedBytes = 0;
  #reader: PageReader | undefined;
  #isDeflated = false;
  #isFinished = false;

  /** The stream is closed after `timeoutMs` without a request or without data. `onMoving` reports progress on the awaited page. */
  constructor(body: Readable, timeoutMs: number, onMoving?: (exchange: number) => void) {
    this.#body = body;
    this.#chunks = (body as AsyncIterable<Buffer>)[Symbol.asyncIterator]();
    this.#timeout = new IdleTimeout(timeoutMs, () => onMoving?.(this.#awaited));
    this.#timeout.signal.addEventListener("abort", () => this.close());
    body.on("error", () => undefined);
  }

  /** True if no more pages will arrive. */
  get isFinished(): boolean {
    return this.#isFinished;
  }

  /** Reads the first page. Rejects if it does not arrive, with an AbortError if the stream was closed. */
  async first(exchange: number): Promise<RepairAnswer> {
    let problem: unknown;
    const answer = await this.#next(exchange).catch((error: unknown) => {
      problem = error;
    });
    if (answer !== undefined) return answer;
    const wasClosed = this.#isFinished;
    this.close();
    if (wasClosed) throw new DOMException("the page stream was closed", "AbortError");
    if (problem instanceof Error && !(problem instanceof ConcordError)) throw problem;
    throw new ConcordError("peer-failed", "its answer cannot be read", { cause: problem });
  }

  /** Reads the next page as the reply to this exchange. Undefined means that the page needs a new request. */
  async next(exchange: number): Promise<RepairAnswer | undefined> {
    const answer = await this.#next(exchange).catch(() => undefined);
    if (answer === undefined) this.close();
    return answer;
  }

  close(): void {
    this.#timeout.end();
    this.#isFinished = true;
    if (!this.#body.readableEnded) this.#body.destroy();
  }

  async #next(exchange: number): Promise<RepairAnswer | undefined> {
    this.#awaited = exchange;
    this.#timeout.restart();
    const answer = await this.#read(exchange);
    this.#timeout.restart();
    this.answered = exchange;
    return answer;
  }

  async #read(exchange: number): Promise<RepairAnswer | undefined> {
    const head = await this.#readBytes(PART_HEAD_BYTES);
    if (head === undefined) return undefined;
    const { isPage, continues, bytes }: PartHead = readPartHead(head);
    const part = await this.#readBytes(bytes);
    if (part === undefined) return undefined;
    const length = PART_HEAD_BYTES + bytes;
    if (isPage) {
      const entries = await runDeferred(decodeEntriesSteps(this.#isDeflated ? inflate(part) : part), setImmediate);
      return this.#reader && { ...this.#reader.answerOf(entries, exchange), part: { is: "page", bytes: length } };
    }
    const decoded = await runDeferred(decodeSteps(part), setImmediate);
    if (!decoded.ok || decoded.message.kind !== "repair-answer")
      throw new ConcordError("malformed", "a part of the stream is not a repair answer");
    const is = this.#reader === undefined ? "first" : continues ? "frame" : "last";
    if (is === "first") this.#isDeflated = decoded.message.extras?.deflates === true;
    this.#reader ??= new PageReader(decoded.message);
    if (is === "last") {
      this.#isFinished = true;
      void this.#finish().catch(() => this.close());
    }
    return { ...decoded.message, exchange, part: { is, bytes: length } };
  }

  /** Reads the end of the body after the last frame, so that the connection can be reused. */
  async #finish(): Promise<void> {
    const { done } = await this.#chunks.next();
    if (done !== true) this.close();
    this.#timeout.end();
  }

  /** Reads exactly this many bytes. Undefined if the body ends first. */
  async #readBytes(bytes: number): Promise<Buffer | undefined> {
    while (this.#bufferedBytes < bytes) {
      const chunk = await this.#chunks.next();
      if (chunk.done === true) return undefined;
      this.#timeout.onProgress(true, chunk.value.length);
      this.#buffered.push(chunk.value);
      this.#bufferedBytes += chunk.value.length;
    }
    const all = this.#buffered.length === 1 ? this.#buffered[0]! : Buffer.concat(this.#buffered, this.#bufferedBytes);
    this.#bufferedBytes -= bytes;
    this.#buffered = this.#bufferedBytes === 0 ? [] : [all.subarray(bytes)];
    return all.subarray(0, bytes);
  }
}

/** The paging state of one peer. */
export interface Paging {
  /** The unread pages of its last repair response. */
  pages: PageStream | undefined;
}

/**
 * Returns the requested page from the open stream. Returns undefined if the page needs a new request, or "given up" if another request has
 * replaced this one.
 */
export async function nextStreamedPage(
  peer: Paging,
  { exchange, continuesFrom, bytesMax }: RepairRequest,
): Promise<RepairAnswer | "given up" | undefined> {
  const { pages } = peer;
  // A comparison may run during a repair and must not close its stream.
  if (pages === undefined || bytesMax === 0) return undefined;
  const continues = continuesFrom !== undefined && continuesFrom === pages.answered;
  const page = continues ? await pages.next(exchange) : undefined;
  if (peer.pages !== pages) return page ?? "given up";
  if (!continues) pages.close();
  if (pages.isFinished) peer.pages = undefined;
  return page;
}
