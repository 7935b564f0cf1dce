/** Planted bugs in repair: the exchange, the sketch and their messages. mutant-table.ts collects all planted bugs. */
import type { FaultName } from "../../lib/sim/plan.ts";

export interface Mutant {
  readonly name: string;
  readonly file: string;
  readonly find: string;
  readonly replace: string;
  /** Readers follow the feed. */
  readonly readers?: true;
  /** Restricts the simulation to the faults that expose the bug, to save time. Default: all faults. */
  readonly faults?: readonly FaultName[];
  /** The bug shows only in rings, or only in those with zones. */
  readonly ring?: true | "zones";
  /** The bug shows only with a primary, or only with voters. */
  readonly primary?: boolean | "voters";
  /** The bug is sought with the laws of test/core/collections/schedule-laws.ts, or with the named ones (mutant-child.ts). */
  readonly laws?: boolean | "delivery" | "conflicts" | "expiry" | "terms" | "zeros" | "tokens" | "losses";
  /** The bug is sought with this scenario of test/cluster/primary/ instead. */
  readonly scenario?: string;
  /** The bug is sought with this plan of found/ instead. A seed then varies only what the plan leaves open, such as the delays. */
  readonly plan?: string;
  /** The bug is too rare for random plans, so a scripted test must fail instead. `file` lies in test/, and has no extension. */
  readonly test?: readonly [file: string, partOfTitle: string];
}

const repair: readonly Mutant[] = [
  {
    name: "the context is joined after a part of the exchange",
    file: "lib/cluster/repair/pull.ts",
    find: "if (answer.more) this.#requests.cover(answer);",
    replace: `if (answer.more) {
      this.#requests.cover(answer);
      this.#store.joinContext(this.#pages[this.#pages.length - 1]!.theirs);
    }`,
  },
  {
    name: "a delta is not verified",
    file: "lib/cluster/repair/verification.ts",
    find: "#conclude(): CheckResult {\n    this.stop();",
    replace: `#conclude(): CheckResult {
    this.stop();
    if (this.#drops.isEmpty) return { verified: true, drops: this.#drops, differences: 0, peerLacks: 0 };`,
  },
  {
    name: "a full push removes whatever it did not name",
    file: "lib/cluster/repair/verification.ts",
    find: "if (live && this.#theirs.has(dot)) this.#drops.add(dot);",
    replace: "if (live) this.#drops.add(dot);",
  },
  {
    name: "removals that a repair finds are not applied",
    file: "lib/cluster/repair/finish.ts",
    find: "const outcome = this.#store.drop(dot, this.#verified.drops);",
    replace: "const outcome = counts.dropped < 0 ? this.#store.drop(dot) : undefined;",
  },
  {
    name: "removals are judged by their count, ignoring the peer's removal accounting",
    file: "lib/core/store/guards.ts",
    find: "if (unaccounted === 0) return true;",
    replace: "if (unaccounted === 0) return this.allowsWithoutProof(removals, removals);",
  },
  {
    name: "removals from a verified repair are missing from the removal accounting",
    file: "lib/core/store/store.ts",
    find: "this.tally.gone += news.dotCount();",
    replace: "",
  },
  {
    name: "a page claims an entry that it did not hold",
    file: "lib/cluster/repair/answer-page.ts",
    find: "if (this.shouldPause) return counter - 1;",
    replace: "if (this.shouldPause) return counter;",
  },
  {
    name: "a page built in several steps reports the context from its last step",
    file: "lib/cluster/repair/answer.ts",
    find: "context: this.#began?.context ?? this.#bound() };",
    replace: "context: relativeTo(this.#request.seen, this.#store.context) };",
  },
  {
    name: "a page is marked as last although a write arrived while it was built",
    file: "lib/cluster/repair/answer.ts",
    find: "(this.#began !== undefined && !sameSummary(this.#began.summary, summary))",
    replace: "false",
  },
  {
    name: "nodes that are both behind wait for each other",
    file: "lib/cluster/repair/puller.ts",
    find: "waits < BEHIND_MAX ||",
    replace: "waits < 1e9 * BEHIND_MAX ||",
  },
];

