/**
 * Divides the gaps of a context into windows, so that no request has to list them all. A request shows the gaps of one window, and claims
 * all other dots up to each writer's highest as seen. That is safe, because `seen` only selects what is sent (PROTOCOL.md).
 */
import type { Context } from "../../core/data/context.ts";

export class Windows {
  readonly #gaps: Iterator<Context, void>;

  constructor(context: Context, gapsMax: number) {
    this.#gaps = context.upperBound().partsOutside(context.clone(), gapsMax);
  }

  /** The dots in the next window's gaps; undefined after the last window. */
  next(): Context | undefined {
    for (let part = this.#gaps.next(); part.done !== true; part = this.#gaps.next()) if (!part.value.isEmpty) return part.value;
    return undefined;
  }
}
