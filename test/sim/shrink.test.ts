/** Tests the shrinker on artificial failures: it must keep only what the failure needs. */
import test from "ava";
import { generatePlan } from "../../lib/sim/generate/generate.ts";
import type { Plan } from "../../lib/sim/plan.ts";
import { shrink, sizeOf } from "../../lib/sim/shrink.ts";
import { simulate } from "../../lib/sim/simulate.ts";
import { compared, everyOf } from "../support/explained.ts";

const planted = (): Plan => generatePlan(12, { nodes: 4, operations: 90 });

test("a failure that needs two operations and a fault shrinks to these", async (t) => {
  const plan = planted();
  const [first, second] = [plan.operations[20]!.id, plan.operations[70]!.id];
  const fault = plan.faults[Math.floor(plan.faults.length / 2)]!;
  const fails = async ({ operations, faults }: Plan): Promise<boolean> => {
    const ids = operations.map(({ id }) => id);
    return ids.includes(first) && ids.includes(second) && faults.some(({ kind, atMs }) => kind === fault.kind && atMs === fault.atMs);
  };
  const smallest = await shrink(plan, fails, { runsMax: 5_000 });
  t.deepEqual(smallest.operations.map(({ id }) => id).sort(), [first, second].sort());
  t.is(smallest.faults.length, 1);
  t.true(...everyOf(smallest.operations, ({ parts }) => parts.length === 1));
  t.true(...compared(smallest.nodes.length, "<", plan.nodes.length));
});

test("unneeded nodes are removed, along with all references to them", async (t) => {
  const plan = planted();
  const smallest = await shrink(plan, async ({ operations }) => operations.some(({ node }) => node === "n3"), { runsMax: 5_000 });
  t.deepEqual(
    smallest.nodes.map(({ name }) => name),
    ["n3"],
  );
  t.deepEqual(
    smallest.nodes[0]!.peers.filter((peer) => peer !== "n3"),
    [],
  );
  t.is(smallest.operations.length, 1);
  t.deepEqual(smallest.faults, []);
});

test("an unconditional failure shrinks to one node with no operations or faults", async (t) => {
  const smallest = await shrink(planted(), async () => true, { runsMax: 5_000 });
  t.is(sizeOf(smallest), 1);
  t.is((await simulate(smallest)).failure, undefined);
});

test("shrinking stops after runsMax runs", async (t) => {
  let runs = 0;
  const fails = async (): Promise<boolean> => ++runs > 0 && false;
  const plan = planted();
  t.is(await shrink(plan, fails, { runsMax: 10 }), plan);
  t.is(runs, 10);
});

test("a node stays while another joins only through it, under any spelling of its address", async (t) => {
  const nodes = [
    { name: "n1", peers: [], startMs: 0 },
    { name: "n2", peers: ["n1~b"], startMs: 0, joins: true },
  ];
  const needsJoiner = async (plan: Plan) => plan.nodes.some(({ name }) => name === "n2");
  t.deepEqual((await shrink({ ...planted(), nodes }, needsJoiner, { runsMax: 100 })).nodes, nodes);
});

test("the shops that create and extend the carts stay", async (t) => {
  const plan = generatePlan(1_798_910_827_859);
  const { creator, extender } = plan.shops!.carts!;
  const { nodes } = await shrink(plan, async () => true, { runsMax: 100 });
  t.deepEqual(
    nodes.map(({ name }) => name),
    ["n1", creator, extender],
  );
});
