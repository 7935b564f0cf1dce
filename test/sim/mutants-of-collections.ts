/** Planted bugs in collections that are stored member by member (lib/core/collections/). */
import type { Mutant } from "./mutants-of-repair.ts";

export const COLLECTION_MUTANTS: readonly Mutant[] = [
  {
    name: "collections: a deletion leaves the members",
    from: 100,
    file: "lib/core/collections/writer.ts",
    find: "this.removeSeen(() => true);",
    replace: "this.removeSeen(() => false);",
  },
  {
    name: "collections: adding a member that is present writes nothing",
    from: 100,
    file: "lib/core/collections/writer.ts",
    find: "const additions = additionsIn(held);",
    replace: "const additions = additionsIn(held);\n    if (before?.score === after.score) return;",
  },
  {
    name: "collections: a member that arrives from a peer is not counted",
    from: 100,
    file: "lib/core/store/store.ts",
    find: "this.collections.onArrival(arrival);",
    replace: "",
  },
  {
    name: "collections: a member's old score stays in the index",
    from: 100,
    file: "lib/core/collections/derived.ts",
    find: "if (oldRow !== undefined && oldRow !== newRow) this.overlay.set(oldRow, undefined);",
    replace: "",
  },
  {
    name: "collection laws: a whole list gets new positions",
    laws: true,
    file: "lib/core/collections/changes.ts",
    find: "asWholeList(write.changes, 0)",
    replace: "write.changes",
  },
  {
    name: "collection laws: a replaced counter forgets its increments",
    laws: true,
    file: "lib/cluster/replica/collection-target.ts",
    find: "counters?.get(step.id)",
    replace: "undefined",
  },
  {
    name: "collection laws: a new collection starts no generation",
    laws: true,
    file: "lib/cluster/replica/collection-target.ts",
    find: "writer.startGeneration();",
    replace: "",
  },
  {
    name: "collection laws: a deadline forgets what its author had seen",
    laws: true,
    file: "lib/core/collections/deadline.ts",
    find: "if (isCovered(seen, dot)) return true;",
    replace: "",
  },
  {
    name: "collection laws: a string value's deadline leaves the hidden collection",
    laws: true,
    file: "lib/cluster/replica/collection-operations.ts",
    find: "if (expiresAtMs !== 0) target.writer.clear();",
    replace: "",
  },
  {
    name: "collection laws: the sweep removes a spared generation",
    laws: true,
    file: "lib/cluster/replica/collection-sweep.ts",
    find: "else writer.removeExpired();",
    replace: "else writer.clear();",
  },
];
