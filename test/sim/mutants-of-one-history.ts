/** The planted bugs of one history. Each skips a rule of lib/cluster/primary/VOTERS.md, and a scenario or a seed must then end in a violation. */
import type { Mutant } from "./mutants-of-repair.ts";

const ELECTION = "lib/cluster/primary/election.ts";
const FLOW = "lib/cluster/primary/voters/one-history.ts";
const MODE = "lib/cluster/primary/primary-mode.ts";
const REWIND = "lib/cluster/primary/voters/rewind.ts";
const POINTS = "lib/cluster/primary/voters/points.ts";
const CAMPAIGNS = "lib/cluster/primary/voters/campaigns.ts";
const QUORUM = "lib/cluster/primary/voters/with-quorum.ts";
const ANNOUNCER = "lib/cluster/primary/announcer.ts";
const HISTORY = "lib/core/history/history.ts";
const START = "lib/cluster/primary/voters/conversion.ts";
const SWEEP = "lib/cluster/replica/background-work.ts";
const DERIVED = "lib/core/collections/derived.ts";
const WRITER = "lib/core/collections/writer.ts";
const GATE = "lib/cluster/node/primary-view.ts";
const STRANGERS = "lib/cluster/primary/voters/strangers.ts";
const LINEAGE = "lib/core/history/lineage.ts";
const ROOM = "lib/cluster/primary/voters/room.ts";
const COMPLETENESS = "lib/cluster/maintenance/completeness.ts";
const ADMISSIONS = "lib/cluster/primary/voters/admissions.ts";
const PULL = "lib/cluster/repair/pull.ts";
const STORE = "lib/core/store/store.ts";

