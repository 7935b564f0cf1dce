/** The planted bugs of maintenance: each lets a node stop, or call itself ready, too soon. */
import type { Mutant } from "./mutants-of-repair.ts";

const STOP = "lib/cluster/maintenance/stop-check.ts";
const REPLICA = "lib/cluster/replica/replica.ts";
const FILLING = "lib/cluster/maintenance/filling.ts";
const SHARE = "lib/cluster/maintenance/full-share.ts";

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
    find: "!hasConfirmed(peer, copy)",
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
    file: SHARE,
    find: " && hasReceivedAll(event.receipt)",
    replace: "",
  },
  {
    name: "maintenance: a restart ends the wait of a filling node",
    file: FILLING,
    find: "if (!share.isEmpty && mark === undefined) return",
    replace: "if (!share.isEmpty) return",
  },
  {
    name: "maintenance: a restart forgets the sources",
    file: SHARE,
    find: "this.sources = mark?.sources ?? [];",
    replace: "this.sources = [];",
    plan: "source-dies",
  },
  {
    name: "maintenance: a partial copy vouches for a source that is down",
    file: SHARE,
    find: "if (!vouches) return;",
    replace: "",
    plan: "source-dies",
  },
  {
    name: "maintenance: a node ignores the sources of its source",
    file: SHARE,
    find: "for (const member of compared) this.#inheritFrom(member);",
    replace: "",
    plan: "source-dies",
  },
  {
    name: "maintenance: a source that is down is struck off",
    file: SHARE,
    find: "this.#memberOf(source) !== undefined",
    replace: "this.#memberOf(source)?.isUp === true",
    plan: "source-dies",
  },
  {
    name: "maintenance: a ring's node is ready with a part of its partitions",
    file: "lib/cluster/maintenance/ring-share.ts",
    find: "if (missing.length === 0)",
    replace: "if (missing.length < assigned.length)",
    ring: true,
  },
  {
    name: "a push that a read has overtaken removes nothing",
    file: "lib/core/store/store.ts",
    find: "newValues + unseen.length > 0",
    replace: "unseen.length > 0",
    test: ["core/store/guards", "the answer to a read overtook"],
  },
  {
    name: "a deletion overtakes a write that waits for disk space",
    file: "lib/cluster/node/space-check.ts",
    find: "if (!this.isWaiting) {",
    replace: "if (!this.isWaiting || addedBytes(input.operations) === 0) {",
    test: ["cluster/node/disk-full", "do not overtake"],
  },
  {
    name: "the point of the empty cluster ends the wait of a voter that restarts",
    primary: "voters",
    file: "lib/cluster/maintenance/full-share.ts",
    find: " || history?.hasEmptyPoint === true",
    replace: "",
  },
  {
    name: "first copy: a repair from a peer that has become filled meanwhile ends the wait",
    file: SHARE,
    find: " && !isOutdated",
    replace: "",
    test: ["cluster/maintenance/full-share", "filled meanwhile"],
  },
];
