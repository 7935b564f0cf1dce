import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import test, { type ExecutionContext } from "ava";

import { restoreInto } from "../../../../cmd/commands/restore-into.ts";
import { status } from "../../../../cmd/commands/status.ts";
import { inDatabase } from "../../../../lib/core/data/reserved-keys.ts";
import type { RunningNode, ServeOptions } from "../../../../lib/server/serve.ts";
import { restoreBackup } from "../../../../lib/storage/backup/restore.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { startEtcd, type TestEtcd } from "../../../support/etcd.ts";
import { startCluster, startTestNode, startTimedNode, until } from "../../../support/nodes.ts";
import { connect, createClient } from "../../../support/patience.ts";
import { freePort, freePorts } from "../../../support/ports.ts";
import { openProxy } from "../../../support/proxy.ts";
import { RING, settled, startRing } from "../../../support/rings.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { startLossyProxy } from "../support.ts";
import { everyOf } from "../../../support/explained.ts";

let etcd: TestEtcd;
test.before(async () => void (etcd = await startEtcd()));
test.after.always(() => etcd.stop());

const merge = [{ prefix: "lock:", policy: "agreed" }] as const;
const freshEtcd = (): Partial<ServeOptions> => ({ agree: { endpoints: [etcd.url], namespace: `${randomUUID()}/` } });

async function call(node: RunningNode, method: string, path: string, body?: string): Promise<{ status: number; text: string }> {
  const response = await fetch(node.url + path, { method, body: body ?? null, headers: { "content-type": "application/json" } });
  return { status: response.status, text: await response.text() };
}

const textAt = async (node: RunningNode, key: string): Promise<string> => (await call(node, "GET", `/v1/kv/${key}`)).text;

function untilActive(t: ExecutionContext, nodes: readonly RunningNode[]): Promise<void> {
  const isActive = async (node: RunningNode) => (await call(node, "GET", "/status")).text.includes('{"prefix":"lock:","state":"active"}');
  return until("the prefix is active", async () => (await Promise.all(nodes.map(isActive))).every(Boolean), nodes);
}

test.serial("races between nodes have one winner through every interface, and no node stores the keys itself", async (t) => {
  const nodes = await startCluster(t, 3, { ...freshEtcd(), merge });
  await untilActive(t, nodes);
  const race = async (attempt: (node: RunningNode) => Promise<string | number>) =>
    (await Promise.all(nodes.map(attempt))).map(String).sort();
  t.deepEqual(await race((node) => node.command("SET lock:a me NX PX 600000")), ["(nil)", "(nil)", "OK"]);
  t.deepEqual(await race((node) => node.command("INCR lock:n")), ["(integer) 1", "(integer) 2", "(integer) 3"]);
  t.deepEqual(await race(async (node) => (await call(node, "POST", "/key", '{"lock:k":"v"}')).status), ["200", "409", "409"]);
  await call(nodes[0]!, "POST", "/replicate", '[{"key":"lock:n","value":99},{"key":"plain","value":1}]');
  await until("the other pair is stored", () => nodes[0]!.kv.get("plain"));
  t.is(await textAt(nodes[1]!, "lock:n"), "3");
  for (const key of ["lock:n", inDatabase(2, "lock:n")]) t.throws(() => nodes[0]!.kv.get(key), { code: "elsewhere" });
  for (const node of nodes) t.deepEqual(node.kv.list({ prefix: "lock:", limit: 9 }).entries, []);
});

test.serial("a node without the rule learns the prefix, remembers it, and does not start without --agree again", async (t) => {
  const [shared, folder] = [freshEtcd(), await temporaryFolder(t)];
  const first = await startTestNode(t, { ...shared, merge });
  await untilActive(t, [first]);
  await call(first, "PUT", "/v1/kv/lock:a", "1");
  const second = await startTestNode(t, { ...shared, folder, join: [first.address] });
  await untilActive(t, [first, second]);
  t.is(await textAt(second, "lock:a"), "1");
  await second.stop();
  await t.throwsAsync(startTestNode(t, { folder }), { code: "invalid", message: /keeps the keys under "lock:" in etcd: .*--agree/ });
  const third = await startTimedNode(t, { join: [first.address] });
  let failure: Error | undefined;
  void third.failed.then((error) => (failure = error));
  await until("a newcomer without --agree stops", () => failure, [first, third]);
  t.regex(failure!.message, /"lock:" in etcd, and this node would not/);
});

