/** Concurrent updates to parts of a value, on one node and on two. */
import test from "ava";
import { ClientError, type Connection } from "../../../../lib/client/sdk/connect.ts";
import { startCluster, startTestNode, until } from "../../../support/nodes.ts";
import { connect } from "../../../support/patience.ts";
import { everyOf } from "../../../support/explained.ts";

const JSON_HEADERS = { "content-type": "application/json" };

const MERGE = [
  { prefix: "list/", policy: "union" },
  { prefix: "user/", policy: "fields" },
] as const;

test("concurrent updates on one node all survive, even for a new key", async (t) => {
  const node = await startTestNode(t, { merge: MERGE });
  const store = connect(node.url);
  const names = Array.from({ length: 20 }, (_, i) => `item ${i}`);
  t.true(...everyOf(await Promise.all(names.map((name) => store.add("list/a", [name]))), Boolean));
  t.deepEqual(((await store.get("list/a")) as string[]).sort(), [...names].sort());
  await Promise.all([...names.slice(1).map((name) => store.remove("list/a", [name])), store.add("list/a", ["new"])]);
  t.deepEqual(((await store.get("list/a")) as string[]).sort(), ["item 0", "new"]);
  await Promise.all(names.map((name, i) => store.patch("user/a", { [name]: i })));
  t.deepEqual(await store.get("user/a"), Object.fromEntries(names.map((name, i) => [name, i])));
});

test("concurrent updates on two nodes both survive", async (t) => {
  const nodes = await startCluster(t, 2, { merge: MERGE });
  const [a, b] = nodes.map(({ url }) => connect(url)) as [Connection, Connection];
  const same = (key: string, value: unknown) => async (): Promise<boolean> => {
    const found = await Promise.all([a.get(key), b.get(key)]);
    return found.every((one) => JSON.stringify(Array.isArray(one) ? one.sort() : one) === JSON.stringify(value));
  };
  await a.add("list/a", ["bread", "milk"]);
  await a.patch("user/a", { name: "Ada", town: "London" });
  await until("both hold them", async () => (await same("list/a", ["bread", "milk"])()) && (await b.get("user/a")) !== undefined, nodes);
  await Promise.all([a.remove("list/a", ["bread"]), b.add("list/a", ["tea"])]);
  await Promise.all([a.patch("user/a", { town: undefined }), b.patch("user/a", { name: "Ada L." })]);
  await until("the sets agree", same("list/a", ["milk", "tea"]), nodes);
  await until("the objects agree", same("user/a", { name: "Ada L." }), nodes);
  t.deepEqual([await a.get("user/a"), await b.get("user/a")], [{ name: "Ada L." }, { name: "Ada L." }]);
});

test("no-op updates are not written, elements compare as JSON, and the expiry is kept", async (t) => {
  const store = connect((await startTestNode(t, { merge: MERGE })).url);
  await store.put("list/a", [{ x: 1, y: 2 }], { ttlMs: 60_000 });
  t.false(await store.add("list/a", [{ y: 2, x: 1 }]));
  t.false(await store.remove("list/a", ["other"]));
  t.false(await store.remove("list/none", ["other"]));
  t.true(await store.add("list/a", [1]));
  const left = (await store.read("list/a"))?.expiresInMs ?? 0;
  t.true(left > 0 && left <= 60_000, `${left}`);
  t.true(await store.remove("list/a", [{ y: 2, x: 1 }]));
  t.deepEqual(await store.get("list/a"), [1]);
  t.true(await store.patch("user/a", {}));
  t.false(await store.patch("user/a", { gone: undefined }));
  t.true(await store.patch("user/a", JSON.parse('{"__proto__":1}') as object));
  t.is(JSON.stringify(await store.get("user/a")), '{"__proto__":1}');
  const session = store.session();
  t.true(await session.add("list/a", [2], { ttlMs: 1_000 }));
  t.deepEqual(await session.get("list/a"), [1, 2]);
});

test("untouched parts are written back exactly as they were", async (t) => {
  const { url } = await startTestNode(t, { merge: MERGE });
  const store = connect(url);
  const write = async (key: string, body: string) => fetch(`${url}/v1/kv/${key}`, { method: "PUT", body, headers: JSON_HEADERS });
  const textOf = async (key: string) => (await fetch(`${url}/v1/kv/${key}`)).text();
  await write("list%2Fa", '[9007199254740993, 1.0, ["a,]", {"b": "\\"}"}], "x"]');
  t.false(await store.add("list/a", [1]));
  t.true(await store.add("list/a", [true]));
  t.true(await store.remove("list/a", ["x"]));
  t.is(await textOf("list%2Fa"), '[9007199254740993,["a,]",{"b":"\\"}"}],1.0,true]');
  await write("user%2Fa", '{"id": 9007199254740993, "a\\"b": 1.50}');
  t.false(await store.patch("user/a", { 'a"b': 1.5 }));
  t.true(await store.patch("user/a", { on: { x: [] } }));
  t.is(await textOf("user%2Fa"), '{"id":9007199254740993,"a\\"b":1.50,"on":{"x":[]}}');
});

test("an update that could lose concurrent changes is rejected with a hint", async (t) => {
  const store = connect((await startTestNode(t, { merge: MERGE })).url);
  const refused = async (work: Promise<unknown>): Promise<readonly unknown[]> => {
    const error = await t.throwsAsync<ClientError>(work, { instanceOf: ClientError });
    return [error?.code, error?.hint];
  };
  t.deepEqual(await refused(store.add("cart", ["a"])), ["invalid", "Start the nodes with --merge 'PREFIX=union' for such keys."]);
  t.deepEqual(await refused(store.patch("list/a", { a: 1 })), ["invalid", "Start the nodes with --merge 'PREFIX=fields' for such keys."]);
  t.is(await store.get("cart"), undefined);
});

test("an update reads again if the node refuses its version token", async (t) => {
  const { url } = await startTestNode(t, { merge: MERGE });
  const other = connect(url);
  await other.add("list/a", ["bread", "milk"]);
  let isRefused = false;
  const refusingOnce: typeof fetch = async (to, init) => {
    if (init?.method !== "PUT" || isRefused) return fetch(to, init);
    isRefused = true;
    await other.remove("list/a", ["bread"]);
    return fetch(`${url}/v1/kv/list/a`, { method: "PUT", body: "[]", headers: { ...JSON_HEADERS, "if-none-match": "*" } });
  };
  t.true(await connect({ nodes: [url], fetch: refusingOnce }).add("list/a", ["tea"]));
  t.deepEqual([isRefused, await other.get("list/a")], [true, ["milk", "tea"]]);
});
