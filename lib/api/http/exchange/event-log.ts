/**
 * The latest events of one kind, in order, so that a reader whose connection broke can go on where it was. It is limited in number and in
 * bytes; a reader whose place is forgotten is told so (event-stream.ts).
 *
 * An event's id names this process and its number there, because another node has seen the same things in another order.
 */
import { randomBytes } from "node:crypto";

export interface LoggedEvent {
  readonly number: number;
  /** As it travels. */
  readonly bytes: Uint8Array;
}

/** What readers see of it. */
export interface EventLog<E extends LoggedEvent = LoggedEvent> {
  /** The id of the last event, or of the moment before the first one. */
  readonly lastId: string;
  /** All that are known, oldest first. */
  readonly remembered: readonly E[];
  /** Events after this id, oldest first; undefined when it is not known here, or no longer. */
  since(id: string): readonly E[] | undefined;
  /** Hears of every event from now on. Returns how to stop. */
  listen(listener: (event: E) => void): () => void;
}

export interface WritableEventLog<E extends LoggedEvent> extends EventLog<E> {
  /** `make` is given the new event's id and number. */
  add(make: (id: string, number: number) => E): void;
  /** Events will be missing from now on: nobody can go on from an earlier one. */
  interrupt(): void;
}

export interface EventLogLimits {
  readonly eventsMax: number;
  readonly bytesMax: number;
}

export function createEventLog<E extends LoggedEvent>({ eventsMax, bytesMax }: EventLogLimits): WritableEventLog<E> {
  const epoch = randomBytes(6).toString("hex");
  const listeners = new Set<(event: E) => void>();
  /** A queue whose head moves, and which is cut off behind it now and then. */
  let ring: E[] = [];
  let head = 0;
  let bytesKept = 0;
  let last = 0;

  const forgetOldest = (): void => {
    while (ring.length - head > eventsMax || bytesKept > bytesMax) bytesKept -= ring[head++]!.bytes.length;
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
      forgetOldest();
      for (const listener of listeners) listener(event);
    },
    interrupt() {
      // A number that no event has: whoever read the last one is not up to date.
      last++;
      ring = [];
      head = bytesKept = 0;
    },
  };
}

/** One event as server-sent events have it. A line break within JSON text becomes a new line of data, which its reader puts back. */
export function renderEvent(id: string, name: string, data: string): string {
  const lines = data.split(/\r\n|\r|\n/).map((line) => `data: ${line}`);
  return `id: ${id}\nevent: ${name}\n${lines.join("\n")}\n\n`;
}
