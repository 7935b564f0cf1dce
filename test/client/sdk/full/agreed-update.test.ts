/** `update` on agreed keys. It has its own file, because it starts etcd. */
import test from "ava";
import { startEtcd } from "../../../support/etcd.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { checkUpdates } from "../support.ts";

test("updates of agreed keys count", async (t) => {
  const etcd = await startEtcd();
  t.teardown(() => etcd.stop());
  const node = await startTestNode(t, { agree: { endpoints: [etcd.url] }, merge: [{ prefix: "lock:", policy: "agreed" }] });
  await until("the prefix", async () => (await send(node.url, "GET", "/status")).text.includes('"state":"active"'), [node]);
  await checkUpdates(t, [node], "lock:");
});
