/** What doctor and the page say about clocks and the cluster time. */
import test from "ava";
import { timeFindings } from "../../lib/client/doctor/time-findings.ts";
import type { ClusterNode } from "../../lib/client/doctor/cluster-status.ts";
import type { NodeReport } from "../../lib/core/interface/node-report.ts";

const NOW_MS = 1_800_000_000_000;
const HOUR_MS = 3_600_000;

function nodeOf(name: string, clock: Partial<NodeReport["clock"]>, more: Partial<ClusterNode> = {}, uptimeMs = HOUR_MS): ClusterNode {
  const status = { uptimeMs, clock: { nowMs: NOW_MS, aheadMs: 0, ...clock } } as NodeReport;
  return { name, address: `http://${name}`, state: "up", status, ...more };
}

const headlines = (...nodes: ClusterNode[]) =>
  timeFindings({ nowMs: NOW_MS, nodes }).map(({ what, isBad }) => `${isBad ? "!" : "-"} ${what}`);

test("clocks that agree with each other are not named one by one", (t) => {
  const clocks = (...offsetsMs: number[]) => headlines(...offsetsMs.map((aheadMs, at) => nodeOf(`n${at + 1}`, { aheadMs })));
  t.deepEqual(clocks(1_900, 0), []);
  t.deepEqual(clocks(3 * HOUR_MS, 3 * HOUR_MS + 20_000), ["- The cluster time is 3 h behind the clocks of all running nodes"]);
  t.deepEqual(clocks(0, -3 * HOUR_MS), ["- The clock of n2 is 3 h behind the cluster time"]);
  t.deepEqual(clocks(5_000, -5_000), [
    "- The clock of n1 is 5 s ahead of the cluster time",
    "- The clock of n2 is 5 s behind the cluster time",
  ]);
});

test("a second time is a failure, also at a spoke, unless the node's status shows that it has ended", (t) => {
  const facts = { timeAheadMs: -3 * HOUR_MS };
  const failure = ["! The cluster time of b is 3 h behind that of a"];
  t.deepEqual(headlines(nodeOf("a", {}), nodeOf("b", { nowMs: NOW_MS - 3 * HOUR_MS }, facts)), failure);
  t.deepEqual(headlines(nodeOf("a", {}), { name: "b", address: "http://b", state: "up", isSpoke: true, ...facts }), failure);
  t.deepEqual(headlines(nodeOf("a", {}), nodeOf("b", {}, facts)), []);
});

test("a guess is named with its lag, but not in a node's first minute while it keeps nothing", (t) => {
  t.deepEqual(headlines(nodeOf("a", { isGuessed: true }, {}, 59_000)), []);
  t.deepEqual(headlines(nodeOf("a", { isGuessed: true }, {}, 60_000)), ["- The cluster time of a is a guess"]);
  const nodes = [nodeOf("a", { isGuessed: true, removalLagMs: 14 * HOUR_MS }, {}, 1_000)];
  t.regex(timeFindings({ nowMs: NOW_MS, nodes })[0]!.text, /removal of expired values lags by 14 h/);
});
