/** The planted bugs of visits, by which a peer that cannot connect tells what it has to say. */
import type { Mutant } from "./mutants-of-repair.ts";

export const VISIT_MUTANTS: readonly Mutant[] = [
  {
    name: "a peer that cannot connect is not visited",
    from: 5,
    file: "lib/cluster/node/reverse-poll.ts",
    find: "this.#deps.later(GRACE_MS, () => isSilent() && this.#poll(peer));",
    replace: "this.#deps.later(GRACE_MS, () => !isSilent() && this.#poll(peer));",
    faults: ["one-side", "crash", "split"],
  },
  {
    name: "the reply to what a visitor was told is thrown away",
    from: 5,
    file: "lib/cluster/node/reverse-poll.ts",
    find: "if (reply !== undefined && !this.#isClosed) this.#deps.visit(peer, reply, false, () => undefined);",
    replace: "if (reply !== undefined && this.#isClosed) this.#deps.visit(peer, reply, false, () => undefined);",
    faults: ["one-side", "crash", "split"],
  },
];
