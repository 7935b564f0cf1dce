/** The plans of found/ pass. Each has a planted bug that undoes its fix, so `npm run sim:mutants` notices when a plan goes stale. */
import { readdirSync } from "node:fs";
import test from "ava";
import { HISTORY, POINT } from "../../../lib/core/data/layout.ts";
import { generatePlan, generateYoungPlan, withoutExpiry, type PlanLimits } from "../../../lib/sim/generate/generate.ts";
import type { Plan } from "../../../lib/sim/plan.ts";
import { simulate } from "../../../lib/sim/simulate.ts";
import { longTest } from "../../support/long.ts";
import { foundPlan, seedOf } from "../mutant-seeds.ts";
import { FOUND_MUTANTS } from "../mutants-of-found.ts";
import { compared, including, someOf } from "../../support/explained.ts";

const PUT = { key: "k0", kind: "put", demand: "none", token: "none", tokenNode: "", rewrite: false, valueBytes: 0, ttlMs: 0 } as const;

/** For a seed whose own plan has a long absence. */
function withoutAbsence(seed: number, limits: PlanLimits): Plan {
  return { ...generateYoungPlan(seed, limits), endsEarly: true };
}

for (const mutant of FOUND_MUTANTS) {
  longTest(`the plan ${mutant.plan} passes without its bug: ${mutant.name}`, async (t) => {
    t.is((await simulate(foundPlan(mutant.plan, seedOf(mutant)))).failure, undefined);
  });
}

test("each plan has a planted bug", (t) => {
  t.deepEqual(readdirSync("test/sim/found").sort(), [...new Set(FOUND_MUTANTS.map(({ plan }) => `${plan}.json`))].sort());
});

test("a ring's node that lists no peers never leaves without a receipt, because nobody would call it back", (t) => {
  const plans = Array.from({ length: 50 }, (_, seed) => generatePlan(seed, { ring: true, faults: ["left"] }));
  const peersOfLeavers = plans
    .filter(({ nodes }) => nodes.some(({ peers }) => peers.length === 0))
    .flatMap(({ nodes, faults }) => nodes.filter(({ name }) => faults.some((fault) => fault.kind === "left" && fault.node === name)))
    .map(({ peers }) => peers.length);
  t.true(...compared(peersOfLeavers.length, ">=", 10));
  t.false(...including(peersOfLeavers, 0));
});

test("a ring's node whose only listed peer goes for good never leaves without a receipt", (t) => {
  const { nodes, faults } = generatePlan(1_798_757_519_264, { ring: true });
  t.deepEqual(nodes[0]!.peers, ["n1", "n2"]);
  t.true(...someOf(faults, (fault) => fault.kind === "retire" && fault.node === "n2"));
  t.false(...someOf(faults, (fault) => fault.kind === "left" && fault.node === "n1"));
});

test.serial("a copy that was filled before a restart may lag while the node fills its other copies", async (t) => {
  const plan = generateYoungPlan(210_080_015, { ring: true });
  // The emptied n2 has filled partition 3 by then, and not yet partition 2. The key is in partition 3.
  const restart = { kind: "restart", atMs: 51_150, node: "n2", downMs: 200, disk: "kept" } as const;
  const operations = [
    ...plan.operations.map(withoutExpiry),
    { id: 99_999, atMs: 51_200, node: "n1", parts: [{ ...PUT, key: "k1" }], copies: 1 },
  ];
  const { failure, transcript } = await simulate({ ...plan, operations, faults: [...plan.faults, restart] }, { transcript: true });
  t.is(failure, undefined);
  const situation = ["n2 reports ring-copy 3 ready", "n2 crashes", "writes k1", "n2 crashes", "n2 reports ring-copy 2 ready"];
  const seen = transcript.flatMap((line) => situation.find((step) => line.includes(step)) ?? []);
  t.true(seen.join().includes(situation.join()), "the seed still plays this situation");
});

longTest("a receipt names the term that a put with an older token has left beside its value", async (t) => {
  t.is((await simulate(generatePlan(2_027_310_590))).failure, undefined);
});

