/** Counts large bodies until their clients have read them. Clients that request and never read would otherwise fill the memory. */
import type { ServerResponse } from "node:http";
import { UNREAD_BYTES_MAX } from "../../../core/interface/reply-budget.ts";
import { HttpError, RETRY } from "../../../net/http/errors.ts";

/** Smaller bodies are bounded well enough by the number of connections. */
export const LARGE_BYTES = 16 * 1024;

type Outgoing = Pick<ServerResponse, "destroyed"> & Pick<NodeJS.EventEmitter, "once">;

export class UnreadBudget {
  readonly #held = new Map<Outgoing, number>();
  #total = 0;

  /** Holds the bytes until the response closes. Throws HttpError when the budget is used up. A single body is always allowed. */
  add(bytes: number, outgoing: Outgoing, isWrite = false): void {
    // A destroyed response emits no further "close" event.
    if (bytes < LARGE_BYTES || outgoing.destroyed) return;
    // A write has already happened, so its response gets more room, and a status that clients do not retry.
    if (this.#total > 0 && this.#total + bytes > (isWrite ? 2 : 1) * UNREAD_BYTES_MAX) {
      if (isWrite) throw new HttpError(504, "the request has run, but too many large responses are being read to send its result");
      throw new HttpError(503, "too many large responses are being read; try again", { headers: RETRY });
    }
    const before = this.#held.get(outgoing) ?? 0;
    this.#held.set(outgoing, before + bytes);
    this.#total += bytes;
    if (before > 0) return;
    outgoing.once("close", () => {
      this.#total -= this.#held.get(outgoing)!;
      this.#held.delete(outgoing);
    });
  }
}
