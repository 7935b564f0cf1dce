/** The last times at which there were two primaries. The node that yields records a split, and the others learn it from heartbeats. */
import type { PrimaryEvent, Split } from "../../core/interface/primary.ts";

const SPLITS_MAX = 8;

export class Splits {
  /** Oldest first. */
  all: readonly Split[] = [];

  add(split: Split | undefined): PrimaryEvent[] {
    if (split === undefined || this.all.some(({ yielded, untilMs }) => yielded === split.yielded && untilMs === split.untilMs)) return [];
    this.all = [...this.all, split].sort((a, b) => a.untilMs - b.untilMs).slice(-SPLITS_MAX);
    return this.all.includes(split) ? [{ kind: "primary-split", split }] : [];
  }
}
