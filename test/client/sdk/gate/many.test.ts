/** Thousands of concurrent calls use few requests and connections, and return the same results as separate calls. */
import test, { type ExecutionContext } from "ava";
import type { RangeOptions } from "../../../../lib/client/sdk/connect.ts";
import { startTestNode } from "../../../support/nodes.ts";
import { connect } from "../../../support/patience.ts";
import { compared, everyOf } from "../../../support/explained.ts";

/** A client that counts its total and concurrent requests. */
async function start(t: ExecutionContext) {
  const node = await startTestNode(t);
  const seen = { requests: [] as string[], together: 0, most: 0 };
  const store = connect({
    nodes: [node.url],
    timeoutMs: 60_000,
    async fetch(input, init) {
      seen.requests.push(`${init.method} ${input.slice(node.url.length)}`);
      seen.most = Math.max(seen.most, ++seen.together);
      try {
        const answer = await fetch(input, init);
        return new Response(answer.status === 304 ? null : await answer.arrayBuffer(), answer);
      } finally {
        seen.together--;
      }
    },
  });
  return { node, store, seen };
}

test("a thousand concurrent reads are coalesced into a few requests", async (t) => {
  const { node, store, seen } = await start(t);
  const keys = Array.from({ length: 1_000 }, (_, i) => `k${i}`);
  await node.kv.write(
    keys.map((key, i) => ({ key, value: Buffer.from(String(i)), ...(i % 10 === 0 ? { contentType: "image/png" } : {}) })),
  );
  await node.kv.write([{ key: "k7", value: Buffer.from("8"), beside: true }]);
  const all = await Promise.all([...keys, "none"].map((key) => store.read(key)));
  t.true(seen.requests.length <= 20, `${seen.requests.length} requests`);
  t.true(...compared(seen.most, "<=", 8));
  for (const i of [0, 7, 555, 990, 999]) t.deepEqual(all[i], await store.read(keys[i]!), "the same as a separate read");
  t.is(all[1_000], undefined);
  t.deepEqual(
    all.slice(0, 1_000).map((found, i) => (i % 10 === 0 ? Buffer.from(found!.value as Uint8Array).toString() : String(found!.value))),
    keys.map((_, i) => (i === 7 ? "8" : String(i))),
  );
});

test("hundreds of concurrent writes use few connections, and an aborted call does not block the others", async (t) => {
  const { node, store, seen } = await start(t);
  const { signal } = new AbortController();
  const aborting = new AbortController();
  const puts = Array.from({ length: 300 }, (_, i) => store.put(`k${i}`, i, { signal }));
  const gone = t.throwsAsync(store.get("k1", { signal: aborting.signal }), { message: "enough" });
  aborting.abort(new Error("enough"));
  await gone;
  await Promise.all(puts);
  t.true(...compared(seen.most, "<=", 8));
  t.is(node.kv.status().keys, 300);
});

test("getMany, putMany and deleteMany work across several requests, and deleteMany by prefix", async (t) => {
  const { node, store, seen } = await start(t);
  const entries = Array.from({ length: 2_500 }, (_, i) => ({ key: `a/${i}`, value: { i }, ttlMs: 60_000 }));
  const results = await store.putMany([...entries, { key: ".", value: new Uint8Array([1, 2]) }]);
  t.deepEqual([results.length, seen.requests.length], [2_501, 3]);
  t.true(...compared(node.kv.get("a/2499")!.expiresInMs!, ">", 0));
  const values = await store.getMany(["a/2", "none", ".", "a/2", ...entries.map(({ key }) => key)]);
  t.deepEqual(values.slice(0, 5), [{ i: 2 }, undefined, new Uint8Array([1, 2]), { i: 2 }, { i: 0 }]);
  t.is(values.length, 2_504);
  t.deepEqual(await store.getMany([]), []);
  t.is(await store.deleteMany(["a/0", "a/1", "none", "a/1"]), 2);
  t.is(await store.deleteMany({ prefix: "a/" }), 2_498);
  t.is(node.kv.status().keys, 1);
  await t.throwsAsync(store.deleteMany({ prefix: "" }), { code: "invalid" });
  const large = Array.from({ length: 9 }, (_, i) => ({ key: `l${i}`, value: new Uint8Array(900_000).fill(i) }));
  await store.putMany(large);
  const back = await store.getMany<Uint8Array>(large.map(({ key }) => key));
  t.true(...everyOf(back, (bytes, i) => Buffer.compare(bytes!, large[i]!.value) === 0));
});

test("keys that cannot appear in a URL can be read, written and deleted", async (t) => {
  const { store } = await start(t);
  for (const key of [".", "..", "a\nb", "\u0000"]) {
    const { etag = "" } = await store.put(key, 1);
    t.is(await store.get(key), 1);
    await t.throwsAsync(store.put(key, 2, { ifAbsent: true }), { code: "condition-failed" });
    t.is((await store.put(key, 2, { ifMatch: etag })).copies, 1);
    t.is((await store.increment(key, 3)).value, 5);
    t.true(await store.touch(key, 60_000));
    t.true(...compared((await store.read(key))!.expiresInMs!, ">", 0));
    t.true(await store.delete(key));
    t.false(await store.delete(key));
  }
});

