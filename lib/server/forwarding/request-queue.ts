/** Sends calls to one peer. Calls that are made in one turn of the event loop, or while the queue is busy, share a request. */
import type { Requester } from "../../core/interface/requester.ts";
import { DeliveryError } from "../../net/transport/once.ts";
import { unwrap, type Call, type CallOutcome, type ResultOf } from "./calls.ts";

/** Rejects with DeliveryError. */
export type SendCalls = (calls: readonly Call[]) => Promise<readonly CallOutcome[]>;

interface Queued {
  readonly call: Call;
  readonly writer: Requester | undefined;
  resolve(outcome: CallOutcome): void;
  reject(error: unknown): void;
}

const IN_FLIGHT_MAX = 4;

/** A request ends with the call that reaches one of these. */
const CALLS_MAX = 256;
const REQUEST_BYTES = 1024 * 1024;

export class RequestQueue {
  readonly #send: SendCalls;
  #queue: Queued[] = [];
  #inFlight = 0;
  #isScheduled = false;
  readonly #lingerMs: number;
  /** The latest request, while further calls wait for its answer. */
  #awaited: NodeJS.Timeout | undefined;

  /** For `lingerMs`, calls wait for the previous request, so that more of them share the next. A slow request holds them up no longer. */
  constructor(send: SendCalls, lingerMs = 0) {
    this.#lingerMs = lingerMs;
    this.#send = send;
  }

  /** Rejects with the holder's ConcordError, or with DeliveryError. */
  async call<C extends Call>(call: C, writer?: Requester): Promise<ResultOf<C>> {
    const outcome = await new Promise<CallOutcome>((resolve, reject) => {
      this.#queue.push({ call, writer, resolve, reject });
      this.#schedule();
    });
    return unwrap(outcome) as ResultOf<C>;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#queue.length === 0 || this.#inFlight >= IN_FLIGHT_MAX) return;
    if (this.#awaited !== undefined && this.#queue.length < CALLS_MAX) return;
    this.#isScheduled = true;
    setImmediate(() => {
      void this.#sendAll();
    });
  }

  async #sendAll(): Promise<void> {
    const admitted = new Set(this.#queue.splice(0));
    const refuse = (queued: Queued, error: unknown): void => {
      admitted.delete(queued);
      queued.reject(error);
    };
    const undecided = [...admitted].flatMap(
      (queued) => queued.writer?.admitWrite()?.catch((error: unknown) => refuse(queued, error)) ?? [],
    );
    if (undecided.length > 0) await Promise.all(undecided);
    const later = this.#queue;
    this.#queue = [...admitted];
    this.#isScheduled = false;
    while (this.#queue.length > 0 && this.#inFlight < IN_FLIGHT_MAX) void this.#sendNext();
    this.#queue = this.#queue.concat(later);
    this.#schedule();
  }

  async #sendNext(): Promise<void> {
    let count = 0;
    for (let bytes = 0; count < Math.min(CALLS_MAX, this.#queue.length) && bytes < REQUEST_BYTES; count++)
      bytes += bytesOf(this.#queue[count]!.call);
    const sent = this.#queue.splice(0, count);
    this.#inFlight++;
    const endWait = (): void => {
      clearTimeout(timer);
      if (this.#awaited === timer) this.#awaited = undefined;
      this.#schedule();
    };
    const timer = (this.#awaited = this.#lingerMs > 0 ? setTimeout(endWait, this.#lingerMs) : undefined);
    try {
      const outcomes = await this.#send(sent.map(({ call }) => call));
      sent.forEach((queued, at) => queued.resolve(outcomes[at]!));
    } catch (error) {
      for (const queued of sent) queued.reject(error);
      // These can still go to another holder.
      for (const queued of this.#queue.splice(0)) queued.reject(new DeliveryError((error as Error).message, false));
    } finally {
      this.#inFlight--;
      endWait();
    }
  }
}

function bytesOf(call: Call): number {
  if (call.method === "begin") return call.call.method === "watch" ? 0 : bytesOf(call.call);
  if (call.method === "commands") return call.request.length;
  return call.method === "write" ? call.operations.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0) : 0;
}
