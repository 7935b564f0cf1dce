/** What a node tells of itself as events: made by whoever puts the node together (serve/observer.ts), and given out by GET /v1/events. */
import type { EventLog, LoggedEvent } from "../exchange/event-log.ts";

export interface NodeEvent extends LoggedEvent {
  /** The same with the first keys and their values, where the event has them. */
  readonly withKeys: Uint8Array | undefined;
}

/** What the node tells. */
export interface NodeEvents {
  readonly log: EventLog<NodeEvent>;
  /** Somebody is about to listen: from now on notes are taken. */
  expect(): void;
  /** What the node holds now, as the first event for a new listener. */
  begin(withKeys: boolean, lastId: string): string;
}
