/** Shares the node's `continue` inputs among the copies: their unfinished work first, then the sweeps of expired values. */
import type { Output } from "../../../core/interface/output.ts";
import type { Now } from "../../../core/ports.ts";
import type { Copies, RingCopy } from "../copies.ts";

export class Background {
  readonly #copies: Copies;
  /** The copies whose sweep is due. */
  #unswept: RingCopy[] = [];

  constructor(copies: Copies) {
    this.#copies = copies;
  }

  get hasWork(): boolean {
    return this.#copies.busy.size > 0 || this.#unswept.length > 0;
  }

  onTick(now: Now): Output[] {
    if (this.#unswept.length === 0) this.#unswept = this.#copies.all;
    return this.#sweepNext(now);
  }

  onContinue(now: Now): Output[] {
    const [copy] = this.#copies.busy;
    if (copy === undefined) return this.#sweepNext(now);
    this.#copies.busy.delete(copy);
    return [...this.#copies.run(copy, now, () => copy.onContinue(now)), ...this.#sweepNext(now)];
  }

  /** Sweeps copies until one had expired values. A copy that is still filling leaves expiry to the complete ones. */
  #sweepNext(now: Now): Output[] {
    while (this.#unswept.length > 0) {
      const copy = this.#unswept.pop()!;
      const isServing = this.#copies.isOpen(copy) && this.#copies.stateOf(copy) === "ready";
      const outputs = isServing ? this.#copies.run(copy, now, () => copy.sweep(now)) : [];
      if (outputs.length > 0) return outputs;
    }
    return [];
  }
}
