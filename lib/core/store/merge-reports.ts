/** Turns merge outcomes into outputs: changed keys, new conflicts, moved values, and peers whose clock is far ahead. */
import type { EntryKey } from "../data/layout.ts";
import { withoutTerms } from "../data/lives.ts";
import type { Output } from "../interface/output.ts";
import { Arrival } from "./arrival.ts";
import type { MergeOutcome } from "./change.ts";

/** Limit on the peers remembered as already reported for clock skew. */
const REPORTED_PEERS_MAX = 1024;

export class MergeReports {
  readonly #reportedFarAhead = new Set<string>();
  readonly #onMerged: (from: string) => void;

  constructor(onMerged: (from: string) => void) {
    this.#onMerged = onMerged;
  }

  /** A repair may have thousands of outcomes, so its keys that are new to this node are reported by name only. */
  describe(from: string, merged: readonly MergeOutcome[], isRepair = false): Output[] {
    const keys: EntryKey[] = [];
    const changes: MergeOutcome[] = [];
    for (const outcome of merged) {
      if (isRepair && outcome.arrived !== undefined) keys.push(outcome.key);
      else if (isChange(outcome)) changes.push(outcome);
    }
    const outputs: Output[] = [];
    if (keys.length > 0) outputs.push({ type: "arrived", keys });
    if (changes.length > 0) outputs.push({ type: "changed", changes });
    if (outputs.length > 0) this.#onMerged(from);
    for (const { key } of changes.filter(createsSibling)) outputs.push({ type: "event", event: { kind: "sibling-created", key } });
    for (const { key, moved } of merged) {
      if (moved === undefined || moved.length === 0) continue;
      outputs.push({ type: "changed", changes: moved });
      outputs.push({ type: "event", event: { kind: "values-moved", key, count: moved.length } });
    }
    const farAhead = merged.reduce((sum, outcome) => sum + outcome.farAhead, 0);
    if (farAhead > 0) outputs.push(this.#clockEvent(from, farAhead));
    return outputs;
  }

  #clockEvent(peer: string, siblings: number): Output {
    const isFirst = !this.#reportedFarAhead.has(peer) && this.#reportedFarAhead.size < REPORTED_PEERS_MAX;
    if (isFirst) this.#reportedFarAhead.add(peer);
    return { type: "event", event: { kind: "clock-far-ahead", peer, siblings, isFirst } };
  }
}

/** Reading the siblings of an arrival would decode them. It always changes its key, and leaves one value. */
function isChange(outcome: MergeOutcome): boolean {
  return outcome instanceof Arrival || outcome.before !== outcome.after;
}

function createsSibling(outcome: MergeOutcome): boolean {
  return !(outcome instanceof Arrival) && withoutTerms(outcome.after).length > Math.max(1, withoutTerms(outcome.before).length);
}
