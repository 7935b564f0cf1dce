/** Regression seeds: rare schedules found by long simulation runs. The few hundred seeds of `npm run test:full` do not reach them. */
import test from "ava";
import { generatePlan } from "../../lib/sim/generate/generate.ts";
import { simulate } from "../../lib/sim/simulate.ts";

const FOUND: Record<string, readonly number[]> = {
  "a reply delayed by seconds does not shift a correct cluster time": [4132],
  "a damaged record does not block the removal of other expired values": [7921, 13_333],
  "an index row that is damaged during startup does not stop the node": [7733],
  "a touch does not resurrect a value next to an older sibling": [11_130],
  "a touch does not resurrect a sibling that was deleted before a restart": [12_989],
  "a configured address is still pinged when its node was replaced": [16_110],
  "a node that returns with an empty folder before it is marked down is accepted": [2993],
  "a node whose peers are gone does not generate a cluster id alone": [1664, 2273, 19_875],
  "a node and a copy of its folder do not get each other's messages": [9551],
  "two groups that never met pass all checks once they share a cluster name": [14_348, 17_301],
  "the checks tolerate a wrong time estimate that the nodes could not have avoided": [4453, 5628, 20_465],
  "a read from two nodes may be rejected if the other node was just forgotten": [2902],
  "a first node that restarts before it has received the cluster id is still a member": [927],
  "a node that crashes just after it gave up its own cluster id is still a member": [31_459],
  "a poller gets its plain address back when its suffixed route has been dropped": [17_307],
  "an expired value that the last repair delivered is removed by the next sweep": [44_907, 45_967, 46_661],
  "a push that waited for a reverse poll may name a write that the disk has lost since": [49_621],
  "a rebuilt store does not count a collection's only member, which the disk has lost": [2500],
  "a hash that was stored whole and lost before any peer had it is refused": [3246],
  "the checks follow a member whose first address now belongs to another machine": [564],
  "a node that has left is found again by a member that moved meanwhile": [483],
};

for (const [title, seeds] of Object.entries(FOUND)) {
  test.serial(title, async (t) => {
    for (const seed of seeds) t.is((await simulate(generatePlan(seed))).failure, undefined, `seed ${seed}`);
  });
}

test.serial("a ring's first node is not expected back after it has left without knowing any peer", async (t) => {
  t.is((await simulate(generatePlan(665, { ring: true }))).failure, undefined);
});

test.serial("a node that renews its id after a late ping of its earlier process may replace the old one in the table", async (t) => {
  t.is((await simulate(generatePlan(146_356_510, { ring: "zones" }))).failure, undefined);
});

test.serial("a copy that was filled before a restart may lag while the node fills its other copies", async (t) => {
  const { failure, transcript } = await simulate(generatePlan(210_080_015, { ring: true }), { transcript: true });
  t.is(failure, undefined);
  const situation = [
    "n1 → n2 partition 3: repair-answer with k1",
    "n1 writes k1",
    "n2 reports ring-copy 3 ready",
    "n2 crashes",
    "n2 reports ring-copy 2 ready",
  ];
  const seen = transcript.flatMap((line) => situation.filter((step) => line.includes(step)));
  t.true(seen.join().includes(situation.join()), "the seed still plays this situation");
});
