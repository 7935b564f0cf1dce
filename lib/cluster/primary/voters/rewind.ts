/**
 * The end of a follower's repair from its primary. Where Raft truncates the log, this discards the writes that the primary lacks, and
 * forgets that they had replaced other values. The next repair fetches those values again.
 *
 *     before      the dots that this copy had seen when the repair began
 *     theirs      those that the primary had seen at the last page, which is later
 *     discarded   before − theirs: the writes that the primary lacks
 *     replaced    the values that the primary holds, and that one of those writes had removed here
 *
 * Invariant: a dot that the primary has seen is never discarded. The primary holds every acknowledged write, so none of them is.
 */
import { siblingsIn } from "../../../core/data/codec.ts";
import { Context } from "../../../core/data/context.ts";
import { dotOfKey, includesDot, type Dot, type Incarnation } from "../../../core/data/dot.ts";
import { dotsOf } from "../../../core/data/entry.ts";
import { dotAtEnd, indexAt, type EntryKey } from "../../../core/data/layout.ts";
import { nameOfEntry } from "../../../core/data/reserved-keys.ts";
import type { VoterEvent } from "../../../core/interface/voters.ts";
import type { MergeOutcome } from "../../../core/store/change.ts";
import type { Store } from "../../../core/store/store.ts";
import { PeerFault } from "../../../core/wire/fault.ts";
import type { RepairAnswer, WireEntry } from "../../../core/wire/message.ts";
import type { Mirror, RewindSteps } from "../../repair/pull.ts";

const KEYS_NAMED_MAX = 5;

type Discarded = Extract<VoterEvent, { readonly kind: "writes-discarded" }>;

export class Rewind implements Mirror {
  readonly stop: () => void;
  readonly #store: Store;
  readonly #stepEntries: number;
  readonly #report: (event: Discarded) => void;
  /** Pushes go on during a repair and overtake it, so only what the copy had before can have diverged. */
  readonly #before: Context;
  /** Unsorted counters. They come in random order, in which adding them to a context would take quadratic time. */
  readonly #removedSince = new Map<Incarnation, number[]>();
  /** A few of the keys that the discarded writes had changed. */
  readonly #named = new Set<EntryKey>();

  constructor(store: Store, stepEntries: number, report: (event: Discarded) => void) {
    this.#store = store;
    this.#stepEntries = stepEntries;
    this.#report = report;
    this.#before = store.context.clone();
    this.stop = store.listen((dot, live) => (live ? undefined : this.#onRemoved(dot)));
  }

  #onRemoved({ incarnation, counter }: Dot): void {
    const counters = this.#removedSince.get(incarnation);
    if (counters === undefined) this.#removedSince.set(incarnation, [counter]);
    else counters.push(counter);
  }

  /** Writes from outside the primary's history may have been acknowledged, so a copy that has any is left as it is. */
  checkPage({ extras }: RepairAnswer, theirs: Context): void {
    const { lineage } = this.#store;
    const history = extras?.point?.history;
    if (history === undefined) throw new PeerFault("context", "its page names no point");
    if (lineage.id !== history && !theirs.covers(this.#store.context))
      throw new PeerFault(
        "outside-history",
        "this node holds writes from outside the primary's history; take a backup of it, and then empty its folder",
      );
    lineage.join(history);
  }

  /** One merge removes the old value and adds the new one, so an interrupted repair leaves the key with one of them. */
  replace(entry: WireEntry, theirs: Context, merge: (entry: WireEntry) => MergeOutcome): MergeOutcome {
    const kept = dotsOf(siblingsIn(entry.record));
    const stale = dotsOf(this.#store.read(entry.key)).filter((dot) => this.#before.has(dot) && !includesDot(kept, dot));
    const outcome = merge({ ...entry, gone: [...entry.gone, ...stale] });
    const discarded = Context.of(stale).minus(theirs);
    if (discarded.isEmpty) return outcome;
    this.#store.forgetDots(discarded);
    this.#name(entry.key);
    return outcome;
  }

  plan(theirs: Context, onlyTheirs: Context): RewindSteps | undefined {
    const discarded = this.#before.minus(theirs);
    const replaced = onlyTheirs.minus(onlyTheirs.minus(this.#before));
    for (const [incarnation, counters] of this.#removedSince) for (const counter of counters) replaced.remove({ incarnation, counter });
    return discarded.isEmpty && replaced.isEmpty ? undefined : this.#steps(discarded, replaced);
  }

  *#steps(discarded: Context, replaced: Context): RewindSteps {
    for (const { dot, key } of this.#store.recentDeletions) if (discarded.has(dot)) this.#name(key);
    this.#store.forgetDots(replaced);
    for (const dots of this.#liveDotsIn(discarded)) {
      const dropped = this.#discard(dots);
      for (const { key } of dropped) this.#name(key);
      yield dropped;
    }
    this.#store.forgetDots(discarded);
    if (!discarded.isEmpty) this.#report({ kind: "writes-discarded", writes: discarded.dotCount(), keys: [...this.#named] });
  }

  #discard(dots: readonly Dot[]): MergeOutcome[] {
    const outcomes: (MergeOutcome | undefined)[] = [];
    try {
      for (const dot of dots) outcomes.push(this.#store.drop(dot));
    } finally {
      // Left in the context, they would count as deleted. That holds too if a damaged entry has stopped the step.
      this.#store.forgetDots(Context.of(dots.slice(0, outcomes.length)));
    }
    return outcomes.filter((outcome) => outcome !== undefined);
  }

  #name(key: EntryKey): void {
    if (this.#named.size < KEYS_NAMED_MAX) this.#named.add(nameOfEntry(key));
  }

  *#liveDotsIn(dots: Context): Generator<Dot[]> {
    for (const incarnation of dots.incarnations()) {
      const ranges = dots.rangesOf(incarnation);
      for (let at = 0; at < ranges.length; at += 2) yield* this.#liveDotsBetween(incarnation, ranges[at]!, ranges[at + 1]!);
    }
  }

  /** The caller drops each page before it asks for the next. */
  *#liveDotsBetween(incarnation: Incarnation, first: number, last: number): Generator<Dot[]> {
    while (true) {
      const { rows, more } = this.#store.reader.range(indexAt(incarnation, first), `${indexAt(incarnation, last)}\0`, this.#stepEntries);
      yield rows.map(({ key }) => dotOfKey(dotAtEnd(key)));
      if (!more) return;
    }
  }
}
