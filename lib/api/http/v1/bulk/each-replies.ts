/**
 * The response of POST /v1/each. Each reply is a line of JSON, `[position, status, headers, length]`, and then its body and a line break.
 * Replies are sent as they become ready, so a write that waits for copies holds up no other.
 */
import type { HttpContext } from "../../io/context.ts";
import { CHUNK_BYTES, enqueueInChunks, respond, respondWithChunks } from "../../io/response.ts";
import type { KeyReply } from "../key-route.ts";

export const REPLIES_TYPE = "application/vnd.concord.replies";

/** The last two keep proxies from holding back the early replies. */
const HEADERS = { "content-type": REPLIES_TYPE, "cache-control": "no-store, no-transform", "x-accel-buffering": "no" };

/** A reply waits this long for the others. */
const GATHER_MS = 10;

export class Replies {
  readonly #c: HttpContext;
  /** The parts that have no reply yet. */
  #left: number;
  /** What has not been sent: `#chunks`, and then `#text`. */
  #chunks: Uint8Array[] = [];
  #text = "";
  #onAdded: (() => void) | undefined;

  constructor(c: HttpContext, count: number) {
    this.#c = c;
    this.#left = count;
  }

  add(position: number, { status, headers, body }: KeyReply): void {
    this.#text += `[${position},${status},${JSON.stringify(headers)},${Buffer.byteLength(body)}]\n`;
    if (typeof body === "string") this.#text += `${body}\n`;
    else {
      this.#chunks.push(Buffer.from(this.#text), body);
      this.#text = "\n";
    }
    this.#left--;
    this.#onAdded?.();
  }

  async response(): Promise<Response> {
    // The values were counted as they were read, and the replies of writes must not be refused.
    this.#c.set("unread", undefined);
    const first = await this.#next();
    if (this.#isSent && first.length <= CHUNK_BYTES) return respond(this.#c, first, 200, HEADERS);
    const stream = new ReadableStream<Uint8Array>({
      start: (controller) => enqueueInChunks(controller, first),
      pull: async (controller) => (this.#isSent ? controller.close() : enqueueInChunks(controller, await this.#next())),
    });
    return respondWithChunks(this.#c, stream, HEADERS);
  }

  get #isSent(): boolean {
    return this.#left === 0 && this.#text === "";
  }

  /** Resolves when all replies are there, or a moment after the first that has not been sent. */
  async #next(): Promise<Uint8Array> {
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#onAdded = () => {
        if (this.#left === 0) resolve();
        else timer ??= setTimeout(resolve, GATHER_MS);
      };
      if (this.#text !== "") this.#onAdded();
    });
    clearTimeout(timer);
    this.#onAdded = undefined;
    const bytes = Buffer.concat([...this.#chunks, Buffer.from(this.#text)]);
    this.#chunks = [];
    this.#text = "";
    return bytes;
  }
}
