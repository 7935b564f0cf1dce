/** `update` on real nodes: contention, what it keeps, failures, conflicts, and every mode but agreed keys (agreed-update.test.ts). */
import test, { type ExecutionContext } from "ava";
import type { ClientError, Connection, Fetch } from "../../../lib/client/sdk/connect.ts";
import { PATIENT, tagAwayFrom } from "../../server/forwarding/support.ts";
import { startSteadyVoters, startWithPrimary } from "../../server/primary/support.ts";
import { longTest } from "../../support/long.ts";
import { haveSameData, startProxiedCluster, startTestNode, until } from "../../support/nodes.ts";
import { connect } from "../../support/patience.ts";
import { openProxy } from "../../support/proxy.ts";
import { startRing } from "../../support/rings.ts";
import { checkUpdates } from "./support.ts";

const plusOne = (count = 0): number => count + 1;

test("fifty contenders all count, starting from a missing key", async (t) => {
  const { url } = await startTestNode(t);
  const results = await Promise.all(Array.from({ length: 50 }, () => connect(url).update<number>("n", plusOne)));
  t.is(new Set(results).size, 50);
  t.like(await connect(url).read("n"), { value: 50, siblings: 1 });
});

test("the function runs again after a deletion, and the tries end at their limit or by the signal", async (t) => {
  const store = connect((await startTestNode(t)).url);
  await store.put("n", 7);
  const seen: unknown[] = [];
  await store.update<number>("n", async (count) => {
    if (seen.push(count) === 1) await store.delete("n");
    return plusOne(count);
  });
  t.deepEqual([seen, await store.get("n")], [[7, undefined], 1]);

  let written = 1;
  const overtaken = async (): Promise<string> => `mine ${(await store.put("n", ++written)).token}`;
  await t.throwsAsync(store.update("n", overtaken, { triesMax: 3 }), {
    code: "condition-failed",
    message: /3 tries, and nothing was written/,
  });
  const enough = new AbortController();
  const cancelled = () => overtaken().finally(() => enough.abort(new Error("enough")));
  await t.throwsAsync(store.update("n", cancelled, { signal: enough.signal }), { message: "enough" });
  t.is(await store.get("n"), 5);
});

test("nothing is written if the function throws, changes nothing, or forgets its result", async (t) => {
  const store = connect((await startTestNode(t)).url);
  const { etag } = await store.put("k", { a: 1 });
  await t.throwsAsync(
    store.update("k", () => Promise.reject(new Error("out of stock"))),
    { message: "out of stock" },
  );
  await t.throwsAsync(
    store.update("k", () => undefined),
    { code: "invalid", message: /return the new value/ },
  );
  t.deepEqual([await store.update("k", (same) => same), await store.update("missing", (same) => same)], [{ a: 1 }, undefined]);
  t.deepEqual([(await store.read("k"))?.etag, (await store.count()).count], [etag, 1]);
});

test("every type keeps its type and its exact deadline", async (t) => {
  const node = await startTestNode(t);
  const store = connect({ nodes: [node.url], text: "string" });
  const recordOf = (id: string) => ({ id, fields: ["n", "a"] });
  const cases: [create: string, change: (value: never) => unknown, result: unknown][] = [
    ["SET text hello", (text: string) => `${text}!`, "hello!"],
    ["HSET hash a x b y", (hash: object) => ({ ...hash, b: undefined, c: "z" }), { a: "x", c: "z" }],
    ["SADD set a b", ([, ...rest]: string[]) => [...rest, "c"], ["b", "c"]],
    ["SADD reordered a b", (set: string[]) => set.reverse(), ["a", "b"]],
    ["RPUSH list a b a", (list: string[]) => [...list.reverse().slice(1), "a"], ["b", "a", "a"]],
    ["ZADD zset 1 a 2 b", (scores: object) => ({ ...scores, a: 3 }), { a: 3, b: 2 }],
    ["XADD stream 1-0 n a", (records: object[]) => [...records, recordOf("2-0")], ["1-0", "2-0"].map(recordOf)],
  ];
  for (const [create, change, result] of cases) {
    const key = create.split(" ")[1]!;
    await node.command(create);
    await store.touch(key, 600_000);
    const [{ type, contentType }, deadline] = [(await store.read(key))!, await node.command(`PEXPIRETIME ${key}`)];
    await store.update(key, change as never);
    const found = await store.read(key);
    t.deepEqual([found?.value, found?.type, found?.contentType], [result, type, contentType], key);
    t.is(await node.command(`PEXPIRETIME ${key}`), deadline, key);
  }
  t.deepEqual(await store.update("list", () => []), []);
  t.is(await store.get("list"), undefined, "a collection without members does not exist");
  await store.update("new", () => ["a"], { type: "list", ttlMs: 600_000 });
  t.deepEqual([await node.command("TYPE new"), (await store.read("new"))?.expiresInMs !== undefined], ["list", true]);
});

