/** The last times at which there were two primaries. The node that yields records a split, and the others learn it from heartbeats. */
import type { PrimaryEvent, Split } from "../../core/interface/primary.ts";
import type { Reached } from "./peer.ts";

const SPLITS_MAX = 8;

/** Cluster times differ by less than this, so a shorter overlap of two primaries proves nothing. */
const CLOCK_SKEW_MS = 1_000;

export class Splits {
  /** Oldest first. */
  all: readonly Split[] = [];
  /** The time of the last write of this node's earlier run, if that ended under its own claim. Cleared at the next primary. */
  servedUntilMs: number | undefined;
  readonly #ownName: string;

  constructor(ownName: string) {
    this.#ownName = ownName;
  }

  review(reached: readonly Reached[], wallMs: number): PrimaryEvent[] {
    return [...reached.flatMap(({ state }) => this.#add(state.split)), ...this.#reviewEarlierRun(reached, wallMs)];
  }

  /** This node gives up the role to `kept`. Both have served since `sinceMs`. */
  onYielded(kept: string, sinceMs: number, wallMs: number): PrimaryEvent[] {
    const untilMs = Math.round(wallMs);
    return this.#add({ kept, yielded: this.#ownName, fromMs: Math.min(untilMs, sinceMs), untilMs });
  }

  /** A primary that ended during a split had nobody to yield to, so it records the split after its restart. */
  #reviewEarlierRun(reached: readonly Reached[], wallMs: number): PrimaryEvent[] {
    const other = reached.find(({ state }) => state.report !== undefined);
    if (this.servedUntilMs === undefined || other?.state.report === undefined) return [];
    const fromMs = other.state.report.sinceMs;
    const untilMs = Math.min(this.servedUntilMs, wallMs);
    this.servedUntilMs = undefined;
    return untilMs - fromMs > CLOCK_SKEW_MS ? this.onYielded(other.member.name, fromMs, untilMs) : [];
  }

  #add(split: Split | undefined): PrimaryEvent[] {
    if (split === undefined || this.all.some(({ yielded, untilMs }) => yielded === split.yielded && untilMs === split.untilMs)) return [];
    this.all = [...this.all, split].sort((a, b) => a.untilMs - b.untilMs).slice(-SPLITS_MAX);
    return this.all.includes(split) ? [{ kind: "primary-split", split }] : [];
  }
}