test.serial("a new node serves no key until it has learnt the prefixes, also after a restart and beside another new node", async (t) => {
  const [shared, folder, proxy] = [freshEtcd(), await temporaryFolder(t), await startLossyProxy(t, etcd.url)];
  const port = await freePort();
  const old = { ...shared, merge, port, folder: await temporaryFolder(t) };
  const holder = await startTestNode(t, old);
  await untilActive(t, [holder]);
  t.is(await holder.command("SET lock:job A NX PX 900000"), "OK");
  await holder.stop();

  proxy.cut();
  const cutOff = { agree: { ...shared.agree, endpoints: [proxy.url] }, peers: [holder.address] };
  const restarted = { ...cutOff, folder, merge: [{ prefix: "name:", policy: "agreed" }] } as const;
  const other = await startTestNode(t, cutOff);
  const start = async () => {
    const node = await startTestNode(t, { ...restarted, join: [other.address] });
    await node.ready;
    for (const line of ["SET lock:job B NX PX 900000", "GET lock:job", "KEYS *"])
      for (const one of [node, other]) t.regex(await one.command(line), /UNAVAILABLE .*until it has learnt which of them are agreed/);
    return node;
  };
  await (await start()).stop();
  const node = await start();
  t.is((await call(node, "PUT", "/v1/locks/lock:job?holder=B&ttl=9")).status, 503);

  const back = await startTestNode(t, old);
  await until("a peer has sent the list", async () => (await node.command("SET plain 1")) === "OK", [node, other, back]);
  t.regex(await node.command("SET lock:job B NX"), /UNAVAILABLE/);
  proxy.heal();
  await untilActive(t, [node]);
  t.is(await node.command("SET lock:job B NX"), "(nil)");
});