test("bytes keep their media type, also in a session, another database, and under a key that no URL can hold", async (t) => {
  const { url } = await startTestNode(t);
  const store = connect(url).database(4).session();
  for (const key of ["photo", "line\nbreak"]) {
    await store.put(key, Uint8Array.of(1, 255), { contentType: "image/png", ttlMs: 600_000 });
    await store.update<Uint8Array>(key, (bytes) => bytes!.reverse());
    const found = await connect(url).database(4).read(key);
    t.like(found, { value: Uint8Array.of(255, 1), contentType: "image/png", token: store.save()[key]!.token });
    t.not(found?.expiresInMs, undefined);
  }
});

test("numbers that the function has not touched stay as they were written", async (t) => {
  const { url } = await startTestNode(t);
  const [store, exact] = [connect(url), connect({ nodes: [url], json: "text" })];
  const after = async (text: string, change: (value: never) => unknown): Promise<unknown> => {
    await exact.put("k", text);
    await store.update("k", change as never);
    return exact.get("k");
  };
  type Item = { id: number; n: number };
  const counted = (item: Item): Item => ({ ...item, n: item.n + 1 });
  t.is(
    await after('{ "id": 9007199254740993, "a\\":": {"price": 1.0}, "n": 0 }', counted),
    '{"id":9007199254740993,"a\\":":{"price": 1.0},"n":1}',
  );
  t.is(await after("[1.50,9007199254740993]", (list: number[]) => [0, ...list]), "[0,1.50,9007199254740993]");
  t.is(await after('[0,{"id":9007199254740993,"n":0}]', ([, item]: Item[]) => [counted(item!)]), '[{"id":9007199254740993,"n":1}]');
  t.is(
    await after('{"id":9007199254740993}', ({ id }: Item) => ({ moved: id, note: `${id}` })),
    '{"moved":9007199254740993,"note":"9007199254740992"}',
  );
  const alike = '[{"id":9007199254740993,"n":0},{"id":9007199254740992,"n":5}]';
  t.is(await after(alike, (items: Item[]) => items.slice(1)), '[{"id":9007199254740992,"n":5}]');
  await t.throwsAsync(
    after(alike, (items: Item[]) => items.map(counted)),
    { code: "invalid", message: /json: "text"/ },
  );
  await exact.update("k", (text) => (text as string).replace(":5", ":6.0"));
  t.is(await exact.get("k"), alike.replace(":5", ":6.0"));
});

test("a write whose response is lost is not repeated", async (t) => {
  const { url, port } = await startTestNode(t);
  const proxy = await openProxy(t, port);
  const store = connect({ nodes: [proxy.url, url] });
  let calls = 0;
  const losingResponse = (count = 0): number => {
    calls++;
    proxy.begin({ kind: "reset midway", bytes: 1 });
    return count + 1;
  };
  const error = await t.throwsAsync<ClientError>(store.update<number>("n", losingResponse));
  t.deepEqual([error.code, error.mayBeStored, calls, await store.get("n")], ["unreachable", true, 1, 1]);
});

