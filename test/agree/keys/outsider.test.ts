/** A node of a release that knows no agreed keys joins a cluster that has some. */
import test from "ava";

import { releasedProgram } from "../../released/releases.ts";
import { startEtcd } from "../../support/etcd.ts";
import { send } from "../../support/http.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { freePort } from "../../support/ports.ts";
import { NodeProcess } from "../../support/processes.ts";

test("its writes under an agreed prefix are not confirmed, and the status names them until they are deleted", async (t) => {
  const etcd = await startEtcd();
  t.teardown(() => etcd.stop());
  const member = await startTestNode(t, { agree: { endpoints: [etcd.url] }, merge: [{ prefix: "lock:", policy: "agreed" }] });
  await until("the prefix is active", async () => (await member.command("SET lock:a 1")) === "OK", [member]);
  const program = await releasedProgram(t, "6da7df4");
  const old = new NodeProcess(t, await freePort(), { name: "old", peers: [member.address], program });
  await old.start();
  const put = async (key: string) => (await send(old.url, "PUT", `/v1/kv/${key}?w=2`, { body: "1" })).status;
  await until("an ordinary key gets two copies", async () => (await put("plain")) === 200, [member]);
  t.is(await put("lock:old"), 503);

  const attention = async () => String(((await (await fetch(`${member.url}/status`)).json()) as { attention: string[] }).attention);
  await until("the hidden key is named", async () => (await attention()).includes('hidden, such as "lock:old"'), [member]);
  t.regex(await attention(), /Without --agree, old can grant a lock that is held/);
  t.is((await send(member.url, "DELETE", "/v1/kv/lock:old")).status, 200);
  await until("no key is hidden", async () => !(await attention()).includes("such as"), [member]);
  await until("the deletion reaches the writer", async () => (await send(old.url, "GET", "/v1/kv/lock:old")).status === 404, [member]);
  t.is(await member.command("GET lock:a"), '"1"');
});
