/**
 * HTTP pipelining: a client may send requests on one connection without waiting for the answers. We carry them out as if it had waited.
 *
 * - A write begins when the node has been given all writes before it. It does not wait until they are on the disk, so that a hundred of
 *   them can share one write to the disk.
 * - A read begins when the writes before it are on the disk, and a write when the reads before it are answered.
 * - Reads run side by side.
 *
 * Routes have nothing to do for this. One that says when it has given the node its writes (`handedOver`) lets those behind it begin sooner.
 */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";

/** A response that knows its request's place among those of its connection. */
export interface Placed {
  place?: Place | undefined;
}

/** What a request does, of the two that matter here: the table of routes knows. */
export interface Effect {
  /** It needs what was written before it to be durable. */
  readonly reads: boolean;
  readonly writes: boolean;
}

export interface Pipelines {
  /** Begins the request now, or when its turn has come. To be called in the order in which requests arrive. */
  enter(socket: Socket, outgoing: ServerResponse & Placed, effect: Effect, begin: () => void): void;
}

/** Requests that wait on one connection, after which no more are read from it: some megabytes. */
const WAITING_MAX = 1_000;

/** One request's place. */
export class Place {
  readonly effect: Effect;
  isHandedOver = false;
  isAnswered = false;
  /** Undefined while nothing was sent ahead. */
  pipeline: Pipeline | undefined;

  constructor(effect: Effect) {
    this.effect = effect;
  }

  handOver(): void {
    this.isHandedOver = true;
    this.pipeline?.look();
  }

  answer(): void {
    if (this.isAnswered) return;
    this.isAnswered = true;
    this.pipeline?.leave(this);
  }
}

/** To be put around the call that gives the node the last of what a request writes: what was sent behind it may begin. */
export function handedOver<T>({ place }: Placed, work: T): T {
  place?.handOver();
  return work;
}

export function createPipelines(): Pipelines {
  const newest = new WeakMap<Socket, Place>();
  return {
    enter(socket, outgoing, effect, begin) {
      const place = new Place(effect);
      outgoing.place = place;
      const ahead = newest.get(socket);
      newest.set(socket, place);
      // A response is given its socket when those before it have been sent.
      if (ahead === undefined || outgoing.socket !== null) return begin();
      place.pipeline = ahead.pipeline ??= new Pipeline(ahead, socket);
      place.pipeline.enter(place, outgoing, begin);
    },
  };
}

interface Waiting {
  readonly place: Place;
  readonly begin: () => void;
}

/** The requests of one connection, from the first that was followed by another before it was answered. */
class Pipeline {
  readonly #socket: Socket;
  readonly #waiting: Waiting[] = [];
  /** Responses that have not been sent completely, oldest first. */
  readonly #unsent: ServerResponse[] = [];
  /** Those that have begun and are not answered. */
  #readers = 0;
  #writers = 0;
  /** Of the writers the one that began last: those before it are with the node, or it would not have begun. */
  #lastWriter: Place | undefined;
  #isLooking = false;
  #isPaused = false;

  constructor(first: Place, socket: Socket) {
    this.#socket = socket;
    if (!first.isAnswered) this.#count(first);
    socket.once("close", () => this.#abortQueued());
  }

  /** Node emits no "close" on a response that never got the socket, so it would keep its memory budget or watcher slot forever. */
  #abortQueued(): void {
    for (const outgoing of this.#unsent.splice(0)) {
      if (outgoing.socket === null && !outgoing.writableFinished && !outgoing.destroyed) outgoing.destroy().emit("close");
    }
  }

  enter(place: Place, outgoing: ServerResponse, begin: () => void): void {
    while (this.#unsent[0]?.writableFinished === true) this.#unsent.shift();
    this.#unsent.push(outgoing);
    this.#waiting.push({ place, begin });
    this.look();
    if (this.#waiting.length < WAITING_MAX) return;
    // Also when it is paused: whoever reads a body has the socket go on.
    this.#isPaused = true;
    this.#socket.pause();
  }

  leave({ effect }: Place): void {
    if (effect.writes) this.#writers--;
    else this.#readers--;
    this.look();
  }

  /** Begins what may begin now. */
  look(): void {
    // What begins may be answered at once, which leads here again.
    if (this.#isLooking) return;
    this.#isLooking = true;
    while (this.#waiting.length > 0 && this.#mayBegin(this.#waiting[0]!.place.effect)) {
      const { place, begin } = this.#waiting.shift()!;
      this.#count(place);
      begin();
    }
    this.#isLooking = false;
    if (!this.#isPaused || this.#waiting.length > 0) return;
    this.#isPaused = false;
    this.#socket.resume();
  }

  #count(place: Place): void {
    if (!place.effect.writes) return void this.#readers++;
    this.#writers++;
    this.#lastWriter = place;
  }

  #mayBegin({ reads, writes }: Effect): boolean {
    if (reads && this.#writers > 0) return false;
    const isWithNode = this.#lastWriter === undefined || this.#lastWriter.isHandedOver || this.#lastWriter.isAnswered;
    return !writes || (this.#readers === 0 && isWithNode);
  }
}
