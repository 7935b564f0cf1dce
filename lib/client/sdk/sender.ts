/**
 * Sends a client's requests to one node. Small requests about single keys that wait together travel in one envelope (envelope.ts), and
 * each gets the reply that it would get alone. So the layers above, such as failover, see only single requests.
 *
 * If a request times out and the node has sent no other response meanwhile, all waiting requests fail as "not sent", so that they can move
 * to another node.
 */
import { envelopeOf, NOT_RUN, readingReplies } from "./envelope.ts";
import { ClientError } from "./error.ts";
import { OUT_OF_TURN } from "./queue.ts";
import type { NodeRequest, Reply } from "./request-types.ts";
import { onAbort, whenAllAbort } from "./signals.ts";

/** `fetch` opens a connection for each. Browsers allow six per host, and a node is single-threaded, so many more would gain nothing. */
const IN_FLIGHT_MAX = 8;

/** If the node freezes, this many writes have an unknown outcome. The others can still go to another node. */
const UNANSWERED_WRITES_MAX = 128;

/** Beside this many requests in flight, a small one waits a moment for others. */
const BUSY = 2;
const GATHER_MS = 2;

/** A larger body travels alone. An envelope stays below 1 MiB, which is the limit of a node, and nginx's default. */
const PART_BYTES_MAX = 16 * 1024;
const BYTES_MAX = 256 * 1024;
const PARTS_MAX = 128;

/** After an envelope has been refused, such as by a proxy that does not know the route. */
const ALONE_FOR_MS = 60_000;

/** Resolves when the response has ended. With `onChunk`, the replies to an envelope go there instead. */
export type Send = (request: NodeRequest, onChunk?: (chunk: Uint8Array) => void) => Promise<Reply>;

interface Waiter {
  readonly request: NodeRequest;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
}

/** A request, with the writes of its key that must travel behind it. */
interface Run {
  readonly waiters: Waiter[];
  readonly isAlone: boolean;
  bytes: number;
}

export class Sender {
  readonly #node: string;
  readonly #send: Send;
  readonly #waiting = new Set<Run>();
  #newest: Run | undefined;
  #inFlight = 0;
  #unansweredWrites = 0;
  /** Includes error responses. */
  #responses = 0;
  #aloneUntilMs = 0;
  #isFlushDue = false;
  #gathering: ReturnType<typeof setTimeout> | undefined;

  constructor(node: string, send: Send) {
    this.#node = node;
    this.#send = send;
  }

  /** Rejects like `send`, or with OUT_OF_TURN. */
  request(request: NodeRequest): Promise<Reply> {
    const { path, body, signal, turn } = request;
    let stopListening: (() => void) | undefined;
    const reply = new Promise<Reply>((resolve, reject) => {
      signal?.throwIfAborted();
      stopListening = signal && onAbort(signal, () => reject(signal.reason as Error));
      const isAlone = !path.startsWith("/v1/kv/") || (body?.length ?? 0) > PART_BYTES_MAX || performance.now() < this.#aloneUntilMs;
      const waiter = { request, resolve, reject };
      if (turn?.follows === undefined) this.#add(waiter, isAlone);
      else if (isAlone || !this.#follow(waiter)) reject(OUT_OF_TURN);
    });
    return stopListening === undefined ? reply : reply.finally(stopListening);
  }

  #add(waiter: Waiter, isAlone: boolean): void {
    this.#newest = { waiters: [waiter], isAlone, bytes: sizeOf(waiter) };
    this.#waiting.add(this.#newest);
    this.#schedule(isAlone);
  }

