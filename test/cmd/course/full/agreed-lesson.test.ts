/** The wrong solutions that need etcd. The others are in ../lesson-checks.test.ts. */
import test from "ava";
import { startEtcd } from "../../../support/etcd.ts";
import { startCluster, until } from "../../../support/nodes.ts";
import { assertMissing } from "../missing.ts";

test("lesson 12 rejects a lock that was not renewed or only written, and a name that was taken while all nodes ran", async (t) => {
  const etcd = await startEtcd();
  t.teardown(() => etcd.stop());
  const merge = ["lock:", "name:"].map((prefix) => ({ prefix, policy: "agreed" as const }));
  const nodes = await startCluster(t, 2, { agree: { endpoints: [etcd.url] }, merge, timeoutMs: 60_000 });
  const put = async (path: string, body = "") => (await fetch(`${nodes[0]!.url}/v1/${path}`, { method: "PUT", body })).ok;
  await until("agreed keys are served", async () => (await nodes[0]!.command("GET lock:a")) === "(nil)", nodes);
  t.true((await put("kv/name:sun", "ada")) && (await put("locks/lock:report?holder=ada&ttl=600")));
  const argv = ["12", `--node=${nodes[0]!.url}`];
  await assertMissing(t, argv, ["ada has not renewed lock:report", "no node was down when name:sun was written"]);
  t.true(await put("kv/lock:report", "ada"));
  await assertMissing(t, argv, ["holds a value that is no lock", "no node was down"]);
});
