import test from "ava";
import { Peer } from "../../../lib/cluster/membership/peer.ts";
import { NodeReports } from "../../../lib/cluster/replica/node-reports.ts";
import type { NodeReport } from "../../../lib/core/wire/extras.ts";
import type { Ping } from "../../../lib/core/wire/message.ts";

test("a late report does not replace a newer one, unless its node has restarted", (t) => {
  const reports = new NodeReports();
  const after = (instance: string, report?: NodeReport): string | undefined => {
    reports.receive({ instance, extras: { id: "node", report } } as Ping);
    return reports.of({ id: "node" });
  };
  t.is(after("a", { version: 2, text: "new" }), "new");
  t.is(after("a", { version: 1, text: "old" }), "new");
  t.is(after("a"), "new");
  t.is(after("b", { version: 1, text: "restarted" }), "restarted");
  t.is(after("c"), undefined);
});

test("each member gets one extra ping for each change, and none without a report", (t) => {
  const reports = new NodeReports();
  const member = Object.assign(new Peer("http://peer", true, 1_000, 0), { status: "alive", instance: "a" });
  const pings = (): number[] => [0, 1].map(() => reports.takeUninformed([member]).length);
  t.deepEqual(pings(), [0, 0]);
  reports.set("one");
  t.deepEqual(pings(), [1, 0]);
  reports.set("one");
  t.deepEqual(pings(), [0, 0]);
  member.instance = "b";
  t.deepEqual(pings(), [1, 0]);
});