/** The bug, its scenario, its file, the text, and its replacement. */
const bugs: readonly (readonly [string, string, string, string, string])[] = [
  ["repairs merge", "the-old-primary-is-rewound", FLOW, "if (this.#election.merge !== undefined) return undefined;", "return undefined;"],
  ["a push of any claim is taken", "a-deposed-primary-is-refused", FLOW, "isFromPrimary && extras.history ===", "extras.history ==="],
  ["a cut push confirms", "a-cut-push-confirms-nothing", MODE, "this.#deps.copy.store.history === undefined", "true"],
  ["a point is taken unchecked", "a-cut-push-confirms-nothing", HISTORY, " || !this.#equals(point)", ""],
  [
    "equal data keeps its old claim",
    "equal-data-stores-the-new-claim",
    HISTORY,
    "comparePoints(point, this.point) <= 0",
    "point.digest === this.point?.digest",
  ],
  ["any vote counts", "a-later-claim-beats-a-longer-log", POINTS, "comparePoints(theirs, own) > 0", "false"],
  ["the longest log wins", "a-later-claim-beats-a-longer-log", POINTS, "comparePoints(theirs, own) > 0", "theirs.position > own.position"],
  ["any point lets a follower stop", "a-follower-may-stop-under-writes", MODE, " && peer.point.position >= point.position", ""],
  ["a copy of another history leaves", "writes-from-outside-are-kept", FLOW, " && point.history === this.#history?.id", ""],
  ["a torn node leads", "a-torn-winner-undoes", CAMPAIGNS, "history.isTorn ?", "false ?"],
  ["undo rows are not stored", "a-torn-winner-undoes", HISTORY, "this.#saveUndoRows(standing.point);", ""],
  [
    "an undo leaves the restored dots unseen",
    "a-rewind-keeps-the-point",
    STORE,
    "for (const { dot } of siblings) this.#see(dot);",
    "if (siblings.some(({ dot }) => !this.context.has(dot))) siblings = [];",
  ],
  [
    "a rewind drops the point",
    "a-rewind-keeps-the-point",
    REWIND,
    "this.#store.forgetDots(replaced);",
    "this.#store.forgetDots(replaced); this.#store.history.dropPoint();",
  ],
  ["a rewind leaves replaced values deleted", "the-old-primary-is-rewound", REWIND, "this.#store.forgetDots(replaced);", ""],
  ["a rewind discards nothing", "a-member-without-a-vote-is-rewound", REWIND, "this.#before.minus(theirs)", "new Context()"],
  [
    "the only point beats a damaged majority",
    "a-damaged-majority-is-merged",
    POINTS,
    "lacksPoint && !voters",
    "voters.names.length === reached.filter(({ point }) => !point).length + Number(!own.point) && !voters",
  ],
  ["damage keeps the point", "a-damaged-primary-is-refilled", STORE, "this.history?.dropPoint();", ";"],
  [
    "half a write becomes a point",
    "half-a-write-is-no-point",
    "lib/cluster/replica/write.ts",
    "(isOperationTorn || pusher.position > start)",
    "false",
  ],
  ["a voter counts without a point", "voters-without-points-are-merged", FLOW, "voters.counts && history.point === undefined", "false"],
  ["writes from outside are rewound", "writes-from-outside-are-kept", REWIND, "!theirs.covers(this.#store.context)", "false"],
  [
    "a merge continues the history",
    "a-merge-begins-a-new-history",
    LINEAGE,
    "this.join((this.announced",
    "this.join(this.#id ?? (this.announced",
  ],
  ["a local write is not pushed", "a-local-write-needs-a-majority", "lib/cluster/replica/write.ts", " && store.history === undefined", ""],
  ["a deletion has no intent", "the-next-primary-finishes-a-deletion", WRITER, "if (history === undefined)", "if (true)"],
  [
    "a discarded intent goes on hiding",
    "a-discarded-deletion-stays-undone",
    DERIVED,
    "seen === undefined && hidden === 0",
    "seen === undefined",
  ],
  ["a follower goes on with a deletion", "the-next-primary-finishes-a-deletion", SWEEP, " || this.#store.history?.isLeading === false", ""],
  ["it begins without a member", "a-conversion-waits-for-a-member", START, "this.#awaitsMember(peers, nowMs) ||", ""],
  ["a survivor of a restore is rewound", "a-survivor-of-a-restore-is-kept", REWIND, "lineage.id !== history", "false"],
  ["any term confirms a request", "a-request-outlasts-its-term", GATE, "depositions !== this.depositions", "false"],
  ["a handover counts as a deposition", "a-request-outlasts-its-term", ELECTION, '?.end === "deposed") this.dep', "?.end) this.dep"],
  ["a candidate ignores its own doubt", "a-damaged-last-record-is-a-doubt", POINTS, "sure, own.doubt === undefined", "notAhead"],
  ["a vote in doubt counts", "a-follower-in-doubt-elects-no-other", POINTS, "covers(own, copy.doubt)", "true"],
  ["any point under the claim covers a doubt", "a-follower-in-doubt-elects-no-other", POINTS, " && claim.id === id", ""],
  ["a vote in doubt never counts", "a-follower-in-doubt-serves-beside-its-primary", POINTS, "covers(own, copy.doubt)", "false"],
  ["following ends a doubt", "a-doubt-ends-with-the-primarys-point", FLOW, " && comparePoints(history.point, this.#endOfDoubt) >= 0", ""],
  ["an old vote completes all voters", "all-votes-need-their-epochs", ELECTION, " && this.quorum?.isOutdated(peer) !== true", ""],
  [
    "a copy without a list gives its data",
    "an-emptied-voter-copies-no-leftover",
    FLOW,
    "return !this.#voters.isInEffect &&",
    "return false &&",
  ],
  ["a conversion gets no restored data", "a-conversion-takes-a-restored-voter", FLOW, " && this.#election.current === undefined", ""],
  [
    "a list drops the holders of a write",
    "a-shorter-list-waits-for-its-writes",
    ADMISSIONS,
    "isDue && !this.#keepsWrites(followers, nowMs)",
    "false",
  ],
  ["requests go on while a list waits", "a-shorter-list-holds-requests", ELECTION, " || awaitsList", ""],
  ["voters in doubt never elect", "all-voters-in-doubt-elect-by-points", POINTS, " || voters.isEveryone(notAhead)", ""],
  ["an old machine is no stranger", "an-old-machine-does-not-undo-a-restore", LINEAGE, "a.startsWith(b.slice(0, FAMILY_BYTES))", "true"],
  ["two clusters are related", "two-clusters-stay-apart", STRANGERS, "areRelated(own.announced, history)", "true"],
  ["a restore keeps its family", "a-restore-merges-no-old-folder", LINEAGE, "this.#mark ?? this.#id", "this.#id"],
  ["a restore merges a running member", "a-restore-merges-no-running-member", QUORUM, "if (strangers.includes(peer)) return false;", ""],
  ["a merge repairs from any peer", "a-restore-merges-no-old-machine", FLOW, "merge.isSource(peer)", "true"],
  ["a copy without a history leads the merge", "a-restored-voter-leads-the-merge", POINTS, "own.history === undefined &&", "false &&"],
  ["a new cluster merges an old member", "a-new-cluster-merges-no-old-member", CAMPAIGNS, "history === undefined ||", "true ||"],
  ["a merge begins a new family", "an-interrupted-restore-finishes", LINEAGE, "(this.announced ?? fresh)", "fresh"],
  ["restored voters keep their own marks", "an-interrupted-restore-finishes", LINEAGE, "mark < this.#mark", "false"],
  ["a restored voter follows nobody", "a-restored-voter-catches-up", STRANGERS, 'own.isRestored && state.role === "primary"', "false"],
  ["a full follower keeps its undo rows", "a-full-follower-drops-its-point", FLOW, "this.room.needsRoom && this.#mayDropPoint", "false"],
  ["any full follower drops its point", "a-full-follower-keeps-its-vote", ROOM, "return !isNearlyFull(reader, undoBytes)", "return true"],
  [
    "undo rows are measured once",
    "deletions-fill-a-follower-with-undo-rows",
    "lib/core/history/undo-size.ts",
    "this.#next === undefined || key < this.#next",
    "false",
  ],
  ["a full follower needs no leave", "a-full-follower-keeps-a-needed-point", FLOW, " && this.#mayDropPoint", ""],
  ["a needed point is released", "a-full-follower-keeps-a-needed-point", ADMISSIONS, "!this.#isSpare(peer, followers)", "false"],
  [
    "a voter that counts is up to date",
    "a-lagging-voter-is-no-spare",
    "lib/cluster/primary/voters/lag.ts",
    "this.#caughtUpMs >= ms",
    "true",
  ],
  ["only a majority releases", "full-followers-recover-without-a-majority", ADMISSIONS, "(isFirst &&", "(false &&"],
  ["a discarded value blocks its successor", "a-discarded-value-makes-room", PULL, "this.mirror === undefined ||", "true ||"],
];

