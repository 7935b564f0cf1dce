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
];
