/**
 * Limits the memory of peer messages that are being processed. A decoded message can be 80 times as large as its frame. A single message is
 * always accepted, or a large one could never get through.
 */
import type { Context } from "../../core/data/context.ts";
import { claimedKind } from "../../core/wire/frame.ts";
import type { Message } from "../../core/wire/message.ts";
import { CLOSE, HttpError, RETRY } from "./errors.ts";

/** About 40 typical pushes, at half a megabyte each when decoded. */
const HELD_BYTES_MAX = 24 * 1024 * 1024;

/** A larger repair request lists tens of thousands of gaps. Only one of those is processed at a time. */
const HEAVY_BYTES = 128 * 1024;

/** Memory per part of a decoded message, measured on Node 20. */
const ENTRY_BYTES = 300;
const DOT_BYTES = 56;
const IDENTITY_BYTES = 200;
const RANGE_BYTES = 16;

/** Per requested sketch cell: its 12 bytes are copied, folded, encoded and framed, and the copies stay until garbage collection. */
const CELL_BYTES = 128;

export class FrameBudget {
  #held = 0;
  #heavy = 0;

  /** Call before decoding a frame. Returns a function to call after the reply. Throws HttpError. */
  enter(frame: Uint8Array): () => void {
    const isHeavy = frame.length > HEAVY_BYTES && claimedKind(frame) === "repair-request";
    if (!isHeavy) return () => undefined;
    if (this.#heavy > 0) throw busy();
    this.#heavy++;
    return () => {
      this.#heavy--;
    };
  }

  /** Reserves memory for a message while `work` runs. Throws HttpError. */
  async hold<T>(message: Message, frameBytes: number, work: () => Promise<T>): Promise<T> {
    const bytes = frameBytes + weightOf(message);
    if (this.#held > 0 && this.#held + bytes > HELD_BYTES_MAX) throw busy();
    this.#held += bytes;
    try {
      return await work();
    } finally {
      this.#held -= bytes;
    }
  }
}

function busy(): HttpError {
  return new HttpError(503, "too many messages at once; try again", { headers: { ...CLOSE, ...RETRY } });
}

function weightOf(message: Message): number {
  switch (message.kind) {
    case "push":
      return weightOfContext(message.context) + message.entries.reduce((sum, { gone }) => sum + ENTRY_BYTES + gone.length * DOT_BYTES, 0);
    case "repair-request":
      return weightOfContext(message.seen) + weightOfContext(message.wanted) + message.cells * CELL_BYTES;
    case "bundle":
      return message.parts.reduce((sum, part) => sum + (part.message === undefined ? 0 : weightOf(part.message)), 0);
    default:
      return 0;
  }
}

function weightOfContext(context: Context | undefined): number {
  if (context === undefined) return 0;
  const { incarnationCount, exceptionCount } = context;
  return incarnationCount * IDENTITY_BYTES + exceptionCount * RANGE_BYTES;
}
