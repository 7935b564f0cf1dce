/** Liveness gossip, and the choice of neighbours in a large cluster. */
import test from "ava";
import * as fc from "fast-check";
import { LivenessGossip } from "../../../lib/cluster/membership/liveness-gossip.ts";
import { neighboursOf, PING_ALL_MAX } from "../../../lib/cluster/membership/neighbours.ts";
import { holds } from "../../support/property.ts";
import { everyOf } from "../../support/explained.ts";

const IDS = ["a", "b", "c"];
const SILENT_MS = 60_000;

test("ages grow as they are forwarded, so a member never appears more recently seen than it was", async (t) => {
  await holds(
    t,
    fc.property(fc.array(fc.tuple(fc.nat(2), fc.nat(9_999)), { maxLength: 30 }), (steps) => {
      const tellers = [new LivenessGossip(), new LivenessGossip(), new LivenessGossip()];
      let nowMs = 1_000_000;
      tellers[0]!.markSeen("c", nowMs);
      const heardMs = nowMs;
      for (const [to, afterMs] of steps) {
        nowMs += afterMs;
        tellers[to]!.merge(IDS, tellers[(to + 1) % 3]!.report(IDS, "", nowMs), nowMs);
      }
      return tellers.every((one) => one.lastSeenMs("c") <= heardMs);
    }),
  );
});

test("a member that misses one node's pings stays up while other nodes see it", (t) => {
  const [here, there] = [new LivenessGossip(), new LivenessGossip()];
  t.is(here.isUp("c", SILENT_MS, 0), undefined);
  there.markSeen("c", 100_000);
  there.suspect("c", false, 110_000);
  here.merge(IDS, there.report(IDS, "b", 110_000), 110_000);
  t.true(here.isUp("c", SILENT_MS, 115_000), "the suspicion can still be refuted");
  t.false(here.isUp("c", SILENT_MS, 118_000));
  there.markSeen("c", 119_000);
  here.merge(IDS, there.report(IDS, "b", 119_000), 119_000);
  t.true(here.isUp("c", SILENT_MS, 119_000));
  t.false(here.isUp("c", SILENT_MS, 180_001), "no node has seen it for too long");
});

test("a member whose process is gone is down immediately on all nodes", (t) => {
  const [here, there] = [new LivenessGossip(), new LivenessGossip()];
  there.markSeen("c", 100_000);
  here.merge(IDS, there.report(IDS, "b", 100_000), 100_000);
  there.suspect("c", true, 101_000);
  here.merge(IDS, there.report(IDS, "b", 102_500), 102_500);
  t.false(here.isUp("c", SILENT_MS, 102_500));
});

test("in a small cluster all members are neighbours; in a large one a few are, and any member is a few hops away", (t) => {
  const idsOf = (count: number) => Array.from({ length: count }, (_, at) => String(at).padStart(4, "0"));
  t.is(neighboursOf("0000", idsOf(PING_ALL_MAX)), undefined);
  for (const count of [17, 100, 200]) {
    const ids = idsOf(count);
    const near = new Map(ids.map((id) => [id, neighboursOf(id, ids)!]));
    t.true(...everyOf([...near.values()], ({ pinged }) => pinged.size === Math.ceil(Math.log2(count)) && !pinged.has("")));
    for (const [id, { pinged, all }] of near)
      for (const other of pinged) t.true(all.has(other) && near.get(other)!.all.has(id), `${id} and ${other}`);
    let reached = new Set(["0000"]);
    let steps = 0;
    for (; reached.size < count; steps++) reached = new Set([...reached].flatMap((id) => [id, ...near.get(id)!.all]));
    t.true(steps <= 5, `${steps} steps among ${count}`);
  }
});