  /** Returns false unless the write's predecessor is waiting here. The queue starts the two one right after the other. */
  #follow(waiter: Waiter): boolean {
    const run = this.#newest;
    if (run === undefined || run.isAlone || run.bytes > BYTES_MAX) return false;
    if (run.waiters.at(-1)!.request.turn !== waiter.request.turn!.follows) return false;
    run.waiters.push(waiter);
    run.bytes += sizeOf(waiter);
    return true;
  }

  /** The calls that one response wakes all arrive before the microtask. */
  #schedule(isUrgent = false): void {
    if (this.#isFlushDue || this.#waiting.size === 0 || this.#inFlight >= IN_FLIGHT_MAX) return;
    this.#isFlushDue = isUrgent || this.#inFlight < BUSY;
    if (this.#isFlushDue) void Promise.resolve().then(this.#flush);
    else this.#gathering ??= setTimeout(this.#flush, GATHER_MS);
  }

  readonly #flush = (): void => {
    clearTimeout(this.#gathering);
    this.#gathering = undefined;
    this.#isFlushDue = false;
    this.#newest = undefined;
    for (let taken; this.#inFlight < IN_FLIGHT_MAX && (taken = this.#take()).length > 0;) void this.#fly(taken);
  };

  /** The oldest request that may be sent, and those that can go with it. */
  #take(): Waiter[] {
    const taken: Waiter[] = [];
    const mayCombine = performance.now() >= this.#aloneUntilMs;
    let bytes = 0;
    let hasRoomForWrites = true;
    for (const run of this.#waiting) {
      const writes = isWrite(run.waiters[0]!) ? run.waiters.length : 0;
      // Later writes wait too, or single ones would keep a long run waiting for ever.
      hasRoomForWrites &&= this.#unansweredWrites + writes <= UNANSWERED_WRITES_MAX;
      if ((writes > 0 && !hasRoomForWrites) || (run.isAlone && taken.length > 0)) continue;
      this.#waiting.delete(run);
      const wanted = run.waiters.filter(({ request }) => request.signal?.aborted !== true);
      if (writes > 0) this.#unansweredWrites += wanted.length;
      taken.push(...wanted);
      bytes += run.bytes;
      if (taken.length > 0 && (run.isAlone || !mayCombine || taken.length >= PARTS_MAX || bytes > BYTES_MAX)) break;
    }
    return taken;
  }

  async #fly(waiters: readonly Waiter[]): Promise<void> {
    const responses = this.#responses;
    const unanswered = new Set(waiters);
    const answer = (waiter: Waiter, reply: Reply | undefined): void => {
      this.#responses++;
      if (unanswered.delete(waiter) && isWrite(waiter)) this.#unansweredWrites--;
      if (reply !== undefined) waiter.resolve(reply);
      else if (waiter.request.turn?.follows === undefined) this.#add(waiter, true);
      else waiter.reject(OUT_OF_TURN);
    };
    this.#inFlight++;
    try {
      if (waiters.length === 1) answer(waiters[0]!, await this.#send(waiters[0]!.request));
      else await this.#sendTogether(waiters, answer);
      if (unanswered.size > 0)
        throw new ClientError("unreachable", `the response from ${this.#node} has ended early`, { node: this.#node, mayBeStored: true });
    } catch (error) {
      for (const waiter of unanswered) {
        if (isWrite(waiter)) this.#unansweredWrites--;
        waiter.reject(error);
      }
      if (error instanceof ClientError && error.code === "timeout" && responses === this.#responses) this.#failWaiting(error);
    }
    this.#inFlight--;
    this.#schedule(true);
  }

  /** `answer` gets each reply as it arrives, or undefined for a request that must be sent again alone. */
  async #sendTogether(waiters: readonly Waiter[], answer: (waiter: Waiter, reply: Reply | undefined) => void): Promise<void> {
    const read = readingReplies(this.#node, (at, reply) => answer(waiters[at]!, reply.status === NOT_RUN ? undefined : reply));
    const onChunk = (chunk: Uint8Array): void => {
      read(chunk);
      this.#schedule();
    };
    const requests = waiters.map(({ request }) => request);
    // A frozen node refuses the writes of a connection that has been closed meanwhile.
    const { signal, stopListening } = whenAllAbort(requests.map((request) => request.signal));
    const whole = await this.#send(envelopeOf(requests, signal), onChunk).finally(stopListening);
    if (whole.status === 200) return;
    // After a 4xx nothing has run. A 503 is what each request would have got. Other errors speak of a write, so a read asks again.
    const isRefused = whole.status < 500 && whole.status >= 400;
    if (isRefused) this.#aloneUntilMs = performance.now() + ALONE_FOR_MS;
    for (const waiter of waiters) answer(waiter, isRefused || (whole.status !== 503 && !isWrite(waiter)) ? undefined : whole);
  }

  #failWaiting(cause: ClientError): void {
    const node = this.#node;
    const error = new ClientError("unreachable", `${node} stopped responding; the request was not sent`, { node, cause });
    for (const { waiters } of this.#waiting) for (const { reject } of waiters) reject(error);
    this.#waiting.clear();
    this.#newest = undefined;
  }
}

function isWrite({ request }: Waiter): boolean {
  return request.method !== "GET";
}

function sizeOf({ request }: Waiter): number {
  return request.path.length + (request.body?.length ?? 0);
}
