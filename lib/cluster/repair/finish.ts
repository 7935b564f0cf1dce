/**
 * The last phase of a repair, after verification has shown that nothing is missing. It drops the values that the peer has deleted, then
 * joins the peer's context into this node's. Both happen in slices.
 *
 * Each slice is correct on its own, so clients may write and the repair may be aborted between slices. If a scrub finds lost writes
 * meanwhile, their dots leave the context and the repair is aborted. Otherwise the join would mark them as seen again.
 */
import type { MergeOutcome } from "../../core/store/change.ts";
import { partsOf, type Context } from "../../core/data/context.ts";
import type { Dot } from "../../core/data/dot.ts";
import type { Store } from "../../core/store/store.ts";
import { LOST_BYTES_MAX, type Extras } from "../../core/wire/extras.ts";
import type { PullCounts } from "./pull-counts.ts";
import { summaryOf, type RepairAnswer } from "../../core/wire/message.ts";

/** 128 drops take 2 to 3 ms. */
const DROPS_PER_STEP = 128;

export interface VerifiedRepair {
  readonly drops: readonly Dot[];
  /** The peer's complete context. */
  readonly theirs: Context;
  /** The peer explicitly listed every deletion that was new to this node. */
  readonly namesDeletions: boolean;
  readonly lost: Extras["lost"];
}

export class Finish {
  readonly #store: Store;
  readonly #verified: VerifiedRepair;
  readonly #rangesMax: number;
  readonly #drops: Dot[];
  /** The parts of the peer's context that remain to be joined. Undefined until all drops are done. */
  #parts: Context[] | undefined;

  /** `rangesMax`: ranges joined per step. */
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
      // The peer has lost the value that replaced this one, so the key is not deleted.
      const mark = outcome.after.length === 0 ? this.#verified.lost?.get(outcome.key) : undefined;
      if (mark === undefined || !this.#store.quarantine.adopt(outcome.key, mark)) merged.push(outcome);
    }
    return this.#drops.length === 0 && this.#join(counts.dropped === 0);
  }

  #join(nothingDropped: boolean): boolean {
    if (this.#parts === undefined) {
      // A single range of the peer's context may fill all our gaps, so the work is measured on the difference of the contexts.
      this.#parts = partsOf(this.#verified.theirs.minus(this.#store.context), this.#rangesMax);
      if (this.#parts.length > 1) return false;
    }
    const part = this.#parts.shift();
    if (part !== undefined) this.#store.joinContext(part, this.#verified.namesDeletions && nothingDropped);
    return this.#parts.length === 0;
  }
}

/** What the last page says about values that this node no longer holds. Losses that are too many to name stay unaccounted, so the peer drops nothing. */
export function accountOf({ tally: { gone }, quarantine }: Store): Pick<Extras, "gone" | "lost"> {
  if (quarantine.size === 0) return { gone };
  const lost = quarantine.marks(LOST_BYTES_MAX);
  return lost === undefined ? { gone: Math.max(0, gone - quarantine.size) } : { gone, lost };
}

/** The last page, already merged, and the peer's complete context. */
interface LastPage {
  readonly answer: RepairAnswer;
  readonly theirs: Context;
}

/**
 * Whether this node may drop values that the peer has seen but no longer holds. The peer may have deleted them or lost them to disk damage.
 * lib/core/store/guards.ts distinguishes the two cases.
 */
export function mayRemove({ length }: readonly Dot[], { answer, theirs }: LastPage, { context, count, removals }: Store): boolean {
  if (length === 0) return true;
  const gone = answer.extras?.gone;
  const unaccounted = gone === undefined ? undefined : theirs.dotCount() - summaryOf(answer).count - gone;
  return removals.allows(length, count, { unaccounted, newDeletions: theirs.minus(context).dotCount() });
}
