/**
 * Limits the HTTP/2 requests that run at once. Each connection may send a hundred, so a few hundred fast clients exceed the limit. The
 * others wait here, in the order of their arrival. That slows their clients down, because a connection sends no more until one has ended.
 */
import { MEMORY_BYTES } from "../../../runtime/memory.ts";
import type { Refuse, Slots } from "../capacity.ts";
import type { Wait, Watched } from "../deadlines.ts";
import type { Http2Request } from "./messages.ts";

/** The memory of a waiting request, besides its headers and its body. Node.js 24 keeps 16 kB of it in the heap. */
export const REQUEST_BYTES = 20 * 1024;

/** Half of the heap that the node and its running requests leave, but enough for a few busy connections. */
export const REQUESTS_BYTES_MAX = Math.min(2 * 1024 ** 3, Math.max(MEMORY_BYTES / 8, MEMORY_BYTES / 2 - 96 * 1024 * 1024));

/** The memory of all waiting requests. Only tests change it. */
export const WAITING = { bytesMax: REQUESTS_BYTES_MAX };

interface Waiter {
  bytes: number;
  readonly resolve: (refuse: Refuse | undefined) => void;
}

export class WaitingRequests implements Watched {
  readonly #slots: Slots;
  /** Oldest first. */
  readonly #waiters = new Map<Http2Request, Waiter>();
  /** Stays at the oldest waiter. A new iterator would first skip the places of all that have left the map. */
  readonly #oldest = this.#waiters.keys();
  #bytes = 0;
  #started = 0;

  constructor(slots: Slots) {
    this.#slots = slots;
  }

  has(request: Http2Request): boolean {
    return this.#waiters.has(request);
  }

  /** Resolves when the request may start, or with a refusal. Undefined if it may start now. */
  takeSlot(request: Http2Request): Promise<Refuse | undefined> | undefined {
    if (request.stream.destroyed) return undefined;
    if (this.#slots.open < this.#slots.max) {
      this.#start(request);
      return undefined;
    }
    return new Promise((resolve) => {
      this.#waiters.set(request, { bytes: 0, resolve });
      // A cancelled request never starts.
      request.stream.once("close", () => this.#remove(request));
      request.onBuffered = (bytes) => this.#charge(request, bytes);
      // Otherwise the start of the body would be buffered in the stream, where it is not counted.
      request.read(0);
      this.#charge(request, REQUEST_BYTES + request.headersBytes);
    });
  }

  /** A request may wait for long, but only while the queue moves. */
  wait(): Wait {
    return { reason: this.#waiters.size > 0 ? "handler" : "nothing", progress: this.#started };
  }

  expire(): void {
    for (const request of this.#waiters.keys()) this.#remove(request)?.resolve(this.#slots.refuse);
  }

  #start({ stream }: Http2Request): void {
    this.#slots.open++;
    this.#started++;
    stream.once("close", () => {
      this.#slots.open--;
      if (this.#waiters.size === 0) return;
      const next = this.#oldest.next().value!;
      this.#start(next);
      this.#remove(next)?.resolve(undefined);
    });
  }

  #charge(request: Http2Request, bytes: number): void {
    const waiter = this.#waiters.get(request);
    if (waiter === undefined) return;
    waiter.bytes += bytes;
    this.#bytes += bytes;
    if (this.#bytes > WAITING.bytesMax) this.#remove(request)?.resolve(this.#slots.refuse);
  }

  #remove(request: Http2Request): Waiter | undefined {
    const waiter = this.#waiters.get(request);
    this.#waiters.delete(request);
    this.#bytes -= waiter?.bytes ?? 0;
    return waiter;
  }
}
