/** The planted bugs of maintenance: each lets a node stop, or call itself ready, too soon. */
import type { Mutant } from "./mutants-of-repair.ts";

const STOP = "lib/cluster/maintenance/stop-check.ts";
const REPLICA = "lib/cluster/replica/replica.ts";
const FILLING = "lib/cluster/maintenance/filling.ts";

export const MAINTENANCE_MUTANTS: readonly Mutant[] = [
  {
    name: "maintenance: a yes needs no other node",
    file: STOP,
    find: "if (holders.length === 0) reasons",
    replace: "if (false) reasons",
  },
  {
    name: "maintenance: an answered ping counts as a proof",
    file: STOP,
    find: "silent.has(peer) || lags(copy, peer)",
    replace: "silent.has(peer)",
  },
  {
    name: "maintenance: an old pong vouches for a peer",
    file: STOP,
    find: "answeredPingMs < askedMs",
    replace: "answeredPingMs < 0",
  },
  {
    name: "maintenance: a stop ignores the writes since its question",
    file: STOP,
    find: "({ pusher }) => pusher.position",
    replace: "(copy) => positions.get(copy) ?? 0",
  },
  {
    name: "maintenance: a full disk counts as a copy",
    file: REPLICA,
    find: "isNearlyFull(placement.reader)",
    replace: "false",
  },
  {
    name: "maintenance: memory counts as a copy",
    file: STOP,
    find: " && this.#node.replica.isInMemory",
    replace: "",
  },
  {
    name: "maintenance: nodes that stop together rely on each other",
    file: REPLICA,
    find: "this.isStopping || placement.isLeaving",
    replace: "placement.isLeaving",
  },
  {
    name: "maintenance: a repair that failed makes a node ready",
    file: FILLING,
    find: " || !RECEIVED_ALL.includes(event.receipt.result)",
    replace: "",
  },
  {
    name: "maintenance: a restart ends the wait of a filling node",
    file: FILLING,
    find: "if (!isEmpty && !isMarked) return",
    replace: "if (!isEmpty) return",
  },
  {
    name: "maintenance: a ring's node is ready with a part of its partitions",
    file: "lib/cluster/maintenance/ring-share.ts",
    find: "if (missing.length === 0)",
    replace: "if (missing.length < assigned.length)",
    ring: true,
  },
];