longTest("the operator does not forget the only address of a copied folder before the nodes have met", async (t) => {
  t.is((await simulate(generatePlan(172, { ring: true }))).failure, undefined);
});

longTest("a deposed primary may report an unknown outcome after the next failure has begun", async (t) => {
  t.is((await simulate(generatePlan(1_798_757_271_025, { primary: "voters" }))).failure, undefined);
});

longTest("the final check outlasts the wait for a last primary that never returns", async (t) => {
  const { failure, transcript } = await simulate(withoutAbsence(1_798_755_576_222, { primary: true }), { transcript: true });
  t.is(failure, undefined);
  t.true(...someOf(transcript, (line) => line.includes("primary-missed")));
});

longTest("a voter may stop between discarding a write and fetching the value that it had replaced", async (t) => {
  t.is((await simulate(generatePlan(1_798_758_496_198, { primary: "voters" }))).failure, undefined);
});

longTest("no rotation is expected of a ring's node that has lost its table", async (t) => {
  t.is((await simulate(generatePlan(1_798_758_991_065, { ring: "zones" }))).failure, undefined);
});

test.serial("no rotation is expected of a node that waits to join", async (t) => {
  t.is((await simulate(generatePlan(1_798_916_627_505, { ring: "zones" }))).failure, undefined);
});

longTest("the final check outlasts an upgrade's wait for a member that never returns", async (t) => {
  t.is((await simulate(withoutAbsence(1_798_776_998_174, { primary: "voters" }))).failure, undefined);
});

longTest("a voter rejoins after damage to both its history's id and its context", async (t) => {
  t.is((await simulate(generatePlan(1_798_776_998_027, { primary: "voters" }))).failure, undefined);
});

longTest("a primary that crashes as it yields may warn of a split, and loses nothing", async (t) => {
  const plan = generatePlan(1_798_825_311_475, { primary: true });
  const peers = ["n1", "n2", "n3"];
  const nodes = peers.map((name) => ({ name, peers, startMs: 0 }));
  const operations = Array.from({ length: 40 }, (_, id) => ({ id, atMs: 7_000 + 100 * id, node: "n2", parts: [PUT], copies: 1 }));
  const kill = { kind: "failure", atMs: 5_000, how: "kill", victim: "follower", forMs: 500 } as const;
  let warnings = 0;
  // The kill waits for the end of the stall. Only after some stalls does it come between storing the successor's writes and its claim.
  for (let forMs = 8_000; forMs < 8_200; forMs += 10) {
    const stall = { kind: "failure", atMs: 1_000, how: "stall", victim: "primary", forMs } as const;
    const { failure, coverage } = await simulate({ ...plan, nodes, operations, faults: [stall, kill], endMs: 15_000 });
    t.is(failure, undefined);
    warnings += coverage.of("two-primaries");
  }
  t.true(...compared(warnings, ">", 0));
});

longTest("a ring may remove a twin's new id that a crash has lost", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(1_798_824_949_355, { ring: true }), { transcript: true });
  t.is(failure, undefined);
  t.true(...someOf(transcript, (line) => line.includes("id-renewed")));
});

longTest("a holder without a table reaches a wiped first node before that founds a ring", async (t) => {
  t.is((await simulate(generatePlan(1_798_847_768_970, { ring: true }))).failure, undefined);
});

longTest("a follower whose backlog was dropped takes over without half a transaction", async (t) => {
  t.is((await simulate(generatePlan(1_798_850_668_619, { primary: true }))).failure, undefined);
});

longTest("a refusal between two merging groups ends without the operator", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(1_798_787_072_700, { primary: true }), { transcript: true });
  t.is(failure, undefined);
  t.true(...someOf(transcript, (line) => line.includes("peer-foreign")));
  t.false(...someOf(transcript, (line) => line.includes("the operator restarts")));
});

