/**
 * A bounded log of recent events, from which a disconnected reader can resume. A reader whose position has been evicted gets a `reset`
 * event (event-stream.ts).
 *
 * An event id consists of a random epoch and a sequence number, because another node or run sees the same events in another order.
 */
import { randomBytes } from "node:crypto";
import { keptCopyOf } from "../../../core/data/bytes.ts";
import type { Message } from "../../../runtime/fan-out.ts";

/** Its bytes are the event in its wire format. */
export interface LoggedEvent extends Message {
  /** Undefined if the event may concern any reader. */
  readonly key?: string | undefined;
}

/** The read side of the log. */
export interface EventLog<E extends LoggedEvent = LoggedEvent> {
  /** The id of the last event, or of the moment before the first one. */
  readonly lastId: string;
  /** All retained events, oldest first. */
  readonly remembered: readonly E[];
  /** Events after this id, oldest first. Undefined if the id is unknown or evicted. */
  since(id: string): readonly E[] | undefined;
  /** Subscribes to new events. Returns a function that unsubscribes. */
  listen(listener: (event: E) => void): () => void;
}

export interface WritableEventLog<E extends LoggedEvent> extends EventLog<E> {
  /** `make` is given the new event's id and number. */
  add(make: (id: string, number: number) => E): void;
  /** Marks a gap in the events, so that no reader can resume from an earlier id. */
  interrupt(): void;
}

export interface EventLogLimits {
  readonly eventsMax: number;
  readonly bytesMax: number;
}

export function createEventLog<E extends LoggedEvent>({ eventsMax, bytesMax }: EventLogLimits): WritableEventLog<E> {
  const epoch = randomBytes(6).toString("hex");
  const listeners = new Set<(event: E) => void>();
  /** A queue. The empty slots before `head` are removed from time to time. */
  let ring: E[] = [];
  let head = 0;
  let bytesKept = 0;
  let last = 0;

  const evictOldest = (): void => {
    while (ring.length - head > eventsMax || bytesKept > bytesMax) {
      bytesKept -= ring[head]!.bytes.length;
      ring[head++] = undefined as never;
    }
    if (head > eventsMax) {
      ring = ring.slice(head);
      head = 0;
    }
  };

  return {
    get lastId() {
      return `${epoch}-${last}`;
    },
    get remembered() {
      return ring.slice(head);
    },
    since(id) {
      const [, ofEpoch, digits] = /^([0-9a-f]{12})-(0|[1-9]\d{0,15})$/.exec(id) ?? [];
      const number = Number(digits);
      const oldest = ring[head]?.number ?? last + 1;
      if (ofEpoch !== epoch || number > last || number + 1 < oldest) return undefined;
      return ring.slice(head + number + 1 - oldest);
    },
    listen(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    add(make) {
      const number = ++last;
      const event = make(`${epoch}-${number}`, number);
      ring.push(event);
      bytesKept += event.bytes.length;
      evictOldest();
      for (const listener of listeners) listener(event);
    },
    interrupt() {
      // Skip a number, so that even a reader of the last event sees the gap.
      last++;
      ring = [];
      head = bytesKept = 0;
    },
  };
}

/** The bytes of an event for the log. */
export function bytesOfEvent(text: string): Uint8Array {
  return keptCopyOf(Buffer.from(text, "utf8"));
}

/** Formats a server-sent event. Each line of the data gets its own `data:` field, and the reader joins them again. */
export function renderEvent(id: string, name: string, data: string): string {
  const lines = data.split(/\r\n|\r|\n/).map((line) => `data: ${line}`);
  return `id: ${id}\nevent: ${name}\n${lines.join("\n")}\n\n`;
}
