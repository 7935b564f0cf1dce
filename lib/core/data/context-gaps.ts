/** Follows where a context has gaps, so that they can be remembered without a copy of all its writers. */
import type { Context } from "./context.ts";
import { COUNTER_MAX, type Incarnation } from "./dot.ts";

export class ContextGaps {
  readonly #context: Context;
  readonly #changed: Set<Incarnation>;
  /** For each writer with a gap: the last counter before it. Snapshots share this map, so a change replaces it. */
  #contiguous: ReadonlyMap<Incarnation, number> = new Map();

  constructor(context: Context) {
    this.#context = context;
    this.#changed = context.trackChanges();
    for (const incarnation of context.incarnations()) this.#changed.add(incarnation);
  }

  /** The context as it is now. It is exact for `named` and for writers with gaps, and takes the others to have all their dots. */
  snapshot(named: Iterable<Incarnation>): Pick<Context, "contiguous"> {
    this.#update();
    const gaps = this.#contiguous;
    const exact = new Map(Array.from(named, (incarnation) => [incarnation, this.#context.contiguous(incarnation)]));
    return { contiguous: (incarnation) => exact.get(incarnation) ?? gaps.get(incarnation) ?? COUNTER_MAX };
  }

  #update(): void {
    let next: Map<Incarnation, number> | undefined;
    for (const incarnation of this.#changed) {
      const contiguous = this.#context.contiguous(incarnation);
      const beforeGap = contiguous < this.#context.highest(incarnation) ? contiguous : undefined;
      if (beforeGap === this.#contiguous.get(incarnation)) continue;
      next ??= new Map(this.#contiguous);
      if (beforeGap === undefined) next.delete(incarnation);
      else next.set(incarnation, beforeGap);
    }
    this.#changed.clear();
    this.#contiguous = next ?? this.#contiguous;
  }
}
