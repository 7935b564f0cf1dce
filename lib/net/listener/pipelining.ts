/**
 * HTTP pipelining: a client may send requests on one connection without waiting for responses. The results are the same as if it had
 * waited.
 *
 * - A write starts when all earlier writes have been submitted to the node. They need not be durable yet, so they can share a group commit.
 * - A read starts when the earlier writes are durable. A write starts when the earlier reads have finished.
 * - Reads run concurrently.
 *
 * Handlers need not know about this. One that reports when it has submitted its writes (`markSubmitted`) lets later requests start sooner.
 */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";

/** A response that knows its request's slot in the connection's pipeline. */
export interface Pipelined {
  place?: PipelineSlot | undefined;
}

/** Whether a request reads or writes, according to the route table. */
export interface Effect {
  /** Earlier writes must be durable before it starts. */
  readonly reads: boolean;
  readonly writes: boolean;
}

export interface Pipelines {
  /** Starts the request now, or when the rules above allow it. Must be called in arrival order. */
  enter(socket: Socket, outgoing: ServerResponse & Pipelined, effect: Effect, begin: () => void): void;
}

/** With this many requests queued (a few megabytes), the socket is paused. */
const WAITING_MAX = 1_000;

/** One request's state in the pipeline. */
export class PipelineSlot {
  readonly effect: Effect;
  isSubmitted = false;
  isFinished = false;
  /** Undefined until the client pipelines a request. */
  pipeline: Pipeline | undefined;

  constructor(effect: Effect) {
    this.effect = effect;
  }

  submit(): void {
    this.isSubmitted = true;
    this.pipeline?.advance();
  }

  finish(): void {
    if (this.isFinished) return;
    this.isFinished = true;
    this.pipeline?.leave(this);
  }
}

/** Wrap the call that submits a request's last write in this, so that later writes on the connection can start. */
export function markSubmitted<T>({ place }: Pipelined, work: T): T {
  place?.submit();
  return work;
}

export function createPipelines(): Pipelines {
  const newest = new WeakMap<Socket, PipelineSlot>();
  return {
    enter(socket, outgoing, effect, begin) {
      const place = new PipelineSlot(effect);
      outgoing.place = place;
      const ahead = newest.get(socket);
      newest.set(socket, place);
      // Node assigns the socket to a response when the earlier ones have been sent.
      if (ahead === undefined || outgoing.socket !== null) return begin();
      place.pipeline = ahead.pipeline ??= new Pipeline(ahead, socket);
      place.pipeline.enter(place, outgoing, begin);
    },
  };
}

interface Waiting {
  readonly place: PipelineSlot;
  readonly begin: () => void;
}

/** The requests of one connection, created when the client first pipelines. */
class Pipeline {
  readonly #socket: Socket;
  readonly #waiting: Waiting[] = [];
  /** Responses that have not been sent completely, oldest first. */
  readonly #unsent: ServerResponse[] = [];
  /** Requests that have started and not finished. */
  #readers = 0;
  #writers = 0;
  /** The writer that started last. All earlier ones have submitted their writes. */
  #lastWriter: PipelineSlot | undefined;
  #isAdvancing = false;
  #isPaused = false;

  constructor(first: PipelineSlot, socket: Socket) {
    this.#socket = socket;
    if (!first.isFinished) this.#count(first);
    socket.once("close", () => this.#abortQueued());
  }

  /** Node emits no "close" on a response that never got the socket, so it would keep its memory budget or watcher slot forever. */
  #abortQueued(): void {
    for (const outgoing of this.#unsent.splice(0)) {
      if (outgoing.socket === null && !outgoing.writableFinished && !outgoing.destroyed) outgoing.destroy().emit("close");
    }
  }

  enter(place: PipelineSlot, outgoing: ServerResponse, begin: () => void): void {
    while (this.#unsent[0]?.writableFinished === true) this.#unsent.shift();
    this.#unsent.push(outgoing);
    this.#waiting.push({ place, begin });
    this.advance();
    if (this.#waiting.length < WAITING_MAX) return;
    // Pause again even if already paused: reading a body resumes the socket.
    this.#isPaused = true;
    this.#socket.pause();
  }

  leave({ effect }: PipelineSlot): void {
    if (effect.writes) this.#writers--;
    else this.#readers--;
    this.advance();
  }

  /** Starts the queued requests that may run now. */
  advance(): void {
    // A request may finish synchronously and re-enter this method.
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    while (this.#waiting.length > 0 && this.#mayBegin(this.#waiting[0]!.place.effect)) {
      const { place, begin } = this.#waiting.shift()!;
      this.#count(place);
      begin();
    }
    this.#isAdvancing = false;
    if (!this.#isPaused || this.#waiting.length > 0) return;
    this.#isPaused = false;
    this.#socket.resume();
  }

  #count(place: PipelineSlot): void {
    if (!place.effect.writes) return void this.#readers++;
    this.#writers++;
    this.#lastWriter = place;
  }

  #mayBegin({ reads, writes }: Effect): boolean {
    if (reads && this.#writers > 0) return false;
    const areWritesSubmitted = this.#lastWriter === undefined || this.#lastWriter.isSubmitted || this.#lastWriter.isFinished;
    return !writes || (this.#readers === 0 && areWritesSubmitted);
  }
}
