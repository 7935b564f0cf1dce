/**
 * The end of a repair, after a check has shown that nothing is missing: what the peer has deleted is deleted here too, and all writes that
 * the peer has seen count as seen here. Both is done in slices.
 *
 * Clients may write in between, and the repair may be broken off there: each slice is correct by itself. When a scrub finds meanwhile that
 * the disk has lost writes, those count as not seen, and the repair is broken off, lest it count them as seen again.
 */
import type { MergeOutcome } from "../../core/store/change.ts";
import { partsOf, type Context } from "../../core/data/context.ts";
import type { Dot } from "../../core/data/dot.ts";
import type { Store } from "../../core/store/store.ts";
import type { PullCounts } from "./pull-counts.ts";
import { summaryOf, type RepairAnswer } from "../../core/wire/message.ts";

/** Drops of one step: two milliseconds or three. */
const DROPS_PER_STEP = 128;

export interface VerifiedRepair {
  readonly drops: readonly Dot[];
  /** All that the peer had seen. */
  readonly theirs: Context;
  /** Each deletion that was news was named. */
  readonly namesDeletions: boolean;
}

export class Finish {
  readonly #store: Store;
  readonly #verified: VerifiedRepair;
  readonly #rangesMax: number;
  readonly #drops: Dot[];
  /** What is left of the news in their context; undefined while there is something to drop. */
  #parts: Context[] | undefined;

  /** `rangesMax`: ranges that one step joins. */
  constructor(store: Store, verified: VerifiedRepair, rangesMax: number) {
    this.#store = store;
    this.#verified = verified;
    this.#rangesMax = rangesMax;
    this.#drops = [...verified.drops];
  }

  /** Returns true when it is done. */
  step(counts: PullCounts, merged: MergeOutcome[]): boolean {
    for (const dot of this.#drops.splice(0, DROPS_PER_STEP)) {
      const outcome = this.#store.drop(dot);
      if (outcome === undefined) continue;
      counts.dropped++;
      merged.push(outcome);
    }
    return this.#drops.length === 0 && this.#join(counts.dropped === 0);
  }

  #join(nothingDropped: boolean): boolean {
    if (this.#parts === undefined) {
      // One range of theirs may close all the gaps of ours, so it is the gaps that are counted.
      this.#parts = partsOf(this.#verified.theirs.minus(this.#store.context), this.#rangesMax);
      if (this.#parts.length > 1) return false;
    }
    const part = this.#parts.shift();
    if (part !== undefined) this.#store.joinContext(part, this.#verified.namesDeletions && nothingDropped);
    return this.#parts.length === 0;
  }
}

/** The last page, merged, and all that the peer has seen. */
interface LastPage {
  readonly answer: RepairAnswer;
  readonly theirs: Context;
}

/**
 * Whether this node may delete what the peer has seen and no longer holds. The peer may have deleted it, or may have lost it to a broken
 * disk; core/store/guards.ts tells the two apart.
 */
export function mayRemove({ length }: readonly Dot[], { answer, theirs }: LastPage, { context, count, removals }: Store): boolean {
  if (length === 0) return true;
  const gone = answer.extras?.gone;
  const unaccounted = gone === undefined ? undefined : theirs.dotCount() - summaryOf(answer).count - gone;
  return removals.allows(length, count, { unaccounted, goneNews: theirs.minus(context).dotCount() });
}
