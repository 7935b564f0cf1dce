/** Listing, reading and resolving concurrent values. */
import test from "ava";
import { startCluster, startTestNode, until } from "../../support/nodes.ts";
import { connect, createClient } from "../../support/patience.ts";
import { compared } from "../../support/explained.ts";

test("conflicts can be listed, read and resolved, and later writes survive", async (t) => {
  const store = connect((await startTestNode(t, { name: "n1" })).url);
  const { token } = await store.put("doc/a", ["first"]);
  await store.put("doc/b", "alone");
  await store.put("doc/a", ["second"], { token, ttlMs: 30_000 });
  await store.put("doc/a", Uint8Array.of(0, 255), { token, ttlMs: 60_000 });

  const conflicts = [];
  for await (const conflict of store.conflicts({ prefix: "doc/" })) conflicts.push(conflict);
  t.like(conflicts, [{ key: "doc/a", siblings: 2, rule: "latest" }]);
  t.is(conflicts.length, 1);
  const siblings = await store.siblings("doc/a");
  t.like(siblings, [
    { value: Uint8Array.of(0, 255), contentType: "application/octet-stream", writtenAt: "n1" },
    { value: ["second"], contentType: "application/json" },
  ]);
  t.deepEqual([await store.siblings("doc/b"), await store.siblings("doc/none")], [[], []]);

  const receipt = await store.resolve("doc/a", async (values) => {
    await store.put("doc/a", "meanwhile", { token });
    return values.length;
  });
  t.truthy(receipt);
  t.deepEqual(new Set((await store.siblings("doc/a")).map(({ value }) => value)), new Set([2, "meanwhile"]));
  const [settled] = (await store.siblings("doc/a")).filter(({ value }) => value === 2);
  t.true((settled?.expiresInMs ?? 0) > 30_000, "it inherits the longest time to live");
  await store.resolve("doc/a", () => "all");
  t.is(await store.get("doc/a"), "all");
  t.is(await store.resolve("doc/a", () => t.fail()), undefined);
});

test("a key that cannot appear in a URL can be resolved too", async (t) => {
  const { url } = await startTestNode(t);
  const store = connect(url);
  for (const key of ["a\n", ".."]) {
    await store.put(key, 0);
    const { token } = (await store.read(key))!;
    t.deepEqual(await store.siblings(key), []);
    await store.put(key, { value: 1 }, { token });
    await store.put(key, Uint8Array.of(1), { token, contentType: "image/png" });
    const siblings = await store.siblings(key);
    t.like(siblings, [{ value: Uint8Array.of(1), contentType: "image/png" }, { value: { value: 1 } }]);
    await store.resolve(key, (_, [latest]) => latest!.value);
    t.like(await store.read(key), { value: Uint8Array.of(1), contentType: "image/png", siblings: 1 });
    t.is(await store.resolve(key, () => t.fail()), undefined);
  }
});

test("under the siblings policy, a read returns the latest value and the sibling count", async (t) => {
  const { url } = await startTestNode(t, { merge: [{ prefix: "", policy: "siblings" }] });
  const store = connect(url);
  const { token } = await store.put("a", 0);
  await store.put("a", "first", { token });
  await store.put("a", Uint8Array.of(1), { token, ttlMs: 60_000, contentType: "image/png" });
  const found = await store.read("a");
  t.like(found, { value: Uint8Array.of(1), contentType: "image/png", siblings: 2 });
  t.true(...compared(found?.expiresInMs ?? 0, ">", 0));
  const client = createClient({ node: url });
  t.like(await client.read("a"), { text: '"AQ=="', contentType: "image/png", encoding: "base64" }, "on the command line too");
  client.close();
  await store.resolve("a", ([latest]) => latest!);
  t.like(await store.read("a"), { value: Uint8Array.of(1), contentType: "image/png", siblings: 1 }, "the chosen value keeps its type");
  await store.put("a", "both seen");
  t.deepEqual([await store.get("a"), await store.siblings("a")], ["both seen", []]);
});

test("status describes the responding node", async (t) => {
  const node = await startTestNode(t, { name: "n1", merge: [{ prefix: "a", policy: "max" }] });
  const status = await connect(node.url).status();
  t.like(status, { node: node.url, name: "n1", keys: 0, ready: true, peers: [], attention: [], merge: [{ prefix: "a", policy: "max" }] });
});

test("status reports the peer states that a watch uses for failover", async (t) => {
  const nodes = await startCluster(t, 2);
  const [first, second] = nodes;
  const store = connect(first!.url);
  const peerStatus = async (): Promise<string | undefined> => (await store.status()).peers[0]?.status;
  await until("the peer is alive", async () => (await peerStatus()) === "alive", nodes);
  t.like((await store.status()).peers, [{ name: second!.name, inSync: true }]);
  await second!.stop();
  await until("the peer is dead", async () => (await peerStatus()) === "dead", [first!]);
});
