/**
 * Server-sent events from an EventLog. Each prefix that readers watch is a topic of runtime/fan-out.ts.
 *
 * No event is skipped silently. A reader that missed events which are no longer in the log gets `reset`. A reader that is too slow gets
 * `overrun` and is disconnected; it reconnects with the id of the last event that it read.
 */
import { ConcordError } from "../../../core/errors.ts";
import { PrefixMap } from "../../../core/prefix-map.ts";
import { Slots } from "../../../net/listener/capacity.ts";
import { distribute, Inbox, send, type Sink } from "../../../runtime/fan-out.ts";
import type { HttpContext } from "./context.ts";
import { endWithInput, enqueueInChunks, EVENT_STREAM, POSITION_EVENT, respondWithChunks } from "./response.ts";
import type { EventLog, LoggedEvent } from "./event-log.ts";

/** The client's reconnection delay. */
const RETRY_MS = 1_000;

const OVERRUN = `event: overrun\ndata: {"hint":"the client reads too slowly; reconnect with the id of the last event"}\n\n`;

export interface StreamLimits {
  /** Bytes queued for one reader. */
  readonly queueBytesMax: number;
  readonly heartbeatMs: number;
}

export const STREAM_LIMITS: StreamLimits = {
  /** Several of the largest requests. */
  queueBytesMax: 64 * 1024 * 1024,
  /** Shorter than the idle timeout of proxies and of our client. */
  heartbeatMs: 5_000,
};

export interface StreamOptions<E extends LoggedEvent> {
  /** A function, so that the log can be created for the first reader. */
  readonly log: () => EventLog<E>;
  /** The last event that the reader has read. */
  readonly lastEventId: string | undefined;
  /** Send all retained events first to a reader that is not resuming. */
  readonly fromOldest?: boolean;
  /** The reader gets the events without a key, and those whose key starts with one of these. */
  readonly prefixes?: readonly string[];
  /** The bytes to send for such an event, or none to skip it. */
  readonly partsOf: (event: E) => readonly Uint8Array[];
  /** The hint in a `reset` event. */
  readonly resetHint: string;
  /** Initial events for a reader that is not resuming. `position` is a block that only tells the reader this id. */
  readonly greeting?: ((lastId: string, position: string) => string) | undefined;
}

export interface EventStreams<E extends LoggedEvent> {
  /** Throws ConcordError. */
  open(c: HttpContext, options: StreamOptions<E>): Response;
  /** Ends the open streams. Their readers reconnect. */
  readonly closeAll: () => void;
}

/** The readers of one log. */
interface Audience<E extends LoggedEvent> {
  readonly all: Set<Reader<E>>;
  readonly byPrefix: PrefixMap<Reader<E>>;
  readonly unlisten: () => void;
}

/** For a stream that only some open pages and programs read. */
export function fewReaders(): Slots {
  return new Slots(50, () => "the limit of 50 watchers is reached");
}

/** All streams end when `stopping` is aborted, so that they do not delay the shutdown. */
export function createEventStreams<E extends LoggedEvent>(stopping: AbortSignal, slots: Slots, limits = STREAM_LIMITS): EventStreams<E> {
  const audiences = new Map<EventLog<E>, Audience<E>>();
  const closeAll = (): void => {
    distribute();
    for (const { all } of audiences.values()) for (const reader of all) reader.end();
  };
  stopping.addEventListener("abort", closeAll);

  /** Returns a function that removes the reader again. */
  const join = (log: EventLog<E>, reader: Reader<E>, prefixes: readonly string[]): (() => void) => {
    const audience = audiences.get(log) ?? listenTo(log);
    audiences.set(log, audience);
    audience.all.add(reader);
    for (const prefix of prefixes) audience.byPrefix.add(prefix, reader);
    slots.open++;
    return () => {
      slots.open--;
      for (const prefix of prefixes) audience.byPrefix.delete(prefix, reader);
      audience.all.delete(reader);
      if (audience.all.size > 0) return;
      audience.unlisten();
      audiences.delete(log);
    };
  };

  return {
    closeAll,
    open(c, options) {
      const headers = { "content-type": EVENT_STREAM, "cache-control": "no-store, no-transform", "x-accel-buffering": "no" };
      if (c.req.method === "HEAD") return c.body(null, 200, headers);
      if (stopping.aborted) throw new ConcordError("stopping", "this node is stopping");
      if (slots.open >= slots.max) throw new ConcordError("overloaded", slots.refuse());
      endWithInput(c.env.incoming, c.env.outgoing);
      c.env.outgoing.waitsForEvents = true;
      const log = options.log();
      const prefixes = withoutOverlaps(options.prefixes ?? []);
      // Programs that read lines do not send this header, and expect no such event.
      const filler = c.req.header("accept") === EVENT_STREAM ? POSITION_EVENT : "";
      const position = (): string => `id: ${log.lastId}\n${filler}\n`;
      // Before the reader has an inbox: this can make one overflow, and a reader that has not joined yet could not leave.
      distribute();
      const reader = new Reader(options.partsOf, position, limits);
      begin(reader, log, { ...options, prefixes }, position());
      reader.onEnd = join(log, reader, prefixes);
      return respondWithChunks(c, new ReadableStream(reader, { highWaterMark: 0 }), headers);
    },
  };
}

