/** The cases of unstorage's own driver tests, which are not published as a package, run with unstorage on a real node. */
import test, { type ExecutionContext } from "ava";
import { createStorage, restoreSnapshot, type Driver } from "unstorage";
import defaultExport, { concordDriver } from "../../../lib/client/adapters/unstorage.ts";
import { haveSameData, startCluster, startTestNode, until } from "../../support/nodes.ts";
import { openProxy } from "../../support/proxy.ts";
import { connect } from "../../support/patience.ts";
import { startWithRevocableToken } from "../sdk/support.ts";
import { compared, including } from "../../support/explained.ts";

async function start(t: ExecutionContext) {
  const node = await startTestNode(t);
  const driver: Driver = concordDriver({ nodes: [node.url] });
  const storage = createStorage({ driver });
  t.teardown(() => storage.dispose());
  return { node, storage };
}

test("the storage is empty initially and after clear", async (t) => {
  const { node, storage } = await start(t);
  await node.kv.write([{ key: "of others", value: Buffer.from("1") }]);
  t.false(await storage.hasItem("s1:a"));
  t.is(await storage.getItem("s2:a"), null);
  t.deepEqual(await storage.getKeys(), []);
  await restoreSnapshot(storage, { initial: "works" });
  t.is(await storage.getItem("initial"), "works");
  await storage.clear();
  await storage.clear();
  t.deepEqual(await storage.getKeys(), []);
  t.is(node.kv.status().keys, 1);
});

test("items work with and without a query in the key", async (t) => {
  const { storage } = await start(t);
  await storage.setItem("s1:a", "test_data");
  await storage.setItem("s3:a?q=1", "other");
  t.true(await storage.hasItem("s1:a"));
  t.is(await storage.getItem("s1:a"), "test_data");
  t.is(await storage.getItem("s3:a?q=2"), "other");
  await storage.removeItem("s1:a", false);
  t.false(await storage.hasItem("s1:a"));
  t.is(await storage.getItem("s1:a"), null);
  await storage.setItem("zero", 0);
  await storage.setItem("no", false);
  t.is(await storage.getItem("zero"), 0);
  t.is(await storage.getItem("no"), false);
});

test("getKeys respects a base and a maximum depth", async (t) => {
  const { storage } = await start(t);
  const keys = ["depth0_0", "depth0:depth1:depth2_0", "depth0:depth1:depth2_1", "depth0:depth1_0", "s1:a", "s2:a"];
  for (const key of keys) await storage.setItem(key, "x");
  t.deepEqual((await storage.getKeys()).sort(), [...keys].sort());
  t.deepEqual(await storage.getKeys("s1"), ["s1:a"]);
  t.deepEqual(await storage.getKeys(undefined, { maxDepth: 0 }), ["depth0_0"]);
  t.deepEqual((await storage.getKeys(undefined, { maxDepth: 1 })).sort(), ["depth0:depth1_0", "depth0_0", "s1:a", "s2:a"]);
});

test("values that unstorage serializes round-trip", async (t) => {
  const { storage } = await start(t);
  const cases: [value: object | boolean, back: unknown][] = [
    [{ json: "works" }, { json: "works" }],
    [true, true],
    [{ toJSON: () => "SERIALIZED" }, "SERIALIZED"],
    [{ toJSON: () => ({ inner: "works" }) }, { inner: "works" }],
  ];
  for (const [value, back] of cases) {
    await storage.setItem("/data/test.json", value);
    t.deepEqual(await storage.getItem("/data/test.json"), back);
  }
  class Unknown {}
  await t.throwsAsync(storage.setItem("/data/bad.json", new Unknown()), { message: /Cannot stringify value/ });
});

test("raw bytes, and several items at once", async (t) => {
  const { storage } = await start(t);
  await storage.setItemRaw("/data/raw.bin", Uint8Array.of(1, 2, 3));
  t.deepEqual(await storage.getItemRaw<Uint8Array>("/data/raw.bin"), Uint8Array.of(1, 2, 3));
  await storage.setItems([
    { key: "t:1", value: "one" },
    { key: "t:2", value: "two" },
  ]);
  t.deepEqual(await storage.getItems([{ key: "t:1" }, "t:2", "t:3"]), [
    { key: "t:1", value: "one" },
    { key: "t:2", value: "two" },
    { key: "t:3", value: null },
  ]);
});

