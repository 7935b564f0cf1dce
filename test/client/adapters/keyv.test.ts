/** The cases of Keyv's own store test suite, run with Keyv on a real node. The suite itself needs a different test runner. */
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { Keyv } from "keyv";
import { Keyv as Keyv5, type KeyvStoreAdapter } from "keyv5";
import { KeyvConcord } from "../../../lib/client/adapters/keyv.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { compared } from "../../support/explained.ts";

async function start(t: ExecutionContext, Version = Keyv) {
  const node = await startTestNode(t);
  const make = (namespace?: string, ttl?: number): Keyv => {
    const store: KeyvStoreAdapter = new KeyvConcord(node.url);
    const keyv = new Version({ store, ...(namespace === undefined ? {} : { namespace }), ...(ttl === undefined ? {} : { ttl }) });
    keyv.on("error", (error) => t.fail(String(error)));
    return keyv;
  };
  return { node, make };
}

/** `unnamed` starts the stored keys of a Keyv without a namespace. `ofThree` is its result for a deletion of three keys. */
const VERSIONS = [
  { name: "Keyv 6", Version: Keyv, unnamed: "keyv/::", separator: "::", ofThree: (found: boolean): unknown => [found, false, found] },
  { name: "Keyv 5", Version: Keyv5 as unknown as typeof Keyv, unnamed: "keyv/keyv:", separator: ":", ofThree: (found: boolean) => found },
];

for (const { name, Version, unnamed, separator, ofThree } of VERSIONS) {
  test(`${name}: set, get, has, delete`, async (t) => {
    const { make } = await start(t, Version);
    const keyv = make();
    t.is(await keyv.get("foo"), undefined);
    t.true(await keyv.set("foo", "bar"));
    t.is(await keyv.get("foo"), "bar");
    t.true(await keyv.has("foo"));
    t.false(await keyv.has("fizz"));
    t.true(await keyv.delete("foo"));
    t.false(await keyv.delete("foo"));
    t.is(await keyv.get("foo"), undefined);
  });

  test(`${name}: values of every kind`, async (t) => {
    const { make } = await start(t, Version);
    const keyv = make();
    const values = [false, null, 0, { fizz: "buzz" }, Buffer.from("bar"), { buff: Buffer.from("buzz") }, '"', "'", "''", "bar", [1, "2"]];
    for (const value of values) {
      await keyv.set("foo", value);
      t.deepEqual(await keyv.get("foo"), value);
    }
    await keyv.set("foo", undefined);
    t.is(await keyv.get("foo"), undefined);
    await keyv.set("'", "'");
    t.is(await keyv.get("'"), "'");
  });

  test(`${name}: multi-key methods`, async (t) => {
    const { make } = await start(t, Version);
    const keyv = make();
    t.deepEqual(await keyv.get(["a", "b"]), [undefined, undefined]);
    await keyv.setMany([
      { key: "a", value: 1 },
      { key: "c", value: 3, ttl: 60_000 },
    ]);
    t.deepEqual(await keyv.get(["a", "b", "c"]), [1, undefined, 3]);
    t.deepEqual(await keyv.delete(["a", "b", "c"]), ofThree(true));
    t.deepEqual(await keyv.delete(["a", "b", "c"]), ofThree(false));
    t.deepEqual(await keyv.get(["a", "b", "c"]), [undefined, undefined, undefined]);
  });

  test(`${name}: an expired value is gone for every client`, async (t) => {
    const { node, make } = await start(t, Version);
    const keyv = make(undefined, 60_000);
    await keyv.set("long", 1);
    await keyv.set("short", 1, 300);
    const [long, short] = [node.kv.get(`${unnamed}long`)!, node.kv.get(`${unnamed}short`)];
    t.true(...compared(long.expiresAtMs, ">", Date.now()));
    if (short !== undefined) t.true(...compared(short.expiresAtMs, "<", long.expiresAtMs));
    await sleep(310);
    t.is(await keyv.get("short"), undefined);
    t.is(node.kv.get(`${unnamed}short`), undefined);
    t.is(await keyv.get("long"), 1);
  });

  test(`${name}: namespaces are isolated, and clear empties only its own`, async (t) => {
    const { node, make } = await start(t, Version);
    const [first, second] = [make("keyv1"), make("keyv2")];
    await node.kv.write([{ key: "of others", value: Buffer.from("1") }]);
    for (const [keyv, value] of [
      [first, 1],
      [second, 2],
    ] as const) {
      await keyv.set("foo", value);
      await keyv.set("bar", value);
    }
    t.deepEqual([await first.get("foo"), await second.get("foo")], [1, 2]);
    t.true(await first.delete("foo"));
    t.is(await second.get("foo"), 2);
    t.is(await first.clear(), undefined);
    t.deepEqual([await first.get("bar"), await second.get("bar")], [undefined, 2]);
    const all = new KeyvConcord(connect(node.url));
    const keys: string[] = [];
    for await (const [key] of all.iterator("keyv2")) keys.push(key);
    t.deepEqual(keys, [`keyv2${separator}bar`, `keyv2${separator}foo`]);
    await all.clear();
    t.is(node.kv.status().keys, 1);
  });

  test(`${name}: the iterator lists its namespace`, async (t) => {
    const { make } = await start(t, Version);
    const [first, second] = [make("keyv1"), make("keyv2")];
    await second.set("other", 0);
    await first.set("foo", { a: 1 });
    await first.set("bar", "x");
    const entries: unknown[] = [];
    for await (const entry of first.iterator()) entries.push(entry);
    t.deepEqual(entries, [
      ["bar", "x"],
      ["foo", { a: 1 }],
    ]);
  });

  test(`${name}: clear removes more keys than fit in one batch`, async (t) => {
    const { node, make } = await start(t, Version);
    await node.kv.write(Array.from({ length: 2_300 }, (_, i) => ({ key: `${unnamed}${i}`, value: Buffer.from("1") })));
    await make().clear();
    t.is(node.kv.status().keys, 0);
  });

  test(`${name}: a thousand keys at once, including keys with line breaks and over-long keys`, async (t) => {
    const { node, make } = await start(t, Version);
    const keyv = make("many");
    const keys = Array.from({ length: 1_000 }, (_, i) => `${i}\n${i % 100 === 0 ? "é".repeat(2_000) : ""}${i}`);
    await keyv.setMany(keys.map((key, i) => ({ key, value: i })));
    t.deepEqual(
      await keyv.get(keys),
      keys.map((_, i) => i),
    );
    for (const i of [0, 1]) {
      t.is(await keyv.get(keys[i]!), i);
      t.true(await keyv.set(keys[i]!, "new"));
      t.is(await keyv.get(keys[i]!), "new");
      t.true(await keyv.delete(keys[i]!));
      t.false(await keyv.has(keys[i]!));
    }
    t.is(node.kv.status().keys, 998);
    await keyv.clear();
    t.is(node.kv.status().keys, 0);
  });
}