/** These need messages that overtake each other, or show that the simulator's checks work. */
const simulated: readonly Mutant[] = [
  { name: "a torn node leads in the simulator", file: CAMPAIGNS, find: "history.isTorn ?", replace: "false ?" },
  { name: "any term confirms a request in the simulator", file: GATE, find: "depositions !== this.depositions", replace: "false" },
  { name: "a doubt is ignored in the simulator", file: POINTS, find: "sure, own.doubt === undefined", replace: "notAhead" },
  { name: "undo rows stay in the simulator", file: FLOW, find: "this.room.needsRoom && this.#mayDropPoint", replace: "false" },
  { name: "a copy without a point allows a backup", file: COMPLETENESS, find: "? NO_POINT :", replace: "? undefined :" },
  { name: "a refused entry ends the rewind in the simulator", file: PULL, find: "this.mirror === undefined ||", replace: "true ||" },
  { name: "slow disks end the heartbeats in the simulator", file: ANNOUNCER, find: "unsavedMs >= beatMs", replace: "false" },
  {
    name: "a rewind discards what came during its repair",
    file: REWIND,
    find: "this.#before.minus(theirs)",
    replace: "this.#store.context.minus(theirs)",
  },
];

const scripted = bugs.map(([name, scenario, file, find, replace]): Mutant => ({
  name,
  scenario: `one-history-${scenario}`,
  file,
  find,
  replace,
}));

export const ONE_HISTORY_MUTANTS = [...scripted, ...simulated.map((bug): Mutant => ({ ...bug, primary: "voters", faults: ["crash"] }))].map(
  (bug): Mutant => ({
    ...bug,
    name: `one history: ${bug.name}`,
  }),
);
