/** Sends calls to one peer. Calls that are made in one turn of the event loop, or while the queue is busy, share a request. */
import { DeliveryError } from "../../net/transport/once.ts";
import { unwrap, type Call, type CallOutcome, type ResultOf } from "./calls.ts";

/** Rejects with DeliveryError. */
export type SendCalls = (calls: readonly Call[]) => Promise<readonly CallOutcome[]>;

/** What a peer that may be the primary needs beyond a ring's holder. */
export interface PrimaryLink {
  /** The time for which it may hold back any reply. */
  readonly holdsMs: number;
  /** Resolves when this node knows which clients have left. */
  beforeSend(): Promise<void> | undefined;
}

interface Queued {
  readonly call: Call;
  /** Throws if the call must no longer be sent. */
  readonly check: (() => void) | undefined;
  resolve(outcome: CallOutcome): void;
  reject(error: unknown): void;
}

const IN_FLIGHT_MAX = 4;

/** A request ends with the call that reaches one of these. */
const [CALLS_MAX, REQUEST_BYTES] = [256, 1024 * 1024];

export class RequestQueue {
  readonly #send: SendCalls;
  readonly #link: PrimaryLink | undefined;
  #queue: Queued[] = [];
  #inFlight = 0;
  #isScheduled = false;

  constructor(send: SendCalls, link?: PrimaryLink) {
    this.#link = link;
    this.#send = send;
  }

  /** Rejects with the holder's ConcordError, or with DeliveryError. */
  async call<C extends Call>(call: C, check?: () => void): Promise<ResultOf<C>> {
    const outcome = await new Promise<CallOutcome>((resolve, reject) => {
      this.#queue.push({ call, check, resolve, reject });
      this.#schedule();
    });
    return unwrap(outcome) as ResultOf<C>;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#queue.length === 0 || this.#inFlight >= IN_FLIGHT_MAX) return;
    this.#isScheduled = true;
    setImmediate(() => void this.#sendAll());
  }

  async #sendAll(): Promise<void> {
    const settling = this.#link?.beforeSend();
    // The end of a connection may not have been read yet for the calls that arrive during the wait.
    const settled = this.#queue.splice(0);
    if (settling !== undefined) await settling;
    const later = this.#queue;
    this.#queue = settled.filter(isWanted);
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
    try {
      const outcomes = await this.#send(sent.map(({ call }) => call));
      sent.forEach((queued, at) => queued.resolve(outcomes[at]!));
    } catch (error) {
      for (const queued of sent) queued.reject(error);
      // These can still go to another holder.
      for (const queued of this.#queue.splice(0)) queued.reject(new DeliveryError((error as Error).message, false));
    } finally {
      this.#inFlight--;
      this.#schedule();
    }
  }
}

function isWanted(queued: Queued): boolean {
  try {
    queued.check?.();
    return true;
  } catch (error) {
    queued.reject(error);
    return false;
  }
}

function bytesOf(call: Call): number {
  if (call.method === "begin") return call.call.method === "watch" ? 0 : bytesOf(call.call);
  if (call.method === "commands") return call.request.length;
  return call.method === "write" ? call.operations.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0) : 0;
}
