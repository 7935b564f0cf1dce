/** Planted bugs in reverse polling, which fetches messages from a peer that cannot open connections to this node. */
import type { Mutant } from "./mutants-of-repair.ts";

export const REVERSE_POLL_MUTANTS: readonly Mutant[] = [
  {
    name: "a peer that cannot connect is not polled",
    file: "lib/cluster/node/reverse-poll.ts",
    find: "this.#deps.later(GRACE_MS, () => isSilent() && this.#poll(peer));",
    replace: "this.#deps.later(GRACE_MS, () => !isSilent() && this.#poll(peer));",
    faults: ["one-side", "crash", "split"],
  },
  {
    name: "the reply to a polled request is discarded",
    file: "lib/cluster/node/reverse-poll.ts",
    find: "if (reply !== undefined && !this.#isClosed) this.#deps.poll(peer, reply, false, () => undefined);",
    replace: "if (reply !== undefined && this.#isClosed) this.#deps.poll(peer, reply, false, () => undefined);",
    faults: ["one-side", "crash", "split"],
  },
  {
    name: "a former poller's pongs are ignored after its restart",
    file: "lib/cluster/node/reverse-poll.ts",
    find: "else if (this.#pollerAt(from) !== undefined) return;",
    replace: "else if (poller !== undefined) return;",
    faults: ["one-side", "crash"],
  },
  {
    name: "a spoke of a large star pings only its neighbours",
    file: "lib/cluster/membership/neighbours.ts",
    find: 'return this.isLarge && this.#role === "ordinary";',
    replace: "return this.isLarge;",
  },
  {
    name: "a member that cannot be dialled stays a dead peer",
    file: "lib/cluster/membership/relays.ts",
    find: "if (!hasAnswered(peer)) return via !== undefined || isSpoke;",
    replace: "if (!hasAnswered(peer)) return via === undefined && isSpoke;",
  },
];
