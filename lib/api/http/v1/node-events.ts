/** The source of the events that GET /v1/events streams. lib/server/ implements it. */
import type { EventLog, LoggedEvent } from "../io/event-log.ts";

export interface NodeEvent extends LoggedEvent {
  /** The same event including the first keys and their values, if it has any. */
  readonly withKeys: Uint8Array | undefined;
}

export interface NodeEvents {
  readonly log: EventLog<NodeEvent>;
  /** Starts recording, because a reader is about to connect. */
  expect(): void;
  /** The node's current state, as the first event for a new reader. */
  begin(withKeys: boolean, lastId: string): string;
}
