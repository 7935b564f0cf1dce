/**
 * Bounds the memory that all Redis clients of a node hold together. As with Redis's `maxmemory-clients`, those that hold the most are
 * disconnected, so a client that does not read cannot get the commands of others refused.
 */
import { REPLY_BYTES_MAX } from "../../core/interface/reply-budget.ts";
import { unreadMessageBytes } from "../../runtime/fan-out.ts";
import { WRITES_BYTES_MAX } from "../../runtime/memory.ts";
import { CommandError } from "../commands/reply.ts";

/** For the commands in one MULTI, and the keys that it watches. */
export const TRANSACTION_BYTES_MAX = WRITES_BYTES_MAX;

/** A queued command counts as at least this much, because running it takes far more memory than its text. */
export const QUEUED_BYTES_MIN = 1_024;

/** A constant, because every further command of the transaction gets it. */
export const TRANSACTION_TOO_LARGE = new CommandError(
  `ERR the commands and watched keys of a transaction are limited to ${TRANSACTION_BYTES_MAX} bytes, ` +
    `at least ${QUEUED_BYTES_MIN} for each command: split it, or send a pipeline without MULTI`,
  "write-size",
);

/** It includes the messages in inboxes, which have a lower bound of their own. The largest reply must fit. */
const TOTAL_BYTES_MAX = Math.max(1.125 * REPLY_BYTES_MAX, 2 * WRITES_BYTES_MAX);

/** Beyond this, a client that sends faster than its commands run is slowed down. */
const READ_AHEAD_BYTES = 16 * 1024 * 1024;

/** Less is bounded well enough by the number of connections. */
const COUNTED_BYTES_MIN = 16 * 1024;

export interface Client {
  /** Must release most of what the client holds. */
  evict(reason: string): void;
}

export class ClientMemory {
  readonly #held = new Map<Client, number>();
  #total = 0;

  get mayReadAhead(): boolean {
    return this.#total < READ_AHEAD_BYTES;
  }

  /** Records what a client holds now. It may disconnect any client. */
  set(client: Client, bytes: number): void {
    this.#forget(client);
    if (bytes < COUNTED_BYTES_MIN) return;
    this.#held.set(client, bytes);
    this.#total += bytes;
    if (this.#total + unreadMessageBytes() > TOTAL_BYTES_MAX) this.#evictLargest();
  }

  /** Frees a little more than it must, so that the next replies need no sorting again. */
  #evictLargest(): void {
    const evicted: [Client, number][] = [];
    for (const [client, held] of [...this.#held].sort((a, b) => b[1] - a[1])) {
      if (this.#total + unreadMessageBytes() <= 0.97 * TOTAL_BYTES_MAX) break;
      this.#forget(client);
      evicted.push([client, held]);
    }
    for (const [client, held] of evicted)
      client.evict(`all clients hold more than ${TOTAL_BYTES_MAX} bytes of commands and unread replies, and it holds ${held}`);
  }

  #forget(client: Client): void {
    const bytes = this.#held.get(client);
    if (bytes === undefined) return;
    this.#total -= bytes;
    this.#held.delete(client);
  }
}
