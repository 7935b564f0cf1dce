/** Planted bugs in the cluster time. */
import type { Mutant } from "./mutants-of-repair.ts";

export const TIME_MUTANTS: readonly Mutant[] = [
  {
    name: "a deadline without members is never swept",
    file: "lib/cluster/expiry/sweep.ts",
    find: " && take(LEFTOVER, prefixEnd(LEFTOVER))",
    replace: "",
    test: ["cluster/expiry/freeing", "last two fields"],
  },
  {
    name: "a reply that took seconds shifts a correct cluster time",
    file: "lib/core/time/own-time.ts",
    find: "aheadMs - doubtfulMs",
    replace: "aheadMs",
    test: ["core/time/cluster-time", "a slow reply confirms"],
  },
  {
    name: "values expire by the local clock instead of the cluster time",
    file: "lib/core/time/cluster-time.ts",
    find: "wallMs: this.#time.read(monotonicMs)",
    replace: "wallMs: now.wallMs",
    faults: ["restart-clock", "clock-hour"],
  },
  {
    name: "reboots: a guessed time removes strings beyond its floor",
    file: "lib/cluster/expiry/sweep.ts",
    find: "isBusy || !isCertain)",
    replace: "isBusy)",
    test: ["cluster/expiry/reboots", "shared guess is years ahead"],
  },
  {
    name: "reboots: a guessed time removes collections beyond its floor",
    file: "lib/cluster/expiry/sweep.ts",
    find: "return endedMs <= floor.ms ||",
    replace: "return endedMs <= Infinity ||",
  },
  {
    name: "reboots: a node that guesses keeps its own expired values",
    file: "lib/cluster/expiry/sweep.ts",
    find: " || statementsIn(group).every(({ dot }) => floor.isOwn(dot));",
    replace: ";",
  },
  {
    name: "reboots: a late correction of the clock is ignored",
    file: "lib/core/time/cluster-time.ts",
    find: "if (wasSet) this.#vote(monotonicMs);",
    replace: "",
  },
  {
    name: "reboots: timestamps stay in the future",
    file: "lib/cluster/replica/replica.ts",
    find: "if (isConfirmedByPeer && primary === undefined)",
    replace: "if (isConfirmedByPeer && primary !== undefined)",
  },
  {
    name: "power cuts: a spoke keeps a guess of its own",
    file: "lib/core/time/time-votes.ts",
    find: "hubs.length > 0 ? earliestOf(hubs)",
    replace: "hubs.length < 0 ? earliestOf(hubs)",
  },
  {
    name: "power cuts: nodes whose clocks differ keep their own guesses",
    file: "lib/core/time/time-votes.ts",
    find: "earliestOf([...clocks, ...peers])",
    replace: "[ballot.ours]",
  },
  {
    name: "power cuts: corrected clocks never replace a confirmed time",
    file: "lib/core/time/time-votes.ts",
    find: "isConfirmed && ageMs > SETTLED_MS",
    replace: "isConfirmed && ageMs > 0",
  },
  {
    name: "power cuts: a time that was just confirmed follows NTP only after ten minutes",
    file: "lib/core/time/steady-clocks.ts",
    find: "time.ageAt(sinceMs) < NTP_MS",
    replace: "time.ageAt(sinceMs) < -Infinity",
  },
  {
    name: "power cuts: a new primary returns to its own clock",
    file: "lib/core/time/time-votes.ts",
    find: "middleOf(shared, ballot) : [ballot.ours]",
    replace: "middleOf(shared, ballot) : clocksOf([ballot.ours], -Infinity)",
    test: ["core/time/cluster-time", "whose follower dies"],
  },
  {
    name: "power cuts: a primary returns to its own clock when its peers fall silent",
    file: "lib/core/time/time-votes.ts",
    find: "ballot.members > 1 && !ballot.isClockNew",
    replace: "ballot.members < 1 && !ballot.isClockNew",
    test: ["core/time/cluster-time", "whose follower dies"],
  },
  {
    name: "power cuts: an election steps to the only clock that has a vote",
    file: "lib/core/time/time-votes.ts",
    find: "ballot.hasLocks ? ballot.all.length : clocks.length",
    replace: "clocks.length",
    primary: true,
  },
  {
    name: "power cuts: timestamps have more ticks than a fencing number",
    file: "lib/core/data/time.ts",
    find: "last.tick + 1 < FENCE_TICKS",
    replace: "last.tick < 0xffff",
  },
  {
    name: "power cuts: a node does not report the values that it keeps",
    file: "lib/cluster/replica/time-exchange.ts",
    find: "some(keepsAny) ? now.wallMs - floorMs : 0",
    replace: "some(keepsAny) ? 0 : 0",
  },
];
