/** Client requests that wait for a result. Each has a ticket number, which the replica quotes in its answer. */
import type { ConcordError } from "../../core/errors.ts";
import type { WriteResult } from "../../core/interface/output.ts";

export class PendingRequests {
  readonly #resolves = new Map<number, (result: WriteResult) => void>();
  #ticket = 0;

  get size(): number {
    return this.#resolves.size;
  }

  /** Calls `submit` with a new ticket, and resolves when that ticket is answered. */
  add(submit: (ticket: number) => void): Promise<WriteResult> {
    const ticket = ++this.#ticket;
    return new Promise((resolve) => {
      this.#resolves.set(ticket, resolve);
      submit(ticket);
    });
  }

  answer(ticket: number, result: WriteResult): void {
    const resolve = this.#resolves.get(ticket);
    this.#resolves.delete(ticket);
    resolve?.(result);
  }

  /** `copies`: how many nodes are known to hold the writes despite the error. */
  rejectAll(error: ConcordError, copies: number): void {
    const resolves = [...this.#resolves.values()];
    this.#resolves.clear();
    for (const resolve of resolves) resolve({ ok: false, error, copies });
  }
}
