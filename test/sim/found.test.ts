/** Rare schedules that long campaigns have found. The few hundred seeds of `npm test` would not come upon them. */
import test from "ava";
import { generatePlan } from "../../lib/sim/generate/generate.ts";
import { simulate } from "../../lib/sim/simulate.ts";

const FOUND: Record<string, readonly number[]> = {
  "an answer that took seconds does not move a time that is right": [4132],
  "a damaged record keeps no other expired value from being removed": [7921, 13_333],
  "a row of the index that is damaged during the start does not end the node": [7733],
  "a touch brings nothing back beside an older sibling": [11_130],
  "a touch brings nothing back that was deleted beside a sibling, before a restart": [12_989],
  "a configured address is still pinged when its node was replaced": [16_110],
  "a node that is back without its folder before it was missed is taken in": [2993],
  "a node whose peers have gone draws no cluster id alone": [1664, 2273, 19_875],
  "a node and a copy of its folder do not get each other's messages": [9551],
  "two groups that never met keep all promises once they have one name": [14_348, 17_301],
  "a wrong guess of the time is not held against nodes that could not know better": [4453, 5628, 20_465],
  "a read of two nodes may be refused when the other was forgotten a moment ago": [2902],
  "a first node that restarts before it has heard the cluster's id is still a member": [927],
  "an expired value that the last repair delivered is removed by the next sweep": [44_907, 45_967, 46_661],
  "a push that waited for a reverse poll may name a write that the disk has lost since": [49_621],
};

for (const [title, seeds] of Object.entries(FOUND)) {
  test.serial(title, async (t) => {
    for (const seed of seeds) t.is((await simulate(generatePlan(seed))).failure, undefined, `seed ${seed}`);
  });
}