test.serial("Keyv 5: with two namespaces on one store, clear needs a name and otherwise logs an error", async (t) => {
  const { node } = await start(t);
  const store = new KeyvConcord(node.url);
  const [a, b] = ["a", "b"].map((namespace) => new Keyv5({ store: store as KeyvStoreAdapter, namespace })) as [Keyv5, Keyv5];
  await a.set("k", 1);
  await b.set("k", 2);
  const { error } = console;
  const logged: string[] = [];
  t.teardown(() => (console.error = error));
  console.error = (line: string) => logged.push(line);
  await a.clear();
  t.regex(logged.join(), /nothing was cleared: .* call store\.clear\(namespace\), or give each Keyv its own KeyvConcord/);
  t.deepEqual([await a.get("k"), await b.get("k")], [1, 2]);
  await store.clear("a");
  t.deepEqual([await a.get("k"), await b.get("k")], [undefined, 2]);
});

test("Keyv 6: a store that two namespaces share refuses their calls, and names the cure", async (t) => {
  const { node, make } = await start(t);
  await make("a").set("k", 1);
  for (const namespaces of [
    ["a", "b"],
    ["a", undefined],
    [undefined, "a"],
  ]) {
    const store = new KeyvConcord(node.url);
    const both = namespaces.map((namespace) => new Keyv({ store, ...(namespace && { namespace }) }));
    for (const keyv of both)
      for (const call of [keyv.clear(), keyv.set("k", 2)]) await t.throwsAsync(call, { message: /give each Keyv its own KeyvConcord/ });
  }
  t.is(await make("a").get("k"), 1);
});

test("Keyv 6: an instance without a namespace clears only its own keys, in one logged deletion", async (t) => {
  const { node, make } = await start(t);
  const [sessions, cache] = [make("sessions"), make()];
  await Promise.all([sessions.set("ada", 1), cache.set("a", 2), cache.set("sessions::ada", 3)]);
  await cache.clear();
  t.deepEqual([await sessions.hasMany(["ada", "a"]), node.kv.status().keys], [[true, false], 1]);
  await until("the deletion is logged", () => node.lines.some((line) => line.includes("clear prefix=keyv/::")), [node]);
});

test("the adapter's calls keep their order, also on a key that must be hashed", async (t) => {
  const store = new KeyvConcord((await start(t)).node.url);
  for (const key of ["k", "k".repeat(2_000)]) {
    const calls = [
      store.setMany([{ key, value: 1 }]),
      store.get(key),
      store.set(key, 2),
      store.getMany([key]),
      store.delete(key),
      store.has(key),
    ];
    t.deepEqual(await Promise.all(calls), [undefined, 1, true, [2], true, false]);
  }
});