function listenTo<E extends LoggedEvent>(log: EventLog<E>): Audience<E> {
  const all = new Set<Reader<E>>();
  const byPrefix = new PrefixMap<Reader<E>>();
  const unlisten = log.listen((event) => {
    for (const topic of event.key === undefined ? [all] : byPrefix.matching(event.key)) send(topic, event);
  });
  return { all, byPrefix, unlisten };
}

/** So that an event reaches a reader through one prefix only. */
function withoutOverlaps(prefixes: readonly string[]): string[] {
  const kept: string[] = [];
  for (const prefix of prefixes.toSorted()) if (kept.length === 0 || !prefix.startsWith(kept.at(-1)!)) kept.push(prefix);
  return kept;
}

function begin<E extends LoggedEvent>(reader: Reader<E>, log: EventLog<E>, options: StreamOptions<E>, position: string): void {
  const { lastEventId, fromOldest = false, prefixes = [], resetHint, greeting } = options;
  const known = fromOldest ? log.remembered : [];
  const missed = lastEventId === undefined ? known : log.since(lastEventId);
  const reset = missed === undefined ? `id: ${log.lastId}\nevent: reset\ndata: ${JSON.stringify({ hint: resetHint })}\n\n` : "";
  reader.say(`retry: ${RETRY_MS}\n${reset}`);
  reader.inbox.replay((missed ?? known).filter(({ key }) => key === undefined || prefixes.some((prefix) => key.startsWith(prefix))));
  if (greeting !== undefined && (missed === undefined || lastEventId === undefined)) reader.say(greeting(log.lastId, position));
  else if (missed !== undefined) reader.say(position);
}

/** The source of one response's stream. */
class Reader<E extends LoggedEvent> implements Sink<E> {
  readonly inbox: Inbox<E>;
  readonly partsOf: Sink<E>["partsOf"];
  /** Undefined once the reader takes no more events. */
  onEnd: (() => void) | undefined;
  readonly #heartbeat: NodeJS.Timeout;
  #stream!: ReadableStreamDefaultController<Uint8Array>;

  constructor(partsOf: Sink<E>["partsOf"], position: () => string, { queueBytesMax, heartbeatMs }: StreamLimits) {
    this.partsOf = partsOf;
    this.inbox = new Inbox(this, queueBytesMax);
    // The heartbeat carries the latest id, so that a reader whose filter matches few events keeps its position. Those events go first.
    const beat = (): void => {
      distribute();
      if (this.onEnd !== undefined) this.say(`: \n${position()}`);
    };
    this.#heartbeat = setInterval(beat, heartbeatMs).unref();
  }

  start(stream: ReadableStreamDefaultController<Uint8Array>): void {
    this.#stream = stream;
  }

  pull(): void {
    this.inbox.resume();
    if (this.onEnd === undefined) this.end();
  }

  cancel(): void {
    this.#leave();
    this.inbox.close();
  }

  write(chunk: Uint8Array): void {
    if (chunk.length > 0) enqueueInChunks(this.#stream, chunk);
    else this.pull();
  }

  onOverflow(): void {
    this.say(OVERRUN);
    this.end();
  }

  say(text: string): void {
    this.inbox.append(Buffer.from(text));
  }

  /** The stream closes when the inbox is empty. */
  end(): void {
    this.#leave();
    if (!this.inbox.isEmpty) return;
    this.inbox.close();
    this.#stream.close();
  }

  #leave(): void {
    clearInterval(this.#heartbeat);
    this.onEnd?.();
    this.onEnd = undefined;
  }
}
