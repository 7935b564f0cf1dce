/** The client of a request, on any interface. net/listener/old-requests.ts makes one for each request that arrives over a connection. */
export interface Requester {
  /** The IP address, for the log. Undefined for this process. */
  readonly address?: string;
  /** Ends the client's waits. Without it, a blocking command does not wait. */
  readonly signal: AbortSignal | undefined;
  /** Only for another node: it is not waiting for results just now, so it may be frozen or cut off. */
  readonly isAway?: (() => boolean) | undefined;
  /** Whether no reply can reach the client, so that a read may stop. A client that has closed its side may still be reading. */
  readonly isGone: () => boolean;
  /**
   * Call just before a write runs or is forwarded. Undefined if it may go now; rejects with `unavailable` if it is too old. The promises
   * of one connection resolve in the order of the calls.
   */
  readonly admitWrite: () => Promise<void> | undefined;
}

/** The node itself, or the program that embeds it. */
export const THIS_PROCESS: Requester = { signal: undefined, isGone: () => false, admitWrite: () => undefined };

/** What a protocol knows about the requests that it has read from a connection. */
export interface RequestState {
  readonly signal?: AbortSignal;
  readonly isGone?: () => boolean;
  /** The position of the running request in the connection's input, in bytes. By default, all that has been read so far. */
  readonly position?: () => number;
}

/** A socket's event: its protocol must start no more requests, send the replies that it owes, and close. */
export const EXPIRED = "concord:expired";