longTest("a voter that has lost the name of its history asks for the operator, and counts again with an empty folder", async (t) => {
  const plan = generatePlan(1_798_787_435_047, { primary: "voters" });
  t.is((await simulate(plan)).failure, undefined);
  // Random damage rarely takes both rows, so these faults aim at them, on a primary with unconfirmed writes.
  const faults = [
    { kind: "cut", shape: "cut-one-way", atMs: 17_000, untilMs: 20_000, links: ["n1", "n2"].map((to) => ["n3", to] as const) },
    { kind: "restart", atMs: 20_000, node: "n3", downMs: 5_000, disk: "kept" },
    { kind: "flip-bits", atMs: 20_500, node: "n3", records: [HISTORY, POINT], scrubAfterMs: 1 },
  ] as const;
  const primary = { ...plan.primary!, voters: [{ ...plan.primary!.voters![0]!, fromMs: 0 }] };
  const { failure, transcript } = await simulate({ ...plan, primary, faults }, { transcript: true });
  t.is(failure, undefined);
  t.true(...someOf(transcript, (line) => /n3 reports refused .* holds writes from outside/.test(line)));
  t.true(...someOf(transcript, (line) => line.includes("the operator empties the folder of n3")));
});

longTest("the fuller of two new nodes stays ready when the disk that it had waited for is gone", async (t) => {
  t.is((await simulate(generatePlan(132_508_760))).failure, undefined);
});

longTest("a node that aligns a deadline replaces all copies of that write", async (t) => {
  t.is((await simulate(generatePlan(7_273))).failure, undefined);
});

longTest("pushes that fill an empty node while it begins its first repair do not make that repair too costly", async (t) => {
  t.is((await simulate(generatePlan(22_634, { primary: true }))).failure, undefined);
});

longTest("a founder with as many values as the other stays ready", async (t) => {
  t.is((await simulate(generatePlan(60_029))).failure, undefined);
});

longTest("a counter's TTL of a year may end in a longer absence", async (t) => {
  t.is((await simulate(generatePlan(60_222))).failure, undefined);
});

longTest("a hub does not collect the old ids of spokes that return empty within a second", async (t) => {
  t.is((await simulate(generatePlan(1_798_855_960_966))).failure, undefined);
});

longTest("a node without --peers contacts the member that had pinged it just before its crash", async (t) => {
  t.is((await simulate(generatePlan(1_798_859_781_505))).failure, undefined);
});

longTest("on a ring, a peer's new process does not inherit the confirmations of the last one", async (t) => {
  t.is((await simulate(generatePlan(1_798_860_521_210, { ring: "zones" }))).failure, undefined);
});

longTest("a voter that has just woken from a stall can be handed the role", async (t) => {
  t.is((await simulate(generatePlan(1_798_860_270_061, { primary: "voters" }))).failure, undefined);
});

for (const [seed, title] of [
  [1_799_055_054_890, "a deadline covers a member that it has seen, whose timestamp is from before the time was set back"],
  [1_799_055_055_147, "a ring settles once the member is forgotten whose address a second copy of a folder has taken"],
  [1_799_055_055_338, "a touch may outlast a deletion that was never pushed, if the deleting node hands over the partition"],
] as const)
  longTest(title, async (t) => {
    t.is((await simulate(generatePlan(seed, { ring: "zones" }))).failure, undefined);
  });

longTest("the removal of an expired copy names the copy before it, which a rebuilt context has lost", async (t) => {
  t.is((await simulate(generatePlan(1_799_057_216_057))).failure, undefined);
});

longTest("a spoke's late pong does not set back the time of a cluster whose clocks are right", async (t) => {
  t.is((await simulate(generatePlan(1_799_057_220_872))).failure, undefined);
});

longTest("a node whose guess is confirmed sweeps the values that it has held before its latest ones", async (t) => {
  t.is((await simulate(generatePlan(1_799_058_475_189))).failure, undefined);
});

longTest("an emptied node still waits for a source that takes a new id", async (t) => {
  t.is((await simulate(generatePlan(1_799_058_476_784))).failure, undefined);
});

longTest("a new spoke still waits for a hub that has become filled during its copy", async (t) => {
  t.is((await simulate(generatePlan(1_799_059_469_519))).failure, undefined);
});

longTest("an emptied node that crashes just after it has met its source still waits for it", async (t) => {
  t.is((await simulate(generatePlan(1_799_064_764_876))).failure, undefined);
});

longTest("a write that all disks had lost, and that a dead process's push brings back, needs no second copy", async (t) => {
  t.is((await simulate(generatePlan(1_799_065_659_558))).failure, undefined);
});

