/** Planted bugs in the handling of damaged records: context updates, quarantine marks and read results. */
import type { Mutant } from "./mutants-of-repair.ts";

export const DAMAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "losses: a new node calls a key missing that its peer has lost",
    file: "lib/cluster/repair/finish.ts",
    find: "onLostByPeer(key, mark, isFirstCopy)",
    replace: "onLostByPeer(key, mark, isFirstCopy && false)",
    laws: "losses",
  },
  {
    name: "losses: a peer's lost copy of a value counts as a deletion of its original",
    file: "lib/core/store/store.ts",
    find: "this.quarantine.isInDoubt(key)",
    replace: "this.quarantine.isQuarantined(key)",
    laws: "losses",
  },
  {
    name: "losses: a repair sends a lost value as the result of an older deletion",
    file: "lib/cluster/repair/answer-page.ts",
    find: "quarantine.isQuarantined(key)",
    replace: "false",
    laws: "losses",
  },
  {
    name: "losses: an entry without room discards its earliest values",
    file: "lib/core/store/overflow.ts",
    find: "digests.has(sibling.digest)",
    replace: "digests.size > 0",
    laws: "losses",
  },
  {
    name: "losses: an entry without room moves its latest values out",
    file: "lib/core/store/overflow.ts",
    find: "merged.toSorted(byTime).reverse()",
    replace: "merged.toSorted(byTime)",
    laws: "losses",
  },
  {
    name: "the context keeps the dots that a damaged disk has lost",
    file: "lib/core/store/quarantine.ts",
    find: "for (const { dot } of lost) if (this.#context.remove(dot)) changed.add(dot.incarnation);",
    replace: "if (lost.length < 0) changed.add(lost[0]!.dot.incarnation);",
  },
  {
    name: "lost dots are removed from the context in memory but not on disk",
    file: "lib/core/store/quarantine.ts",
    find: "for (const { dot } of lost) if (this.#context.remove(dot)) changed.add(dot.incarnation);",
    replace: "for (const { dot } of lost) this.#context.remove(dot);",
  },
  {
    name: "the quarantine mark of a lost key does not survive a restart",
    file: "lib/core/store/quarantine.ts",
    find: "this.#overlay.set(markAt(key), encodeMark(joinMarks(known, mark)));",
    replace: "if (encodeMark(joinMarks(known, mark)).length < 0) this.#overlay.set(markAt(key), undefined);",
  },
  {
    name: "a lost key is reported as never written",
    file: "lib/cluster/kv/kv.ts",
    find: "if (record === undefined && store.quarantine.isUsed) refuseIfWaiting(storage, key);",
    replace: "",
  },
  {
    name: "an unreadable record is reported as absent",
    file: "lib/cluster/kv/collection-kv.ts",
    find: "    throw damagedReadError(error);",
    replace: "    return undefined as never;",
  },
];