test.serial("a watch says when its node has lost etcd, and the client moves on; the status counts agreed keys", async (t) => {
  const [shared, proxy] = [freshEtcd(), await startLossyProxy(t, etcd.url)];
  const healthy = await startTestNode(t, { ...shared, merge });
  const cutOff = await startTestNode(t, { agree: { ...shared.agree, endpoints: [proxy.url] }, peers: [healthy.address] });
  await untilActive(t, [healthy, cutOff]);
  const read = async (prefix: string) => {
    const [stream, ending] = [{ text: "" }, new AbortController()];
    t.teardown(() => ending.abort());
    const { body } = await fetch(`${cutOff.url}/v1/watch?prefix=${prefix}`, { signal: ending.signal });
    body!
      .pipeTo(new WritableStream({ write: (chunk: Uint8Array) => void (stream.text += Buffer.from(chunk).toString()) }))
      .catch(() => undefined);
    return stream;
  };
  const [agreed, ordinary] = [await read("lock:"), await read("plain")];
  const client = connect({ nodes: [cutOff.url, healthy.url] });
  const watch = client.watch({ prefix: "lock:" });
  await watch.opened;
  const seen: string[] = [];
  void (async () => {
    for await (const change of watch) seen.push(change.kind);
  })();
  t.teardown(() => watch.close());

  proxy.cut();
  await until("the client has moved", () => seen.includes("reset"));
  t.is(watch.node, healthy.url);
  await healthy.command("SET lock:a 1");
  await until("the change", () => seen.includes("put"));
  const late = await read("");
  await until("a new reader is told too", () => late.text.includes("event: unavailable"));
  proxy.heal();
  await until("the delayed change", () => agreed.text.includes("event: put"));
  t.regex(agreed.text, /event: unavailable\ndata: \{"why":"agreed keys are unavailable[^]*event: available[^]*event: put/);
  t.notRegex(ordinary.text, /event:/);

  await healthy.command("SET plain 1");
  const isCounted = async () =>
    /^keys +2 in all databases, of which 1 agreed$/m.test((await runCommand(status, [`--node=${healthy.url}`])).stdout);
  await until("the count", isCounted);
});

test.serial("existing keys keep a prefix pending until they are exported and deleted, and can then be imported", async (t) => {
  const folder = await temporaryFolder(t);
  const before = await startTestNode(t, { folder });
  await call(before, "PUT", "/v1/kv/lock:old", "7");
  await before.stop();
  const node = await startTestNode(t, { ...freshEtcd(), folder, merge });
  for (const refused of [await call(node, "GET", "/v1/kv/lock:old"), await call(node, "PUT", "/v1/kv/lock:new", "1")]) {
    t.is(refused.status, 503);
    t.regex(refused.text, /is pending, because ordinary keys .*concord export/);
  }
  const exported = (await call(node, "GET", "/v1/export?prefix=lock:")).text;
  t.like(JSON.parse((await call(node, "DELETE", "/v1/kv?prefix=lock:")).text), { deleted: 1 });
  await untilActive(t, [node]);
  t.like(JSON.parse((await call(node, "POST", "/v1/import", exported)).text), { new: 1 });
  t.is(await textAt(node, "lock:old"), "7");
});

test.serial(
  "on a ring, one node exports and deletes the old keys of all partitions, and agreed keys then work beside the others",
  async (t) => {
    const shared = { ...freshEtcd(), copies: 1 };
    const nodes = await startRing(t, 2, () => shared);
    const old = Array.from({ length: 20 }, (_, i) => `lock:${i}-key`);
    await nodes[0]!.keys.write([...old, "a", "b", "z"].map((key) => ({ key, value: Buffer.from("7") })));
    t.true(...everyOf(nodes, ({ kv }) => kv.count({ prefix: "lock:" }).count > 0));
    nodes.push(await startTestNode(t, { ...RING, ...shared, merge, join: [nodes[0]!.address] }));
    await settled(nodes);
    const node = nodes[2]!;
    const exported = (await call(node, "GET", "/v1/export?prefix=lock:")).text;
    t.like(JSON.parse((await call(node, "DELETE", "/v1/kv?prefix=lock:")).text), { deleted: 20 });
    await untilActive(t, nodes);
    t.like(JSON.parse((await call(node, "POST", "/v1/import", exported)).text), { new: 20 });
    const replies = await Promise.all(nodes.map((one) => one.command("INCR lock:3-key")));
    t.deepEqual(replies.sort(), ["(integer) 10", "(integer) 8", "(integer) 9"]);
    for (const one of nodes) t.is((await one.keys.list({ limit: 99 })).entries.length, 23);
  },
);

test.serial("one backup of a ring holds its partitions and its agreed keys, and both are restored from shares", async (t) => {
  const [home, stopping] = [await temporaryFolder(t), new AbortController().signal];
  const start = async (folderOf: (at: number) => string | undefined) => {
    const shared = { ...freshEtcd(), merge, copies: 1 };
    const nodes = await startRing(t, 2, (at) => ({ ...shared, folder: folderOf(at) }));
    await untilActive(t, nodes);
    return nodes;
  };
  const keys = Array.from({ length: 20 }, (_, i) => [`plain:${i}`, `lock:${i}`]).flat();
  const source = await start(() => undefined);
  for (const key of keys) await source[0]!.command(`SET ${key} ${key}`);
  const file = join(home, "backup");
  writeFileSync(file, Buffer.from(await (await fetch(`${source[1]!.url}/backup`, { method: "POST" })).arrayBuffer()));

  for (const at of [0, 1]) await restoreBackup({ file, folder: join(home, String(at)), stopping, share: { number: at + 1, of: 2 } });
  const restored = await start((at) => join(home, String(at)));
  for (const node of restored) t.deepEqual(await Promise.all(keys.map((key) => textAt(node, key))), keys);
  t.is(restored[0]!.kv.count({ prefix: "" }).count + restored[1]!.kv.count({ prefix: "" }).count, 20);
});

test.serial("a prefix stays pending while a member runs without --agree", async (t) => {
  const plain = await startTestNode(t, { name: "plain" });
  const node = await startTestNode(t, { ...freshEtcd(), merge, peers: [plain.address] });
  const isExplained = async () => /confirmed by plain/.test((await call(node, "PUT", "/v1/kv/lock:a", "1")).text);
  await until("the refusal names the member", isExplained, [plain, node]);
  t.is((await call(node, "PUT", "/v1/kv/other", "1")).status, 200);
  await until("a rolling restart may go on", async () => (await call(node, "GET", "/readyz")).status === 200, [plain, node]);
});

test.serial("a new node is not ready while its prefix waits for a peer to reach etcd, and serves agreed keys once it is", async (t) => {
  const namespace = `${randomUUID()}/`;
  const proxy = await openProxy(t, Number(new URL(etcd.url).port), { fault: { kind: "refuse" } });
  const late = await startTestNode(t, { agree: { endpoints: [proxy.url], namespace } });
  const node = await startTestNode(t, { agree: { endpoints: [etcd.url], namespace }, merge, peers: [late.address] });
  const isExplained = async () => /confirmed by \S+ yet/.test((await call(node, "PUT", "/v1/kv/lock:a", "1")).text);
  await until("the refusal names the peer", isExplained, [late, node]);
  await until("/readyz names the reason", async () => /cannot serve agreed keys/.test((await call(node, "GET", "/readyz")).text));
  proxy.end();
  await until("the node is ready", async () => (await call(node, "GET", "/readyz")).status === 200, [late, node]);
  t.regex((await call(node, "GET", "/status")).text, /"prefix":"lock:","state":"active"/);
});

test.serial("without etcd a lone node serves agreed keys and refuses members, and a node with peers does not start", async (t) => {
  const lone = await startTestNode(t, { merge });
  t.is(await lone.command("SET lock:a me NX"), "OK");
  const joiner = await startTestNode(t, { join: [lone.address] });
  await until("the joiner is refused", () => joiner.kv.status().peers[0]?.status === "dead", [lone, joiner]);
  t.deepEqual([lone.kv.status().peers, joiner.kv.get("lock:a")], [[], undefined]);
  const peers = [`http://localhost:${(await freePorts(1))[0]}`];
  await t.throwsAsync(startTestNode(t, { merge, peers }), { code: "invalid", message: /needs etcd: start every node with --agree/ });
  const nested = [...merge, { prefix: "lock:set:", policy: "union" }] as const;
  await t.throwsAsync(startTestNode(t, { merge: nested }), { message: /remove the rule lock:set:=union/ });
});

test.serial(
  "a backup brings agreed keys back into a new etcd, a lone node or a running cluster, but never over a newer history",
  async (t) => {
    const [shared, home, stopping] = [freshEtcd(), await temporaryFolder(t), new AbortController().signal];
    const source = await startTestNode(t, { ...shared, merge });
    await untilActive(t, [source]);
    for (const line of ["SET lock:a 1 EX 6000", "SET lock:b 2", "SET plain 3"]) await source.command(line);
    await source.keys.write([{ key: inDatabase(2, "lock:c"), value: Buffer.from("4") }]);
    const file = join(home, "backup");
    writeFileSync(file, Buffer.from(await (await fetch(`${source.url}/backup`, { method: "POST" })).arrayBuffer()));
    await source.command("DEL lock:b");
    const restored = async (options: Partial<ServeOptions>) => {
      const folder = join(home, randomUUID());
      await restoreBackup({ file, folder, stopping });
      return startTestNode(t, { ...options, folder });
    };

    for (const options of [freshEtcd(), {}]) {
      const node = await restored(options);
      if ("agree" in options) await untilActive(t, [node]);
      const { values } = await node.keys.read(["lock:a", "lock:b", "plain", inDatabase(2, "lock:c")]);
      t.deepEqual(
        values.map((one) => one && [Buffer.from(one.value).toString(), one.expiresInMs !== undefined]),
        ["1", "2", "3", "4"].map((text) => [text, text === "1"]),
      );
    }

    const late = await restored(shared);
    await until("the keys are skipped", () => late.lines.some((line) => line.includes("3 agreed keys of the restored backup were not")));
    t.is(await late.command("GET lock:b"), "(nil)");

    const client = createClient({ node: source.url });
    t.teardown(() => client.close());
    t.like(await restoreInto(client, { file, prefix: "lock:", overwrites: false, stopping, onWait() {} }), { new: 1 });
    t.is(await source.command("GET lock:b"), '"2"');
  },
);