longTest("the operator restarts a node whose storage has failed in a check for space", async (t) => {
  t.is((await simulate(generatePlan(1_799_066_265_006, { primary: "voters" }))).failure, undefined);
});

longTest("nodes that confirm their time from one slow pong end with one time", async (t) => {
  t.is((await simulate(generatePlan(1_799_066_265_083, { primary: "voters" }))).failure, undefined);
});

longTest("an emptied voter copies nothing from a voter that has lost its record", async (t) => {
  t.is((await simulate(generatePlan(1_799_066_265_187, { primary: "voters" }))).failure, undefined);
});

longTest("the voters merge when one is being replaced while another has been released for lack of space", async (t) => {
  const { failure, shares } = await simulate({ ...generatePlan(2_100_000_000_248, { primary: "voters" }), seed: 10 });
  t.is(failure, undefined);
  t.true(...someOf(shares.counts, ([check, verdict]) => check === "torn-state" && verdict === "majority-lost"));
});

longTest("a touch does not bring back a value that was deleted at a node that it had not reached", async (t) => {
  t.is((await simulate(generatePlan(1_799_067_645_961))).failure, undefined);
});

longTest("after a long suspend, a primary's guess may follow its own clock and that of the first peer to answer", async (t) => {
  t.is((await simulate(generatePlan(1_799_060_402_023, { primary: "voters" }))).failure, undefined);
});

test("a node whose source is gone copies a marked peer with as many values before it is ready", async (t) => {
  t.is((await simulate(foundPlan("poller-address", 17_509))).failure, undefined);
});

for (const seed of [1_798_910_826_199, 1_798_910_827_439, 1_798_910_827_859, 1_798_910_828_479])
  longTest(`three shops from one image of 0.10.0 are three members, each with its own route (seed ${seed})`, async (t) => {
    const { failure, transcript } = await simulate(generatePlan(seed), { transcript: true });
    t.is(failure, undefined);
    t.is(transcript.filter((line) => line.includes("id-renewed")).length, 2);
  });

test.serial("a node that has left for good still counts for a read that it answers", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(554), { transcript: true });
  t.is(failure, undefined);
  const afterLeaving = transcript.slice(transcript.findLastIndex((line) => line.includes("n2 reports leave-ended left")));
  t.true(...someOf(afterLeaving, (line) => line.includes("n2 → n1 read-answer")));
});

test.serial("a partition that was declared lost is served before its holders have merged their parts", async (t) => {
  const { failure, coverage } = await simulate(generatePlan(1_798_914_440_473, { ring: true }));
  t.is(failure, undefined);
  t.true(...compared(coverage.of("declared-lost"), ">", 0));
});

test.serial("a copy that begins to fill in the batch that declares it lost is excused", async (t) => {
  const { failure, coverage } = await simulate(generatePlan(113, { ring: true }));
  t.is(failure, undefined);
  t.true(...compared(coverage.of("declared-lost"), ">", 0));
});

longTest("a ring is founded although two members could not meet for weeks", async (t) => {
  t.is((await simulate(generatePlan(1_798_914_440_554, { ring: true }))).failure, undefined);
});

longTest("a ring may remove the new id of a twin that leaves as it takes it", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(1_798_914_441_281, { ring: true }), { transcript: true });
  t.is(failure, undefined);
  t.true(...someOf(transcript, (line) => line.includes("n10 reports id-renewed")));
});

longTest("a voter that has joined an empty cluster is not ready after a restart in the middle of its first copy", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(1_798_915_538_087, { primary: "voters" }), { transcript: true });
  t.is(failure, undefined);
  t.true(...someOf(transcript, (line) => line.includes("n5 runs, with 5 values")));
});

longTest("expired values stay while the voters begin their history, and go once a primary serves", async (t) => {
  t.is((await simulate(generatePlan(1_798_915_538_214, { primary: "voters" }))).failure, undefined);
});

test.serial("an emptied node owes no value whose lost deletion was still on its way", async (t) => {
  t.is((await simulate(generatePlan(1_798_917_713_100))).failure, undefined);
});

