/** The transport port, and the HTTP header that marks a ping as a reverse poll (lib/cluster/node/reverse-poll.ts). */
import type { Message } from "./message.ts";

/**
 * Sends messages to peers. `send` never throws or blocks. A message that cannot be sent is lost, and the sender notices the missing reply.
 * Replies are delivered to the transport's owner, with the address that the request was sent to.
 */
export interface Transport {
  send(to: string, message: Message): void;
}

/** How long a reverse poll stays open. Servers and proxies time out requests after ten seconds or more. */
export const WAIT_MS = 8_000;

/** The HTTP header that names the request which a poller's large reply answers, so that its progress can be reported. */
export const REPLY_HEADER = "concord-reply-to";

/** The HTTP header with which a node that was refused names its id, so that the peer can say whose key is wrong. Nothing relies on it. */
export const SENDER_HEADER = "concord-sender";

export const POLL_HEADERS = { prefer: `wait=${WAIT_MS / 1_000}` } as const;

/** The HTTP header with a node's clock, in milliseconds since 1970, when it refuses a certificate for its dates. */
export const CLOCK_HEADER = "concord-clock";
