/**
 * Delays writes of keys that a transaction has reserved (core/interface/reserve.ts), before they enter the node's inbox. Reservations and delayed writes
 * share one queue per key, so neither starves the other and writes of one key keep their order.
 */
import { keyToBytes, type EntryKey } from "../../core/data/layout.ts";
import { ownerOf } from "../../core/data/reserved-keys.ts";
import type { Exempt, Reserve } from "../../core/interface/reserve.ts";
import { KeyQueue } from "../../core/key-queue.ts";
import type { Replica } from "../replica/replica.ts";

/** How long the reservation of a short transaction can delay others. Well below the time after which a peer gives up on a push. */
export const RESERVATION_MS_MAX = 1_000;

export interface ReservationsDeps {
  /** Resolves when all inputs accepted so far are durable. */
  readonly flush: () => Promise<unknown>;
  readonly later: ((afterMs: number, task: () => void) => void) | undefined;
  readonly unswept: Replica["unswept"];
}

export class Reservations {
  readonly #deps: ReservationsDeps;
  readonly #queue = new KeyQueue();
  #isExempt = false;

  constructor(deps: ReservationsDeps) {
    this.#deps = deps;
  }

  readonly reserve: Reserve = async (names, task, { extraMs = 0, delaysSweeps = false, prefixes = [] } = {}) => {
    const { flush, later, unswept } = this.#deps;
    const keys = names.map(keyToBytes);
    const ranges = prefixes.map(keyToBytes);
    const release = await new Promise<() => void>((grant) => {
      const hold = async (): Promise<void> => {
        using _unswept = delaysSweeps ? unswept.add(new Set(keys), ranges) : undefined;
        await new Promise<void>(grant);
      };
      void this.#queue.run(keys, hold, ranges);
    });
    try {
      await flush();
      if (extraMs !== Infinity) later?.(RESERVATION_MS_MAX + extraMs, release);
      return await task(this.#exempt);
    } finally {
      release();
    }
  };

  /** If a key is reserved or has delayed writes, calls `submit` after them and returns its result. Otherwise does nothing and returns undefined. */
  delay<T>(writes: readonly { readonly key: EntryKey }[], submit: () => T | Promise<T>): Promise<T> | undefined {
    if (this.#isExempt || this.#queue.isEmpty || !writes.some(({ key }) => this.#queue.has(ownerOf(key)))) return undefined;
    const keys = writes.map(({ key }) => ownerOf(key));
    // The result is wrapped, so that the next write need not wait for this one to be durable.
    return this.#queue.run(keys, async () => ({ result: submit() })).then(({ result }) => result);
  }

  readonly #exempt: Exempt = (write) => {
    this.#isExempt = true;
    try {
      return write();
    } finally {
      this.#isExempt = false;
    }
  };
}