test.serial("a push that a read has overtaken makes its removals before it counts as a copy", async (t) => {
  t.is((await simulate(generatePlan(1_798_917_713_338))).failure, undefined);
});

test.serial("a node that crashes just after it has adopted a cluster id forms no second cluster with an emptied peer", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(1_798_917_713_712), { transcript: true });
  t.is(failure, undefined);
  t.false(...someOf(transcript, (line) => line.includes("peer-foreign")));
});

longTest("the operator forgets a member whose address a copied folder has taken, if the original's folder is lost too", async (t) => {
  t.is((await simulate(generatePlan(1_798_920_338_125, { ring: true }))).failure, undefined);
});

longTest("a paused primary confirms no write whose second copy its successor has discarded", async (t) => {
  const { failure, coverage } = await simulate(generatePlan(65_344_897, { primary: "voters" }));
  t.is(failure, undefined);
  t.true(...compared(coverage.of("writes-discarded"), ">", 0));
  t.true(...compared(coverage.of("unknown-outcome"), ">", 0));
});

for (const [seed, title] of [
  [1_800_000_000_240, "the rest of an empty collection stays while the time is a guess"],
  [1_800_000_000_290, "an emptied node owes nothing to the source of its old folder"],
  [1_799_117_526_771, "a key is not lost if its deletion was on its way to the disk when its record was damaged"],
  [1_799_117_533_666, "no peer counts as a copy of a deletion that a damaged record has interrupted"],
  [1_799_117_534_714, "a node that missed the first TTL of a whole hash does not take its expiry for a deletion"],
  [1_799_117_535_262, "a node that missed the first TTL of a counter keeps a late extension"],
  [1_799_123_678_714, "a new node may lack what the filled peer that it has copied gets only afterwards"],
  [1_799_123_679_756, "a queued read from two nodes may be refused between one member's leaving and another's joining"],
  [1_810_000_000_225, "a sweep may take its time behind a short push queue"],
  [1_820_000_001_215, "a store may be copied if it is smaller than a sketch of the writes during its repair"],
  [1_840_000_000_086, "a new node owes nothing that its source had lost before"],
  [1_850_000_000_288, "a founder that lags does not inherit the wait of a later node"],
  [1_860_000_000_886, "a deleted whole hash stays away, although its touched copy arrives beside another value"],
  [1_870_000_000_235, "a peer that is small when a repair begins may be copied, although it fills meanwhile"],
  [1_870_000_000_649, "a sweep goes on past values that a repair has removed"],
  [1_890_000_001_541, "a value that is overwritten after a rebuild does not return with a touch"],
  [1_890_000_002_706, "a hub under a new cluster name may drop its members until they call"],
  [1_890_000_007_544, "a touched value returns from a peer, although the disk has lost its key's name too"],
  [1_890_000_009_675, "a repair copies no store, although the peer lacks more values than a sketch holds"],
] as const)
  longTest(title, async (t) => {
    t.is((await simulate(generatePlan(seed))).failure, undefined);
  });

for (const [seed, title] of [
  [1_799_117_507_319, "a voter keeps its writes if a merge has taken the other machine with its name for it"],
  [1_830_000_000_038, "a new voter that waits for its source is not filled when the history begins"],
  [1_830_000_000_057, "a handover may find no successor while a tiny push queue overflows"],
  [1_880_000_000_228, "on a slow link, the seat may be moving between two machines under one name"],
  [1_880_000_000_339, "the only voter that counts is elected once its disk has space"],
  [1_880_000_000_843, "a node that has just started need not report a value that is below its floor"],
  [1_880_000_001_186, "the simulated disk ends a write that an empty batch overlaps"],
  [1_880_000_001_550, "a request may be refused for a disk that was full only while it waited"],
  [1_880_000_001_152, "a merge of all voters needs the data of both machines that have one name"],
  [1_880_000_001_657, "a deposed primary may stop while its disk still has a write that it has discarded"],
] as const)
  longTest(title, async (t) => {
    t.is((await simulate(generatePlan(seed, { primary: "voters" }))).failure, undefined);
  });

