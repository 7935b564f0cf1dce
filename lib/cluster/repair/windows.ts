/**
 * Divides the gaps of a context into windows, so that no request has to list them all. A request shows the gaps of one window, and claims
 * all other dots up to each writer's highest as seen. That is safe, because `seen` only selects what is sent (PROTOCOL.md).
 */
import type { Context } from "../../core/data/context.ts";

export class Windows {
  readonly #gaps: Iterator<Context, void>;
  /** The number of dots in the gaps of later windows. */
  #dotsLeft: number;

  constructor(context: Context, gapsMax: number) {
    const claimed = context.upperBound();
    this.#gaps = claimed.partsOutside(context.clone(), gapsMax);
    this.#dotsLeft = claimed.dotCount() - context.dotCount();
  }

  get hasMore(): boolean {
    return this.#dotsLeft > 0;
  }

  /** The dots in the next window's gaps; undefined after the last window. */
  next(): Context | undefined {
    for (let part = this.#gaps.next(); part.done !== true; part = this.#gaps.next()) {
      this.#dotsLeft -= part.value.dotCount();
      if (!part.value.isEmpty) return part.value;
    }
    return undefined;
  }
}