test("JSON written by other clients, expiry, and watching", async (t) => {
  const { node, storage } = await start(t);
  const seen: string[] = [];
  const unwatch = await storage.watch((event, key) => seen.push(`${event} ${key}`));
  await connect(node.url).put("unstorage/from:outside", { x: [1] });
  t.deepEqual(await storage.getItem("from:outside"), { x: [1] });
  await storage.setItem("short", "x", { ttl: 60 });
  const { ttl = 0 } = await storage.getMeta("short");
  t.true(...compared(Number(ttl), ">", 0));
  t.true(...compared(Number(ttl), "<=", 60));
  await storage.removeItem("short");
  await until("all events have arrived", () => seen.some((line) => line === "remove short"));
  t.true(...including(seen, "update from:outside"));
  await unwatch();
});

test("hundreds of items at once, including over-long keys", async (t) => {
  const { storage } = await start(t);
  const keys = Array.from({ length: 300 }, (_, i) => (i % 50 === 0 ? `${i}${"x".repeat(2_000)}` : `k${i}`));
  await Promise.all(keys.map((key) => storage.setItem(key, key.length)));
  t.deepEqual(
    await storage.getItems(keys),
    keys.map((key) => ({ key, value: key.length })),
  );
});

test("calls that are not awaited keep their order, also on a key that must be hashed", async (t) => {
  const { storage } = await start(t);
  for (const key of ["k", "k".repeat(2_000)]) {
    const calls = [storage.setItem(key, "a"), storage.getItem(key), storage.removeItem(key), storage.hasItem(key)];
    t.deepEqual(await Promise.all(calls), [undefined, "a", undefined, false]);
  }
});

test("after a reset, a watch reports the keys that have changed, and no others", async (t) => {
  const nodes = await startCluster(t, 2);
  const [first, second] = nodes.map(({ url }) => connect(url));
  await first!.putMany(["same", "changed", "removed"].map((key) => ({ key: `unstorage/${key}`, value: 1 })));
  await until("both have the keys", () => haveSameData(nodes), nodes);
  const proxy = await openProxy(t, nodes[0]!.port);
  const seen: string[] = [];
  t.teardown(await concordDriver({ nodes: [proxy.url] }).watch((event, key) => seen.push(`${event} ${key}`)));
  proxy.begin({ kind: "refuse" });
  await Promise.all([second!.put("unstorage/changed", 2), second!.put("unstorage/new", 1), second!.delete("unstorage/removed")]);
  proxy.targetPort = nodes[1]!.port;
  proxy.end();
  await until("the removal, which comes last", () => seen.includes("remove removed"));
  t.deepEqual(seen, ["update changed", "update new", "remove removed"]);
});

test("the default export takes a mount of Nitro's configuration", async (t) => {
  const { url } = await startTestNode(t);
  const storage = createStorage();
  storage.mount("data", defaultExport({ driver: "concord/unstorage", nodes: [url], prefix: "nitro/" }));
  await storage.setItem("data:a", "b");
  t.is(await connect({ nodes: [url], text: "string" }).get("nitro/a"), "b");
});

test("a watch reports what has changed while its access token was refused", async (t) => {
  const { options, admin, denied, revoke, restore } = await startWithRevocableToken(t);
  const seen: string[] = [];
  t.teardown(await concordDriver(options).watch((event, key) => seen.push(`${event} ${key}`)));
  await admin.put("unstorage/before", 1);
  await until("the first change", () => seen.length === 1);
  await revoke();
  await until("the watch is refused", () => denied.length > 0);
  await admin.put("unstorage/meanwhile", 1);
  await restore();
  await until("the missed change", () => seen.length === 2);
  t.deepEqual(seen, ["update before", "update meanwhile"]);
});