// This file needs its own process, because this test makes the client take it for a browser.
test("a browser may have resent the write, so a failed condition is not retried there", async (t) => {
  const store = connect((await startTestNode(t)).url);
  Object.assign(globalThis, { location: {} });
  t.teardown(() => void Reflect.deleteProperty(globalThis, "location"));
  const overtaken = async (): Promise<string> => `mine ${(await store.increment("n")).value}`;
  t.like(await t.throwsAsync(store.update("n", overtaken)), { code: "condition-failed", mayBeStored: true });
  t.is(await store.get("n"), 1);
});

test("after a failover between the read and the write, the function gets the next node's value", async (t) => {
  const [first, second] = [await startTestNode(t), await startTestNode(t)];
  await connect(first.url).put("n", 1);
  await connect(second.url).put("n", 10);
  // A write on a connection that the stop has closed would have an unknown outcome.
  const closing: Fetch = (input, init) => fetch(input, { ...init, headers: { ...(init.headers as object), connection: "close" } });
  const seen: unknown[] = [];
  await connect({ nodes: [first.url, second.url], fetch: closing }).update<number>("n", async (count) => {
    seen.push(count);
    await first.stop();
    return plusOne(count);
  });
  t.deepEqual(seen, [1, 10]);
  t.like(await connect(second.url).read("n"), { value: 11, siblings: 1 });
});

/** Runs `work` at both ends of a network split, and returns a client once the nodes agree again. */
async function inSplit(
  t: ExecutionContext,
  create: string[],
  work: (store: Connection, site: string) => Promise<unknown>,
): Promise<Connection> {
  const nodes = await startProxiedCluster(
    t,
    2,
    (port) => openProxy(t, port),
    () => ({}),
  );
  const stores = nodes.map(({ url }) => connect(url));
  const agree = () => haveSameData(nodes);
  for (const line of create) await nodes[0]!.command(line);
  await until("both nodes have the keys", agree, nodes);
  for (const { proxy } of nodes) proxy.begin({ kind: "refuse" });
  await Promise.all(stores.map((store, at) => work(store, "ab"[at]!)));
  for (const { proxy } of nodes) proxy.end();
  await until("the nodes agree again", agree, nodes);
  return stores[0]!;
}

test("updates in a split merge or conflict, and a later one never replaces a hidden value", async (t) => {
  const store = await inSplit(t, ["HSET order address old", "RPUSH log start"], async (atSite, site) => {
    await atSite.update<object>("order", (order) => ({ ...order, address: site, [site]: "seen" }));
    await atSite.update<string[]>("log", (log) => [...log!, site]);
    await atSite.update("note", () => ({ site }));
  });
  t.deepEqual((await store.get<string[]>("log"))?.sort(), ["a", "b", "start"]);

  const refused = { code: "conflict", message: /call resolve/ };
  await t.throwsAsync(
    store.update<object>("note", (note) => ({ ...note, more: 1 })),
    refused,
  );
  await t.throwsAsync(
    store.update<object>("order", (order) => ({ ...order, address: "c" })),
    refused,
  );
  await t.throwsAsync(
    store.update<object>("order", (order) => ({ ...order, address: undefined })),
    refused,
  );
  await t.throwsAsync(
    store.update("order", () => "cancelled"),
    refused,
  );
  await store.update<object>("order", (order) => ({ ...order, packed: "yes" }));
  const orders = (await store.siblings<{ address: string }>("order")).map(({ value }) => value);
  t.deepEqual(
    orders.sort((one, other) => one.address.localeCompare(other.address)),
    ["a", "b"].map((address) => ({ address, a: "seen", b: "seen", packed: "yes" })),
  );

  await store.resolve("note", () => 1);
  t.is(await store.update<number>("note", plusOne), 2);
});

test("updates count through a node of a ring that does not hold the key", async (t) => {
  const [node] = await startRing(t, 3, () => PATIENT);
  await checkUpdates(t, [node!], tagAwayFrom(node!));
});

test("updates count through a primary and its follower", async (t) => {
  await checkUpdates(t, await startWithPrimary(t, 2), "");
});

longTest("updates count through all voters", async (t) => {
  await checkUpdates(t, await startSteadyVoters(t), "");
});
