/**
 * The rest of an answer that goes on (core/pages.ts): its pages wait in the socket, and in the peer's, until they are asked for.
 *
 * Whatever goes wrong with it costs nothing but the rest: then the peer is asked, in a request of its own. So nothing is reported here.
 */
import type { Readable } from "node:stream";
import { ConcordError } from "../../core/errors.ts";
import { decodeEntriesSteps, decodeSteps, FRAME_BYTES_MAX, inTurns } from "../../core/wire/frame.ts";
import type { RepairAnswer, RepairRequest } from "../../core/wire/message.ts";
import { PART_HEAD_BYTES, readPartHead, PageReader, type PartHead } from "../../core/wire/pages.ts";
import { Patience } from "./idle-timeout.ts";

/** The body of an answer, as undici hands it over. */
export interface BodyReadable extends Readable {
  bytes(): Promise<Uint8Array>;
}

/** Nobody watches an answer come that takes a few packets. */
const SHORT_BYTES = 16 * 1024;

/** All of an answer that is no longer than a frame. Rejects when it is. `length`: as its headers say, which HTTP's parser holds it to. */
export async function readWhole(body: BodyReadable, length: unknown, patience: Patience): Promise<Uint8Array> {
  if (Number(length) <= SHORT_BYTES) return body.bytes();
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    patience.moved(true, chunk.length);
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
  readonly #patience: Patience;
  /** The exchange that waits for its page. */
  #awaited = 0;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #hearing: PageReader | undefined;
  #isOver = false;

  /** It is given up when nothing is asked of it, or nothing comes, for so long. `onMoving`: some of the page for this exchange has come. */
  constructor(body: Readable, timeoutMs: number, onMoving?: (exchange: number) => void) {
    this.#body = body;
    this.#chunks = (body as AsyncIterable<Buffer>)[Symbol.asyncIterator]();
    this.#patience = new Patience(timeoutMs, () => onMoving?.(this.#awaited));
    this.#patience.signal.addEventListener("abort", () => this.close());
    body.on("error", () => undefined);
  }

  /** Nothing more is to be had of it. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** The page that was asked for. Rejects when it does not come, with an AbortError when it was given up. */
  async first(exchange: number): Promise<RepairAnswer> {
    let problem: unknown;
    const answer = await this.#next(exchange).catch((error: unknown) => void (problem = error));
    if (answer !== undefined) return answer;
    const wasGivenUp = this.#isOver;
    this.close();
    if (wasGivenUp) throw new DOMException("nobody waits for it any more", "AbortError");
    if (problem instanceof Error && !(problem instanceof ConcordError)) throw problem;
    throw new ConcordError("peer-failed", "its answer cannot be read", { cause: problem });
  }

  /** The next page as the answer to this exchange. Undefined when there is none to come: ask for it. */
  async next(exchange: number): Promise<RepairAnswer | undefined> {
    const answer = await this.#next(exchange).catch(() => undefined);
    if (answer === undefined) this.close();
    return answer;
  }

  close(): void {
    this.#patience.end();
    this.#isOver = true;
    if (!this.#body.readableEnded) this.#body.destroy();
  }

  async #next(exchange: number): Promise<RepairAnswer | undefined> {
    this.#awaited = exchange;
    this.#patience.begin();
    const answer = await this.#read(exchange);
    this.#patience.begin();
    this.answered = exchange;
    return answer;
  }

  async #read(exchange: number): Promise<RepairAnswer | undefined> {
    const head = await this.#take(PART_HEAD_BYTES);
    if (head === undefined) return undefined;
    const { isPage, goesOn, bytes }: PartHead = readPartHead(head);
    const part = await this.#take(bytes);
    if (part === undefined) return undefined;
    const length = PART_HEAD_BYTES + bytes;
    if (isPage) {
      const entries = await inTurns(decodeEntriesSteps(part), setImmediate);
      return this.#hearing && { ...this.#hearing.answerOf(entries, exchange), part: { is: "page", bytes: length } };
    }
    const decoded = await inTurns(decodeSteps(part), setImmediate);
    if (!decoded.ok || decoded.message.kind !== "repair-answer") throw new ConcordError("malformed", "a part that is no answer");
    const is = this.#hearing === undefined ? "first" : goesOn ? "frame" : "last";
    this.#hearing ??= new PageReader(decoded.message);
    if (is === "last") {
      this.#isOver = true;
      void this.#finish().catch(() => this.close());
    }
    return { ...decoded.message, exchange, part: { is, bytes: length } };
  }

  /** The frame that ends it has come. The connection can be used again once its end is read as well. */
  async #finish(): Promise<void> {
    const { done } = await this.#chunks.next();
    if (done !== true) this.close();
    this.#patience.end();
  }

  /** So many bytes; undefined when it ends before. */
  async #take(bytes: number): Promise<Buffer | undefined> {
    while (this.#waitingBytes < bytes) {
      const chunk = await this.#chunks.next();
      if (chunk.done === true) return undefined;
      this.#patience.moved(true, chunk.value.length);
      this.#waiting.push(chunk.value);
      this.#waitingBytes += chunk.value.length;
    }
    const all = this.#waiting.length === 1 ? this.#waiting[0]! : Buffer.concat(this.#waiting, this.#waitingBytes);
    this.#waitingBytes -= bytes;
    this.#waiting = this.#waitingBytes === 0 ? [] : [all.subarray(bytes)];
    return all.subarray(0, bytes);
  }
}

/** One of the peers that are asked. */
export interface Paging {
  /** What is still to come of its last answer to a repair. */
  pages: PageStream | undefined;
}

/**
 * The page that this request asks for, when it has been sent already. Undefined when it has to be asked for; "given up" when another
 * request has taken its place meanwhile.
 */
export async function pageOnItsWay(
  peer: Paging,
  { exchange, goesOnFrom, bytesMax }: RepairRequest,
): Promise<RepairAnswer | "given up" | undefined> {
  const { pages } = peer;
  // Whoever only compares does so beside a repair.
  if (pages === undefined || bytesMax === 0) return undefined;
  const goesOn = goesOnFrom !== undefined && goesOnFrom === pages.answered;
  const page = goesOn ? await pages.next(exchange) : undefined;
  if (peer.pages !== pages) return page ?? "given up";
  if (!goesOn) pages.close();
  if (pages.isOver) peer.pages = undefined;
  return page;
}