test("increment and touch accept a time to live and a condition, and a batch can increment", async (t) => {
  const { node, store } = await start(t);
  await store.increment("n", 1, { ttlMs: 60_000 });
  await store.increment("n");
  t.true(...compared(node.kv.get("n")!.expiresInMs!, "<=", 60_000));
  await t.throwsAsync(store.increment("n", 1, { ifAbsent: true }), { code: "condition-failed" });
  await t.throwsAsync(store.touch("n", undefined, { ifMatch: '"other"' }), { code: "condition-failed" });
  t.true(await store.touch("n", undefined, { ifMatch: (await store.read("n"))!.etag }));
  t.is(node.kv.get("n")!.expiresInMs, undefined);
  await store.batch([{ op: "increment", key: "n", by: 5 }]);
  t.is(await store.get("n"), 7);
});

test("multi-key methods share the session with single-key methods", async (t) => {
  const { store } = await start(t);
  const session = store.session();
  await session.put("a", 1);
  await store.put("b", 2);
  t.deepEqual(await session.getMany(["a", "b", "c"]), [1, 2, undefined]);
  t.deepEqual(Object.keys(session.save()).sort(), ["a", "b"]);
});

test("list supports ranges, reverse order, paging and folders", async (t) => {
  const { node, store } = await start(t);
  const keys = Array.from({ length: 1_200 }, (_, i) => `n/${String(i).padStart(4, "0")}`);
  await node.kv.write([...keys, "a", "a/1", "a/b/1", "a/b/2", "c/1"].map((key) => ({ key, value: Buffer.from("1") })));
  const list = async (options: Parameters<typeof store.list>[0]): Promise<string[]> => {
    const found: string[] = [];
    for await (const { key } of store.list({ values: false, ...options })) found.push(key);
    return found;
  };
  t.deepEqual(await list({ prefix: "n/", reverse: true }), keys.toReversed());
  t.deepEqual(await list({ start: "a/1", end: "c" }), ["a/1", "a/b/1", "a/b/2"]);
  t.deepEqual([await list({ separator: "/" }), await store.folders()], [["a"], ["a/", "c/", "n/"]]);
  t.deepEqual([await list({ prefix: "a/", separator: "/" }), await store.folders({ prefix: "a/" })], [["a/1"], ["a/b/"]]);
});

test("deleteMany deletes exactly the keys that list finds with the same options", async (t) => {
  const { node, store } = await start(t);
  const keys = ["other:draft", "user:1", "user:1:draft", "user:2", "user:2:draft", "user:set"];
  const listed = async (range?: RangeOptions): Promise<string[]> => {
    const found: string[] = [];
    for await (const { key } of store.list(range)) found.push(key);
    return found.sort();
  };
  const filters = [{ match: "*:draft" }, { type: "set" }, { start: "user:2" }, { end: "user:2" }, { separator: ":" }] as const;
  for (const range of [
    ...[...filters, { limit: 2 }, { limit: 2, reverse: true }].map((one) => ({ prefix: "user:", ...one })),
    filters[0],
  ]) {
    for (const key of keys) await node.command(key === "user:set" ? `SADD ${key} a` : `SET ${key} 1`);
    const found = await listed(range);
    t.true(found.length > 0 && found.length < 5, JSON.stringify(range));
    t.is(await store.deleteMany(range), found.length);
    t.deepEqual([...found, ...(await listed())].sort(), keys, JSON.stringify(range));
  }
  const left = await listed();
  const unset = { prefix: undefined } as unknown as RangeOptions;
  for (const range of [
    {},
    { limit: 5 },
    unset,
    { ...unset, match: "*" },
    { prefix: "" },
    { prefix: "", limit: 5 },
    { prefix: "u", start: "" },
  ])
    await t.throwsAsync(store.deleteMany(range), { code: "invalid" }, JSON.stringify(range));
  t.is(await store.deleteMany({ prefix: "user:", limit: 0 }), 0);
  t.deepEqual(await listed(), left);
});

test("deleteMany refuses what it would misread, in either argument", async (t) => {
  const { store } = await start(t);
  await store.putMany(["log/1", "order/1"].map((key) => ({ key, value: 1 })));
  const range = { prefix: "log/" };
  for (const [name, value] of Object.entries({
    end: null,
    match: false,
    start: undefined,
    limit: "1",
    dryRun: true,
    pattern: "*",
    database: 3,
  })) {
    const refusal = { code: "invalid", message: new RegExp(name) };
    await t.throwsAsync(store.deleteMany({ ...range, [name]: value }), refusal);
    await t.throwsAsync(store.session().deleteMany(range, { [name]: value ?? null }), refusal);
  }
  await t.throwsAsync(store.deleteMany(["log/1"], { dryRun: true } as never), { code: "invalid" });
  await t.throwsAsync(store.database(3).deleteMany({ ...range, database: 0 } as never), { code: "invalid" });
  t.is((await store.count()).count, 2);
  t.is(await store.deleteMany({ ...range, dryRun: undefined, pattern: undefined } as never), 1);
});