for (const [seed, title] of [
  [1_799_117_516_198, "a touched value may return if the node that ended it has handed its key over, and both holders lose their disks"],
  [1_799_147_258_352, "a touched value may return if the node that ended it has handed its key over, and a repair overtakes its push"],
] as const)
  longTest(title, async (t) => {
    t.is((await simulate(generatePlan(seed, { ring: true }))).failure, undefined);
  });

longTest("a copy that two wiped nodes have filled may lack what a third offers later", async (t) => {
  t.is((await simulate(generatePlan(1_799_119_045_373, { ring: "zones" }))).failure, undefined);
});

for (const seed of [1_799_119_056_810, 1_799_119_056_984])
  longTest(`a follower may lack an earlier write that the primary's disk has lost: ${seed}`, async (t) => {
    t.is((await simulate(generatePlan(seed, { primary: true }))).failure, undefined);
  });

longTest("a touched value may return if the folder of the node that ended it is replaced by another node's", async (t) => {
  t.is((await simulate(generatePlan(1_799_146_515_691))).failure, undefined);
});

longTest("a primary whose disk is full applies its clients' writes in order", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(2_028_140_232, { primary: "voters" }), { transcript: true });
  t.is(failure, undefined);
  t.true(...someOf(transcript, (line) => line.includes("the disk of n5 has no space")));
});

longTest("a lock may end early if its primary fails before the followers have heard of its step back to the clocks", async (t) => {
  const { stopsInOrder: _stopsInOrder, ...plan } = generatePlan(2_029_210_223, { primary: "voters" });
  const { failure, transcript } = await simulate(plan, { transcript: true });
  t.is(failure, undefined);
  const aheadMs = transcript.flatMap((line) => /granted, at a time that is (\d+) ms ahead/.exec(line)?.[1] ?? []).map(Number);
  t.regex(aheadMs.map((ms) => (ms > 60_000 ? "ahead" : "right")).join(), /ahead,right,ahead/, "the seed still plays this situation");
});

longTest("reports from before a leap of hours confirm no time", async (t) => {
  t.is((await simulate(generatePlan(2_029_310_083, { primary: "voters" }))).failure, undefined);
});

longTest("reports from before a leap of minutes confirm no time that is over a minute from the clocks", async (t) => {
  t.is((await simulate(generatePlan(2_029_410_283, { primary: "voters" }))).failure, undefined);
});

test.serial("a copy issues its notice for a lost value before it closes, and none afterwards", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(2_043_000_133, { ring: "zones", readers: "some" }), { transcript: true });
  t.is(failure, undefined);
  const situation = /([\d.]+) n4 reports lost-deleted .*\n(?:.*\n)?\s*\1 n4 reports ring-copy 0 closed/;
  t.regex(transcript.join("\n"), situation, "the seed still plays this situation");
});

test.serial("a copy may be filled from a restored folder, after all other copies are gone", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(2_044_000_366, { ring: true, readers: "some" }), { transcript: true });
  t.is(failure, undefined);
  const situation =
    /n4 reports ring-copy 1 dropping.*n3 reports ring-copy 1 filling.*n4 starts.*n4 → n3 partition 1: repair-answer with k/s;
  t.regex(transcript.join("\n"), situation, "the seed still plays this situation");
});

test.serial("the token of a touch names its value, even if that has expired at once", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(2_045_000_114, { ring: true, readers: "some" }), { transcript: true });
  t.is(failure, undefined);
  t.true(...someOf(transcript, (line) => line.includes("n1 writes k1 as n1.2:34, having seen n1.2:25 n1.2:26")));
});

longTest("a primary whose disk is nearly full goes on while no follower keeps up", async (t) => {
  const { failure, shares } = await simulate(generatePlan(2_047_000_125, { primary: "voters", readers: "some" }));
  t.is(failure, undefined);
  t.true(...someOf(shares.counts, ([check, verdict]) => check === "slow-takeover" && verdict === "successor-lags"));
});

longTest("voters on slow disks meet within a few syncs", async (t) => {
  const plan = generatePlan(2_047_005_104, { primary: "voters", readers: "some" });
  t.true(...compared(plan.primary!.limits!.syncMs!, ">", 1_000));
  t.is((await simulate(plan)).failure, undefined);
});
