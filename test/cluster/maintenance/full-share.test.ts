/** When a repair ends a new node's wait for one of its sources. */
import test from "ava";
import { FullShare } from "../../../lib/cluster/maintenance/full-share.ts";
import type { RepairReceipt } from "../../../lib/core/interface/output.ts";
import { createTestReplica } from "../../support/driven-nodes.ts";

/** The hub has more values than the repair has brought. */
async function isHubAwaited(hubIsFilled: { readonly before: boolean; readonly after: boolean }): Promise<boolean> {
  const replica = await createTestReplica("new", { peers: ["hub"] });
  const hub = replica.membership.find("hub")!;
  const share = new FullShare(replica, { sources: [{ id: "", address: "hub" }], hasWaited: true });
  hub.summary = { ...replica.store.summary(), count: 60 };
  hub.fillState = { isFilled: hubIsFilled.before, sources: [] };
  share.onEvent({ kind: "repair-started", peer: "hub" });
  hub.fillState = { isFilled: hubIsFilled.after, sources: [] };
  share.onEvent({ kind: "repair-ended", receipt: { peer: "hub", result: "joined", refused: 0 } as RepairReceipt });
  return share.sourceMembers().includes(hub);
}

test("a repair from a peer that has become filled meanwhile does not end the wait", async (t) => {
  t.true(await isHubAwaited({ before: false, after: true }));
  t.false(await isHubAwaited({ before: true, after: true }));
});
