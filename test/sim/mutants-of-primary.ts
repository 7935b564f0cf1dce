/** The planted bugs of the primary: each skips one of the rules in lib/cluster/primary/PROTOCOL.md. */
import type { Mutant } from "./mutants-of-repair.ts";

const ELECTION = "lib/cluster/primary/election.ts";
const MODE = "lib/cluster/primary/primary-mode.ts";

/** Without other faults, failures happen one at a time, and the clients' histories are checked. */
const bugs: readonly Mutant[] = [
  {
    name: "a candidate serves before it has repaired",
    file: "lib/cluster/primary/without-quorum.ts",
    find: "catchUp.hasEnded(peer)",
    replace: "votes.includes(peer)",
  },
  {
    name: "a follower confirms after a gap",
    file: "lib/cluster/push/pusher.ts",
    find: "confirmedSince(undefined)",
    replace: "confirmedSince(Infinity)",
  },
  {
    name: "a read is answered before its batch is confirmed",
    file: "lib/cluster/node/primary-view.ts",
    find: "return last.opened;",
    replace: "return undefined;",
  },
  {
    name: "a node takes over while a peer still reaches the primary",
    file: ELECTION,
    find: "reached: this.reachedOf(peers, now.monotonicMs),",
    replace: `reached: this.reachedOf(peers, now.monotonicMs).filter(
      (peer, _, all) => followerOfUnreached(all, this.#deps.self.instance) === undefined || peer.state.role !== "follower"),`,
  },
  {
    name: "a node acts on its timers after a pause",
    file: MODE,
    find: "if (wasPaused) this.#restartTimers(nowMs);",
    replace: "",
  },
  {
    name: "the role is handed over before the successor has caught up",
    file: ELECTION,
    find: "state.confirmedBy(successor, nowMs) < pusher.position || !state.isDrained",
    replace: "false",
  },
  {
    name: "a lease never ends",
    file: MODE,
    find: "this.election.serving?.isSure(nowMs) === true && !this.#isPaused(nowMs)",
    replace: "this.election.serving !== undefined",
  },
  {
    name: "followers that have left count for a paused primary",
    file: "lib/cluster/primary/ranking.ts",
    find: "!hasLeft(id)",
    replace: "true",
  },
  {
    name: "a candidate fetches nothing from a lagging peer",
    file: "lib/cluster/primary/catch-up.ts",
    find: "peer.isEqualTo(this.#store.summary())",
    replace: "peer.state?.priority !== 4",
  },
];

export const PRIMARY_MUTANTS = bugs.map((bug): Mutant => ({ faults: [], ...bug, name: `primary: ${bug.name}`, primary: true }));
