/** Planted bugs in how a node continues its writer (lib/cluster/replica/batons.ts), and in a collection's older writers. Each undoes one rule. */
import type { Mutant } from "./mutants-of-repair.ts";

const BATONS = "lib/cluster/replica/batons.ts";
const DOTS = "lib/core/store/dots-and-stamps.ts";
const SCRIPTED = "cluster/replica/batons";
const WRITERS = "core/collections/writers";
const LAWS = "cluster/replica/batons.laws";

export const RESTART_MUTANTS: readonly Mutant[] = [
  {
    name: "batons: any process of the keeper takes a baton",
    file: BATONS,
    find: "if (baton.to !== this.#instance) return;",
    replace: "",
    test: [SCRIPTED, "reaches the keeper's next process"],
  },
  {
    name: "batons: any process of the node takes a baton",
    file: BATONS,
    find: " || baton.to !== this.#instance) return;",
    replace: ") return;",
    test: [SCRIPTED, "reaches the node's next process"],
  },
  {
    name: "batons: a keeper takes one pass twice",
    file: BATONS,
    find: "baton.pass <= (latest ?? 0)",
    replace: "baton.pass < (latest ?? 0)",
    test: [SCRIPTED, "a repeated last ping"],
  },
  {
    name: "batons: a keeper gives a baton to each process that asks",
    file: BATONS,
    find: "kept.to ??= instance;",
    replace: "kept.to = instance;",
    test: [LAWS, "no dot is issued twice"],
  },
  {
    name: "batons: a keeper returns a baton to the process that has left it",
    file: BATONS,
    find: " || kept.from === instance",
    replace: "",
    test: [SCRIPTED, "a late ping"],
  },
  {
    name: "batons: a changed folder continues the writer",
    file: BATONS,
    find: "if (baton.state !== this.#stateAtStart) return;",
    replace: "",
    test: [SCRIPTED, "not as its last run left it"],
  },
  {
    name: "batons: a node writes on under the writer that it has passed",
    file: BATONS,
    find: "this.#store.rotateIncarnation();",
    replace: "",
    test: [SCRIPTED, "a write after the last ping"],
  },
  {
    name: "batons: a node passes its writer before its writes are durable",
    file: "lib/cluster/node/node.ts",
    find: "this.#isIdle && !this.#hasFailed ?",
    replace: "!this.#hasFailed ?",
    test: [SCRIPTED, "on its way to the disk"],
  },
  {
    name: "batons: a keeper ignores a pause",
    file: BATONS,
    find: "if (gapMs > PAUSED_AFTER_MS) this.#kept.clear();",
    replace: "",
    test: [SCRIPTED, "drops its batons after a pause"],
  },
  {
    name: "batons: a keeper watches only the cluster time for a jump",
    file: "lib/cluster/replica/replica.ts",
    find: "wallMs + (this.time.ownClockAheadMs ?? 0)",
    replace: "wallMs",
    test: [SCRIPTED, "after a jump of its clock"],
  },
  {
    name: "batons: a full keeper forgets its passes",
    file: BATONS,
    find: "this.#passes.size >= this.#max)) return;",
    replace: "this.#passes.size >= this.#max)) this.#passes.clear();",
    test: [LAWS, "a full keeper"],
  },
  {
    name: "batons: a hub leaves its writer with a spoke",
    file: BATONS,
    find: " && !isSpoke",
    replace: "",
    test: [SCRIPTED, "its hub passes none"],
  },
  {
    name: "batons: the sweep does not wait for the baton",
    file: "lib/cluster/replica/replica.ts",
    find: " && !this.#awaitsBaton(at)",
    replace: "",
    test: [SCRIPTED, "waits for the baton"],
  },
  {
    name: "batons: a run that has written takes the baton",
    file: DOTS,
    find: "this.#counter++;\n    this.#mayContinue = false;",
    replace: "this.#counter++;",
    test: [SCRIPTED, "stores offline"],
  },
  {
    name: "batons: a run that had to change its writer takes the baton",
    file: DOTS,
    find: "rotate(): void {\n    this.#mayContinue = false;",
    replace: "rotate(): void {",
    test: [SCRIPTED, "a reason to change its writer"],
  },
  {
    name: "batons: a step of the time moves the deadlines of earlier runs",
    file: "lib/cluster/replica/deadline-shift.ts",
    find: "store.isOfThisRun(dot)",
    replace: "dot.incarnation === store.incarnation",
    test: [SCRIPTED, "does not move the deadlines"],
  },
  {
    name: "batons: a guessed time removes the values of earlier runs",
    file: "lib/core/store/floor.ts",
    find: "this.#writer.isOfThisRun(dot)",
    replace: "dot.incarnation === this.#writer.incarnation",
    test: [LAWS, "under a guessed time"],
  },
  {
    name: "older writers: their row is written before the cluster level has risen",
    file: "lib/core/collections/derived.ts",
    find: "this.#store.isLevelCurrent() ? summary?.writers.repacked() : undefined",
    replace: "summary?.writers.repacked()",
    test: [WRITERS, "the row appears"],
  },
  {
    name: "older writers: their row outlives the collection",
    file: "lib/core/collections/derived.ts",
    find: " || isOlderGone) this",
    replace: ") this",
    test: [WRITERS, "the row appears"],
  },
  {
    name: "older writers: a repacking loses their changes",
    file: "lib/core/collections/writers.ts",
    find: "[...this.#amended, ...retired]",
    replace: "retired",
    test: [WRITERS, "counted as in one map"],
  },
  {
    name: "older writers: one that loses a value passes for the latest",
    file: "lib/core/collections/writers.ts",
    find: " && !(isOlder && keepsPlace)",
    replace: "",
    test: [WRITERS, "counted as in one map"],
  },
  {
    name: "older writers: a late token ignores their gaps",
    file: "lib/core/data/context-gaps.ts",
    find: " ?? gaps.get(incarnation)",
    replace: "",
    test: [WRITERS, "stops at the gaps"],
  },
];
