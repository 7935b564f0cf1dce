/** Tests the simulator itself: runs are deterministic, seeds differ, and a sample of seeds passes all checks. */
import test from "ava";
import { runSeeds } from "../../../lib/sim/campaign.ts";
import { Coverage } from "../../../lib/sim/coverage.ts";
import { generatePlan } from "../../../lib/sim/generate/generate.ts";
import { FAULT_NAMES, type PlannedNode } from "../../../lib/sim/plan.ts";
import { Prng } from "../../../lib/sim/prng.ts";
import { ROUNDS_MAX, simulate } from "../../../lib/sim/simulate.ts";
import { longTest, longTestIf } from "../../support/long.ts";
import { compared, everyOf, including } from "../../support/explained.ts";

test("the same seed gives the same run, to the last byte", async (t) => {
  for (const seed of [1, 7, 20]) {
    const first = await simulate(generatePlan(seed), { transcript: true });
    const second = await simulate(generatePlan(seed), { transcript: true });
    t.deepEqual(first.transcript, second.transcript, `seed ${seed}`);
    t.true(first.transcript.length > 50, `seed ${seed} has a transcript`);
    t.deepEqual(first.coverage, second.coverage);
  }
});

test("recording a transcript does not change the run", async (t) => {
  const plan = generatePlan(3);
  const recorded = await simulate(plan, { transcript: true });
  const silent = await simulate(plan);
  t.deepEqual(silent.transcript, []);
  t.deepEqual(silent.coverage, recorded.coverage);
  t.is(silent.rounds, recorded.rounds);
});

test("different seeds give different plans", (t) => {
  const plans = new Set(Array.from({ length: 50 }, (_, seed) => JSON.stringify({ ...generatePlan(seed), seed: 0 })));
  t.is(plans.size, 50);
});

// Which rare events a small sample reaches is luck. A campaign of 400 seeds or more fails unless it reaches every event.
longTest("a sample of seeds passes all checks, and a campaign adds up the coverage of its seeds", async (t) => {
  const { seeds, failed, coverage, rounds } = await runSeeds({ from: 500, count: 5 });
  t.deepEqual(failed, []);
  t.is(seeds, 5);
  t.true(...compared(Math.max(...rounds.keys()), "<=", ROUNDS_MAX));
  const expected = new Coverage();
  for (let seed = 500; seed < 505; seed++) expected.add((await simulate(generatePlan(seed))).coverage);
  t.true(...compared(expected.of("put"), ">", 0));
  t.deepEqual(coverage.lines(), expected.lines());
});

for (const mode of [{}, { ring: true }, { primary: true }])
  longTestIf(Object.keys(mode).length > 0)(
    `wrong addresses remove no member, and the nodes converge: ${JSON.stringify(mode)}`,
    async (t) => {
      const { failed } = await runSeeds({ from: 1, count: 10, limits: { ...mode, nodes: 3, operations: 20, faults: ["wrong-address"] } });
      t.deepEqual(failed, []);
    },
  );

longTest("a write that takes too long to push costs the primary its role, and breaks no guarantee", async (t) => {
  const { failure, coverage } = await simulate({ ...generatePlan(1798784858157, { primary: "voters" }), seed: 1 });
  t.is(failure, undefined);
  t.true(...compared(coverage.of("primary-resigned"), ">", 0));
  t.true(...compared(coverage.of("unknown-outcome"), ">", 0));
});

test("a node does not spin if a long step runs while a batch waits for returning clients", async (t) => {
  for (const seed of [772, 1350]) t.is((await simulate(generatePlan(seed))).failure, undefined, `seed ${seed}`);
});

test("generated plans respect their limits", (t) => {
  for (let seed = 0; seed < 20; seed++) {
    const plan = generatePlan(seed, { nodes: 5, operations: 12, faults: ["loss", "pause"] });
    t.is(plan.nodes.length, 5);
    t.is(plan.operations.length, 12);
    t.true(...everyOf(plan.faults, ({ kind }) => kind === "loss" || kind === "pause"));
    t.deepEqual(generatePlan(seed, { faults: [] }).faults, []);
  }
});

/** Faults that are part of a node's configuration or start time, and not scheduled events. */
const NODE_CONFIG_FAULTS = new Map<string, (node: PlannedNode) => boolean>([
  ["different-peers", ({ peers }) => peers.length < 3],
  ["late-start", ({ startMs }) => startMs > 0],
  ["spelled-peers", ({ peers }) => peers.some((peer) => peer.includes("~"))],
]);

test("every kind of fault is generated, in time order and before the end of the plan", (t) => {
  for (const name of FAULT_NAMES) {
    const plans = Array.from({ length: 5 }, (_, seed) => generatePlan(seed, { nodes: 3, faults: [name] }));
    const planned = plans.flatMap(({ faults }) => faults);
    const hasFault = NODE_CONFIG_FAULTS.get(name);
    if (hasFault !== undefined)
      t.true(
        plans.some(({ nodes }) => nodes.some(hasFault)),
        name,
      );
    else t.true(planned.length >= 5, name);
    for (const { faults, endMs } of plans) {
      t.true(
        faults.every(({ atMs }, i) => atMs >= (faults[i - 1]?.atMs ?? 0) && atMs < endMs),
        name,
      );
    }
  }
});

test("coverage counts can be added, and list the missing events", (t) => {
  const one = new Coverage();
  one.count("loss");
  const other = new Coverage();
  other.count("loss", 2);
  other.count("swept");
  one.add(other);
  t.is(one.of("loss"), 3);
  t.false(...including(one.missing(), "swept"));
  t.true(...including(one.missing(), "split"));
  t.regex(one.lines().join("\n"), /loss 3/);
});

test("random streams are reproducible by label, independent and uniform", (t) => {
  const draw = (prng: Prng) => Array.from({ length: 8 }, () => prng.uint32());
  const root = new Prng("a");
  const before = draw(root.fork("x"));
  draw(root);
  t.deepEqual(draw(root.fork("x")), before, "draws from the parent do not affect a fork");
  t.notDeepEqual(draw(root.fork("y")), before);
  const counts = [0, 0, 0, 0];
  const prng = new Prng("dice");
  for (let i = 0; i < 40_000; i++) counts[prng.below(4)]!++;
  t.true(
    counts.every((count) => Math.abs(count - 10_000) < 500),
    String(counts),
  );
  t.true(...everyOf(draw(prng), (value) => Number.isInteger(value) && value >= 0 && value < 2 ** 32));
});

test("the deletions that a full repair names do not make it too costly", async (t) => {
  for (const from of [241_893_584, 241_893_593]) t.deepEqual((await runSeeds({ from, count: 1 })).failed, []);
});

longTest("after power cuts, the spokes of a star follow a correction and their hub's majority at once", async (t) => {
  for (const from of [5_263, 1_798_990_002_283]) t.deepEqual((await runSeeds({ from, count: 1 })).failed, []);
});

for (const [seed, what, isLong] of [
  [3_039, "clones of an older folder share an address, and the hub is emptied", false],
  [3_419, "both hubs are restored, and a new shop joins", true],
  [3_499, "the hub is full", true],
] as const)
  longTestIf(isLong)(`a star of shops passes: ${what}`, async (t) => {
    const { failure, coverage } = await simulate(generatePlan(seed));
    t.is(failure, undefined);
    t.true(...compared(coverage.of("extended-kept") + coverage.of("lapsed-gone"), ">", 0));
  });
