/** `update` and random calls on agreed keys. They have their own file, because they start etcd. */
import test from "ava";
import * as fc from "fast-check";
import { startEtcd } from "../../../support/etcd.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { connect } from "../../../support/patience.ts";
import { holds } from "../../../support/property.ts";
import { anyCalls, checkCalls, MERGE } from "../random-calls.ts";
import { checkResuming } from "../resuming.ts";
import { checkUpdates } from "../support.ts";

test("updates of agreed keys count, and calls keep their order", async (t) => {
  const etcd = await startEtcd();
  t.teardown(() => etcd.stop());
  const node = await startTestNode(t, {
    agree: { endpoints: [etcd.url] },
    merge: [...["lock:", "a", "count"].map((prefix) => ({ prefix, policy: "agreed" }) as const), ...MERGE],
  });
  await until("the prefix", async () => (await send(node.url, "GET", "/status")).text.split('"state":"active"').length > 3, [node]);
  await checkUpdates(t, [node], "lock:");
  await checkResuming(t, [node], "lock:doc/");
  const store = connect(node.url);
  // Agreed keys cannot change together with others.
  const property = fc.asyncProperty(anyCalls, async (calls) => {
    await checkCalls(
      store,
      calls.filter(({ keys }) => keys.length === 1),
      "together",
    );
  });
  await holds(t, property, { numRuns: 20 });
});
