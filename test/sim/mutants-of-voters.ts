/** The planted bugs of voters. Each skips a rule of lib/cluster/primary/VOTERS.md, and its scenario must then end in a violation. */
import { join } from "node:path/posix";
import type { Mutant } from "./mutants-of-repair.ts";

/** The bug, its scenario, its file in lib/cluster/primary, the text, and its replacement. */
const bugs: readonly (readonly [string, string, string, string, string])[] = [
  ["one vote is a quorum", "a-cut-follower-never-serves", "voters", "[votes.length >> 1]!", "[0]!"],
  [
    "a merging candidate needs no data",
    "one-history-a-damaged-majority-is-merged",
    "catch-up",
    'this.#fetches.get(member.address)?.state === "done"',
    "true",
  ],
  ["a record holds only the term", "a-vote-survives-a-restart", "voters", "primary: id,", 'primary: "\\0".repeat(8),'],
  ["an empty disk counts", "an-empty-disk-does-not-count", "voters", "votes.push(vote);", "votes.push(value);"],
  ["a replaced machine counts", "a-replaced-machine-does-not-count", "voters", "epochOf(this.list, name)! + 1", "1"],
  ["a vote outlasts its disk", "a-vote-of-a-lost-disk-is-void", "voters", " && this.agrees(voter.list, voter.name)", ""],
  [
    "a vote is announced before it is synced",
    "a-vote-is-synced-first",
    "primary-mode",
    "(this.#isCurrent(this.#durable) || this.#isSaving(nowMs)) && ",
    "this.#durable !== undefined && ",
  ],
  ["a heartbeat shows a vote that is being saved", "a-vote-is-synced-first", "primary-mode", "isSaving ? asDurable", "false ? asDurable"],
  ["heartbeats wait for a slow vote", "slow-disks-elect-in-one-term", "primary-mode", "unsavedMs >= this.#beatMs", "false"],
  ["a candidate does not wait for slow disks", "slow-disks-elect-in-one-term", "election", "this.#awaitsDisks(votes, view)", "false"],
  [
    "a voter is admitted without a quorum",
    "a-replaced-machine-does-not-count",
    "admissions",
    "hasCaughtUp && this.#isStored(name, followers)",
    "hasCaughtUp",
  ],
  [
    "a member without voters sends its data",
    "a-member-without-voters-gets-no-say",
    "../replica/older-peers",
    "this.#own = own;",
    "this.#own = () => undefined;",
  ],
  ["a primary never resigns", "a-primary-with-one-of-five-resigns", "election", "state.whyUnsupported(nowMs)", "undefined"],
  [
    "all voters together cannot elect",
    "a-crash-interrupts-the-first-election",
    "voters",
    "ofAll = Math.min(ofAll, value);",
    "ofAll = Math.min(ofAll, this.isInEffect ? vote : value);",
  ],
  [
    "a restart ends a promise",
    "a-restart-keeps-a-promise",
    "vote",
    "{ untilMs: boundUntilMs }",
    "{ untilMs: stored.term > 0 ? 0 : boundUntilMs }",
  ],
  ["a start waits for its new lease", "a-shorter-lease-keeps-a-promise", "election", "voters?.record?.leaseMs ?? ", ""],
  ["a shorter lease is recorded at once", "a-shorter-lease-keeps-a-promise", "election", " && !this.#vote.isBound(nowMs + ownMs)", ""],
  ["a longer lease is not recorded", "a-longer-lease-is-recorded", "election", "ownMs > recordedMs &&", "recordedMs === 0 &&"],
  ["a refused connection ends a promise", "a-firewall-does-not-end-a-promise", "vote", "!hasQuorum || to.hasResigned(this.claim)", "true"],
  [
    "timestamps are not fenced",
    "a-late-write-does-not-hide-a-newer-one",
    "primary-mode",
    "serving !== undefined && serving !== before",
    "false",
  ],
  ["damage does not suspend a voter", "damage-suspends-a-voter", "voters", "losses === this.losses) return false", "true) return false"],
  [
    "a failed candidate keeps its rank",
    "the-next-node-tries-after-a-failed-candidate",
    "election",
    "nowMs < this.#demotedUntilMs",
    "false",
  ],
  [
    "missing confirmations stop no write",
    "no-write-begins-without-confirmations",
    "leader-state",
    "this.commitPosition < this.position && ",
    "false && ",
  ],
  [
    "a primary stays without confirmations",
    "no-write-begins-without-confirmations",
    "leader-state",
    "#repairedMs) >= limitMs",
    "#repairedMs) >= Infinity",
  ],
  [
    "a primary without a majority still answers",
    "a-firewall-does-not-end-a-promise",
    "leader-state",
    "!this.#isInDoubt : nowMs < this.#leaseMs;",
    "!this.#isInDoubt : true;",
  ],
  ["a full majority stops no write", "no-write-begins-without-confirmations", "primary-mode", "addedBytes > 0", "false"],
  [
    "a list need not keep a majority",
    "a-list-must-keep-a-majority",
    "admissions",
    "!voters.isInEffect || voters.isQuorum(ready, voters.wanted.includes(own))",
    "true",
  ],
];

export const VOTER_MUTANTS = bugs.map(([name, scenario, file, find, replace]): Mutant => ({
  name: `voters: ${name}`,
  scenario,
  file: join("lib/cluster/primary", `${file}.ts`),
  find,
  replace,
}));
