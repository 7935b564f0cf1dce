/**
 * The limits of a reply, in every protocol. A reply is either produced in pages, between which the node serves others, or in one step
 * that a ReplyBudget bounds.
 */
import { ConcordError } from "../errors.ts";
import type { KvValue } from "./kv.ts";

/** The most that one request reads in one step, and the largest reply that a node holds in memory. */
export const REPLY_BYTES_MAX = 64 * 1024 * 1024;

/** The values and members that one request reads in one step. */
export const REPLY_ITEMS_MAX = 250_000;

/** The total of the replies that the clients of one protocol have not read yet. */
export const UNREAD_BYTES_MAX = 128 * 1024 * 1024;

/** Refuses a whole request or transaction, before it has written anything. */
export class OverBudgetError extends ConcordError {
  constructor(limit: string) {
    super("too-large", `one request can read or return at most ${limit}: ask for fewer keys, or for a collection in pages`, {
      limit: "reply-size",
    });
  }
}

/** What one request has read so far. Every method throws OverBudgetError. */
export class ReplyBudget {
  #bytes = 0;
  #items = 0;

  /** Refuses work of a known size before it begins. Spends nothing. */
  expect(items: number, bytes = 0): void {
    if (this.#items + items > REPLY_ITEMS_MAX) throw new OverBudgetError(`${REPLY_ITEMS_MAX} values and members`);
    if (this.#bytes + bytes > REPLY_BYTES_MAX) throw new OverBudgetError(`${REPLY_BYTES_MAX} bytes`);
  }

  spend(items: number, bytes: number): void {
    this.expect(items, bytes);
    this.#items += items;
    this.#bytes += bytes;
  }

  /** Call before using `value.value`, which builds the JSON of a whole collection. */
  spendOnValue(value: KvValue): void {
    const { collection, approximateBytes } = value;
    if (collection === undefined) return this.spend(1, value.value.length);
    if (approximateBytes !== undefined) return this.spend(collection.count, approximateBytes);
    // A collection with uncommitted changes does not know its size.
    this.spend(collection.count, 0);
    for (const member of collection.members()) this.spend(0, member.name.length + member.value.length);
  }
}