const sketch: readonly Mutant[] = [
  {
    name: "a sketch drifts: removed dots stay in it",
    file: "lib/cluster/repair/sketches.ts",
    find: "else this.#tables.remove(incarnationLow32(dot.incarnation), dot.counter);",
    replace: "",
  },
  {
    name: "a sketch drifts: only one of its tables is updated",
    file: "lib/cluster/repair/sketch.ts",
    find: "large.put(mapping, low, high, sign);",
    replace: "if (sign > 0) large.put(mapping, low, high, sign);",
  },
  {
    name: "a sketch folds onto the wrong cells",
    file: "lib/cluster/repair/sketch.ts",
    find: "combineCells(words, begin, end, half, 1);",
    replace: "combineCells(words, begin, end, half >> 1, 1);",
  },
  {
    name: "differences from a sketch are dropped without verification",
    file: "lib/cluster/repair/pull.ts",
    find: "this.#shown = decoded;\n    return this.#verify(page);",
    replace: "this.#beginFinish(decoded.drops);\n    return undefined;",
  },
];

const gaps: readonly Mutant[] = [
  {
    name: "gaps: what a page has covered is joined into the context",
    file: "lib/cluster/repair/pull.ts",
    find: "    if (answer.more || !this.#requests.end(answer, theirs))",
    replace: "    this.#store.joinContext(answer.covered);\n    if (answer.more || !this.#requests.end(answer, theirs))",
  },
  {
    name: "gaps: the dots that a request claims are joined into the context",
    file: "lib/cluster/repair/next-request.ts",
    find: "    this.#windows = new Windows(",
    replace: "    store.joinContext(store.context.upperBound());\n    this.#windows = new Windows(",
  },
  {
    name: "gaps: a context is stored without its chunk rows",
    file: "lib/core/rows/context-rows.ts",
    find: "const isChunked = needsChunkRows(chunks);",
    replace: "const isChunked = needsChunkRows(chunks);\n      if (isChunked) continue;",
  },
  {
    name: "gaps: a completed context is not compared with the peer's hash",
    file: "lib/cluster/repair/next-request.ts",
    find: "=== summaryOf(answer).context ? whole : undefined;",
    replace: "=== summaryOf(answer).context ? whole : part.upperBound();",
  },
  {
    name: "gaps: a value outside a page's context is dropped with the others",
    file: "lib/cluster/repair/dot-pages.ts",
    find: "else if (seen.has(dot)) this.drops.add(dot);",
    replace: "else if (true) this.#store.drop(dot);",
  },
  {
    name: "gaps: many deletions lead to a full repair",
    file: "lib/cluster/repair/next-request.ts",
    find: "if (!isWorthwhile || this.#readings",
    replace: "if (isWorthwhile || !isWorthwhile || this.#readings",
  },
  {
    name: "gaps: a context with many of them leads to a full repair",
    file: "lib/cluster/repair/strategy.ts",
    find: "if (mine.context.isEmpty) return",
    replace: "if (mine.context.isEmpty || mine.context.exceptionCount > 16) return",
  },
];

const messages: readonly Mutant[] = [
  {
    name: "an acknowledgement that arrives twice counts for the next push",
    file: "lib/cluster/push/push-stream.ts",
    find: "if (push?.exchange !== exchange) return;",
    replace: "if (push === undefined || exchange < 0) return;",
  },
  {
    name: "stream: a push ends inside a write batch",
    file: "lib/cluster/push/push.ts",
    find: "const fits = count <= this.#entriesMax &&",
    replace: "const fits = count <= 2 &&",
  },
  {
    name: "stream: the push after a lost one leaves out its changes",
    file: "lib/cluster/push/push-stream.ts",
    find: "if (this.#isRepeating) this.skipTo(push.end, this.#sentMs);",
    replace: "this.acknowledged = push.end;",
  },
  {
    name: "stream: a refused push leaves no gap",
    file: "lib/cluster/push/push-stream.ts",
    find: "else if (!accepted) this.#onRefused(push);",
    replace: "else if (!accepted) this.acknowledged = this.#start = push.end;",
  },
  {
    name: "stream: any acknowledgement closes a gap",
    file: "lib/cluster/push/push-stream.ts",
    find: "if (extras?.gap === this.gap) this.gap = undefined;",
    replace: "this.gap = undefined;",
  },
  {
    name: "stream: a gap is reported as repaired when the repair is only scheduled",
    file: "lib/cluster/repair/puller.ts",
    find: "if (this.#gaps.awaitedBy(peer) === undefined) return true;",
    replace: "if (!isNew) return true;",
  },
  {
    name: "a reply claims dots that were written after it was built",
    file: "lib/core/data/relative-context.ts",
    find: "gained: context.clone()",
    replace: "gained: context",
  },
  {
    name: "a push queue without a limit",
    file: "lib/cluster/push/pusher.ts",
    find: "if (keys < this.#options.pushKeysMax) continue;",
    replace: "if (keys < 1e6 * this.#options.pushKeysMax) continue;",
  },
];

export const REPAIR_MUTANTS: readonly Mutant[] = [...repair, ...sketch, ...gaps, ...messages];
