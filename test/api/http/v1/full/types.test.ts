/** Types, members and databases in /v1 and the client, on one node and wherever another node or etcd stores the key. */
import test, { type ExecutionContext } from "ava";
import { ls } from "../../../../../cmd/commands/keys/kv.ts";
import type { Connection, KeyType, Member, MemberPageOptions } from "../../../../../lib/client/sdk/connect.ts";
import { inDatabase } from "../../../../../lib/core/data/reserved-keys.ts";
import { startLossyProxy } from "../../../../agree/keys/support.ts";
import { runCommand } from "../../../../cmd/terminal.ts";
import { PATIENT, tagAwayFrom } from "../../../../server/forwarding/support.ts";
import { startWithPrimary } from "../../../../server/primary/support.ts";
import { startEtcd } from "../../../../support/etcd.ts";
import { send, sendRaw } from "../../../../support/http.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../../../support/nodes.ts";
import { connect } from "../../../../support/patience.ts";
import { startRing } from "../../../../support/rings.ts";
import { clusterKeyFile, READ_TOKEN, tokenFile } from "../../../../support/secrets.ts";
import { connectLines } from "../../../redis/resp-client.ts";
import { compared } from "../../../../support/explained.ts";

const VALUES = {
  counter: 5,
  hash: { a: "x", b: 2 },
  list: ["b", "a", "b"],
  set: ["a", "b"],
  stream: [{ id: "1-0", fields: ["user", "ada"] }],
  string: { a: 1 },
  zset: { b: 1, a: 2.5 },
} satisfies Record<KeyType, unknown>;

const TYPES = Object.keys(VALUES) as KeyType[];
const AGREED_TYPES: readonly KeyType[] = ["counter", "hash", "set", "string"];

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

async function inPages(store: Connection, key: string, options: MemberPageOptions): Promise<Member[]> {
  const members: Member[] = [];
  let cursor: string | undefined;
  do {
    const page = (await store.memberPage(key, { ...options, cursor }))!;
    members.push(...page.members);
    cursor = page.cursor;
  } while (cursor !== undefined);
  return members;
}

/** Every request goes to this node, also if another one stores the key. */
const clientOf = ({ url }: TestNode): Connection => connect({ nodes: [url], database: 3, direct: false });

async function checkTypes(t: ExecutionContext, node: TestNode, prefix: string, types: readonly KeyType[]): Promise<void> {
  const store = clientOf(node);
  const redis = await connectLines(t, node.port);
  await redis("SELECT 3");
  const watch = store.watch({ prefix });
  await watch.opened;
  const watched = new Map<string, unknown>();
  const everWatched = new Set<string>();
  void (async () => {
    for await (const change of watch) {
      if (change.kind !== "put") continue;
      watched.set(change.key, change.type);
      everWatched.add(`${change.key} ${change.type}`);
    }
  })();
  t.teardown(() => watch.close());
  for (const type of types) {
    const key = prefix + type;
    const { etag } = await store.put(key, VALUES[type], { type, ttlMs: 600_000 });
    t.like(await store.read(key), { type, etag }, type);
    t.true((await store.read(key))!.expiresInMs! > 0, type);
    t.regex(await redis(`TYPE ${key}`), new RegExp(type === "counter" ? "string" : type));
    for (const other of types.filter((one) => one !== type))
      await t.throwsAsync(store.put(key, VALUES[other], { type: other }), { code: "wrong-type" }, `${other} over ${type}`);
    await t.throwsAsync(store.changeMembers(key, { type: type === "set" ? "hash" : "set", remove: ["a"] }), { code: "wrong-type" });
    await t.throwsAsync(store.put(key, VALUES[type], { type, ifAbsent: true }), { code: "condition-failed" });
    const deadline = await redis(`PEXPIRETIME ${key}`);
    for (const token of [`&token=${(await store.read(key))!.token}`, ""]) {
      const path = `/v1/kv/${encodeURIComponent(key)}?db=3&type=${type}&ttl=keep${token}`;
      const request = { body: JSON.stringify(VALUES[type]), headers: { "content-type": "application/json" } };
      t.is((await send(node.url, "PUT", path, request)).status, 200, path);
      t.is(await redis(`PEXPIRETIME ${key}`), deadline, path);
    }
    await store.put(key, VALUES[type], { type, token: (await store.read(key))!.token });
    await store.put(key, VALUES[type], { type });
    t.deepEqual(await store.get(key), VALUES[type]);
    t.like(await store.memberPage(key), { type, expiresInMs: undefined });
    t.like((await send(node.url, "GET", `/v1/why/${encodeURIComponent(key)}?db=3&types`)).json, { key, type });
  }
  const expected = types.map((type) => [prefix + type, type]);
  const listed = async (options: object) => (await all(store.list({ values: false, ...options }))).map(({ key, type }) => [key, type]);
  t.deepEqual(await listed({}), expected);
  t.deepEqual(await listed({ match: `${prefix}s*`, type: "set" }), [[`${prefix}set`, "set"]]);
  t.deepEqual(await store.count({ allDatabases: true }), { count: types.length, databases: { 3: types.length }, isComplete: true });
  t.deepEqual(await all(store.database(0).list()), []);
  await until("all events", () => expected.every(([key, type]) => watched.get(key!) === type));
  t.is(everWatched.size, types.length, "no key had another type in between");

  const hash = `${prefix}hash`;
  const changes = {
    type: "hash",
    remove: ["a", "none"],
    set: [
      { name: "b", value: "3" },
      { name: "c", value: "<b>" },
    ],
  } as const;
  t.deepEqual(await store.changeMembers(hash, changes), { count: 2, added: 1, removed: 1 });
  t.deepEqual(await inPages(store, hash, { limit: 1 }), [...changes.set]);
  await checkConditions(t, node, `/v1/collections/${encodeURIComponent(hash)}?db=3`);
  t.deepEqual(await store.get(hash), { b: "4", c: true });
  t.is(await store.deleteMany({ prefix }), types.length);
  t.is(await store.memberPage(hash), undefined);
}

/** For a hash with the fields b and c. */
async function checkConditions(t: ExecutionContext, { url }: TestNode, path: string): Promise<void> {
  const read = async (member: string) => (await send(url, "GET", `${path}&details&member=${member}`)).json.members;
  const statusOf = async (set: object, expect: object) =>
    (await send(url, "POST", path, { body: JSON.stringify({ type: "hash", set: [set], expect: [expect] }) })).status;
  const [[b], [c]] = [await read("b"), await read("c")];
  t.deepEqual(await read("a"), []);
  t.is(await statusOf({ name: "b", value: "4", format: "string" }, { member: "b", etag: b.etag }), 200);
  t.is(await statusOf({ name: "b", value: "stale" }, { member: "b", etag: b.etag }), 412);
  t.is(await statusOf({ name: "b", value: "exists" }, { member: "b" }), 412);
  t.is(await statusOf({ name: "c", value: "true", format: "json" }, { member: "c", etag: c.etag }), 200, "another field has changed");
  t.like([...(await read("b")), ...(await read("c"))], [{ format: "string" }, { format: "json" }]);
}

async function checkOrderedMembers(t: ExecutionContext, node: TestNode, prefix: string, copies: number): Promise<void> {
  const store = clientOf(node);
  const [list, stream, zset] = [`${prefix}l`, `${prefix}x`, `${prefix}z`];

  // Equal scores span several pages, and together the members make a large collection.
  const scored = Array.from({ length: 300 }, (_, at) => ({ name: `${1_000 + at}`.padEnd(1_000, "x"), score: Math.floor(at / 100) }));
  const members = [{ name: "low", score: -Infinity }, ...scored, { name: "high", score: Infinity }];
  const names = (some: readonly Member[]) => some.map(({ name, score }) => `${name!.slice(0, 4)} ${score}`);
  await store.changeMembers(zset, { type: "zset", set: members.toReversed() }, { copies });
  t.deepEqual(names(await inPages(store, zset, { limit: 70 })), names(members));
  t.deepEqual(names(await inPages(store, zset, { limit: 70, reverse: true })), names(members).reverse());
  t.deepEqual(names(await inPages(store, zset, { limit: 1, match: "1?07*" })), ["1007 0", "1107 1", "1207 2"]);
  for (const match of ["1107*", scored[107]!.name])
    for (const reverse of [false, true]) {
      const { members: found, cursor } = (await store.memberPage(zset, { limit: 1, match, reverse }))!;
      t.deepEqual([names(found), cursor], [["1107 1"], undefined], "a search examines only the names with its prefix");
    }
  t.like(await all(store.list({ values: false })), [{ key: zset, type: "zset" }]);
  t.like((await send(node.url, "GET", `/v1/why/${encodeURIComponent(zset)}?db=3&types`)).json, { type: "zset", value: undefined });

  await store.changeMembers(list, { type: "list", set: [{ value: "b" }, { value: "b" }] });
  await store.changeMembers(list, { type: "list", set: [{ value: "a" }], end: "left" });
  const [first, , last] = await all(store.members(list));
  await store.changeMembers(list, { type: "list", remove: [first!.id!], set: [{ id: last!.id, value: "c" }] });
  const revival = { type: "list", set: [{ value: "d" }, { id: first!.id, value: "back" }] } as const;
  await t.throwsAsync(store.changeMembers(list, revival), { code: "condition-failed" });
  t.deepEqual(await store.get(list), ["b", "c"]);

  const records = ["1-0", "2-0", "3-0"].map((id) => ({ id, fields: ["n", id] }));
  t.deepEqual((await store.changeMembers(stream, { type: "stream", set: records })).ids, ["1-0", "2-0", "3-0"]);
  t.like(await store.changeMembers(stream, { type: "stream", remove: ["2-0"] }), { count: 2, removed: 1 });
  const tooOld = { type: "stream", remove: ["1-0"], set: [records[1]!] } as const;
  await t.throwsAsync(store.changeMembers(stream, tooOld), { code: "invalid", message: /equal or smaller/ });
  t.deepEqual(await inPages(store, stream, { limit: 1, reverse: true }), [records[2], records[0]]);
}

test.serial("one node creates, reports and keeps each type, and pages through members", async (t) => {
  const node = await startTestNode(t);
  await checkTypes(t, node, "k:", TYPES);
  await checkOrderedMembers(t, node, "", 1);
});

test.serial("so does a node of a ring that does not hold the keys", async (t) => {
  const [node] = await startRing(t, 3, () => PATIENT);
  await checkTypes(t, node!, tagAwayFrom(node!), TYPES);
  await checkOrderedMembers(t, node!, tagAwayFrom(node!), 2);
});

test.serial("so does the follower of a primary", async (t) => {
  const [, follower] = await startWithPrimary(t, 2);
  await checkTypes(t, follower, "k:", TYPES);
  await checkOrderedMembers(t, follower, "", 2);
});

test.serial("agreed keys have their types, and a partial listing does without them", async (t) => {
  const etcd = await startEtcd();
  t.teardown(() => etcd.stop());
  const proxy = await startLossyProxy(t, etcd.url);
  const node = await startTestNode(t, { agree: { endpoints: [proxy.url] }, merge: [{ prefix: "lock:", policy: "agreed" }] });
  await until("the prefix", async () => (await send(node.url, "GET", "/status")).text.includes('"state":"active"'), [node]);
  await checkTypes(t, node, "lock:", AGREED_TYPES);
  const store = clientOf(node);
  const { token } = await store.put("lock:string", 2);
  await store.put("lock:string", 3);
  await t.throwsAsync(store.put("lock:string", 4, { type: "string", token }), { code: "condition-failed" }, "an outdated token");
  await store.delete("lock:string");
  await t.throwsAsync(store.put("lock:l", ["a"], { type: "list" }), { code: "invalid", message: /cannot hold a list/ });
  await t.throwsAsync(store.changeMembers("lock:l", { type: "list", set: [{ value: "a" }] }), { code: "invalid" });

  for (const key of ["lock:a", "plain"]) await store.put(key, 1);
  t.like((await send(node.url, "GET", "/v1/count?db=3&partial")).json, { count: 2, unavailable: undefined });
  proxy.cut();
  const notes: string[] = [];
  const onUnavailable = (why: string) => void notes.push(why);
  const [listed, counted, strict, printed] = await Promise.all([
    all(store.list({ onUnavailable })),
    store.count({ onUnavailable }),
    send(node.url, "GET", "/v1/kv?db=3"),
    runCommand(ls, ["--partial", "--database=3", `--node=${node.url}`]),
  ]);
  t.is(printed.exitCode, 0);
  t.regex(printed.stdout, /^plain\nconcord ls: the agreed keys are left out: [^\n]+\n$/);
  t.deepEqual([listed.map(({ key }) => key), counted.count, strict.status], [["plain"], 1, 503]);
  t.deepEqual(
    notes.map((note) => note.startsWith("agreed keys are unavailable")),
    [true, true],
  );
  proxy.heal();
});

test.serial("each database has its own keys, folders, locks, counts and conflicts", async (t) => {
  const { url, kv } = await startTestNode(t);
  const zero = connect(url);
  const three = zero.database(3);
  await three.putMany(["a/1", "a/2", "b", "c"].map((key) => ({ key, value: 3 })));
  await zero.put("b", 0);
  t.deepEqual(
    [await three.getMany(["b", "none"]), await zero.getMany(["b", "c"])],
    [
      [3, undefined],
      [0, undefined],
    ],
  );
  t.like(await three.increment("b"), { key: "b", value: 4 });
  t.deepEqual([await three.touch("c", 600_000), await zero.touch("c", 600_000)], [true, false]);
  t.deepEqual(await three.folders(), ["a/"]);
  t.deepEqual(
    (await all(three.list({ start: "a/2", end: "c", reverse: true }))).map(({ key }) => key),
    ["b", "a/2"],
  );
  const first = (await send(url, "GET", "/v1/kv?db=3&match=[ac]*&limit=2")).json;
  t.like((await send(url, "GET", `/v1/kv?db=3&match=[ac]*&limit=2&cursor=${first.cursor}`)).json, {
    entries: [{ key: "c" }],
    cursor: undefined,
  });
  t.is((await send(url, "GET", `/v1/kv?db=4&match=[ac]*&cursor=${first.cursor}`)).status, 400);
  t.deepEqual((await send(url, "GET", "/v1/count?db=all&prefix=b")).json, { count: 2, db: "all", databases: { 0: 1, 3: 1 } });
  t.is((await send(url, "GET", "/v1/count")).text.trim(), '{"count":1}');
  const locks = [await three.lock("job", { waitMs: 0 }), await zero.lock("job", { waitMs: 0 })];
  await t.throwsAsync(three.lock("job", { waitMs: 0 }), { message: /the lock "job" is held/ });
  for (const lock of locks) t.true(await lock.release());

  for (const key of ["seat", inDatabase(3, "seat"), inDatabase(3, "table"), inDatabase(15, "seat")])
    for (const text of ["1", "2"]) await kv.write([{ key, value: Buffer.from(text), beside: true }]);
  for (const limit of [1, 2, 100]) {
    const found: number[] = [];
    for (let cursor = ""; cursor !== "&cursor=undefined";) {
      const { json } = await send(url, "GET", `/v1/conflicts?db=all&prefix=seat&limit=${limit}${cursor}`);
      found.push(...(json.conflicts as { db: number }[]).map(({ db }) => db));
      cursor = `&cursor=${json.cursor}`;
    }
    t.deepEqual(found, [0, 3, 15], `pages of ${limit}`);
  }
  const read = { body: '{"keys":["seat"],"siblings":true}' };
  for (const request of ["GET /v1/kv?", "GET /v1/conflicts?", "GET /v1/kv/seat?siblings&", "GET /v1/why/seat?", "POST /v1/read?"]) {
    const [method, path] = request.split(" ") as [string, string];
    const textOf = async (query: string) => (await send(url, method, path + query, method === "POST" ? read : {})).text;
    t.notRegex(await textOf(""), /"(type|db)":/, request);
    t.regex(await textOf("types"), /"type":"string"/, request);
  }
  await three.resolve("seat", ([chosen]) => chosen);
  t.deepEqual(
    (await all(three.conflicts())).map(({ key, database, type }) => [key, database, type]),
    [["table", 3, "string"]],
  );
  t.is((await all(zero.conflicts())).length, 1);
  t.throws(() => zero.database(16), { code: "invalid" });
});

test.serial("members keep their bytes and TTLs, and a stale edit brings nothing back", async (t) => {
  const node = await startTestNode(t);
  const store = connect(node.url);
  const binary = "\uFDD0base64:/wA=";
  await store.put("h", { a: 1 }, { type: "hash", ttlMs: 600_000 });
  await store.changeMembers("h", { type: "hash", set: [{ name: binary, value: binary, expiresInMs: 60_000 }] });
  t.is(await node.command('HSTRLEN h "\\xff\\x00"'), "(integer) 2");
  const { members, expiresInMs } = (await store.memberPage("h"))!;
  t.like(members[1], { name: binary, value: binary });
  t.true(...compared(members[1]!.expiresInMs!, "<=", 60_001));
  t.true(...compared(expiresInMs!, ">", 60_001));

  const { token } = await store.put("l", ["a", "b"], { type: "list" });
  await node.command("LPOP l");
  await store.put("l", ["a", "b", "c"], { type: "list", token });
  t.deepEqual(await store.get("l"), ["b", "c"]);
  await store.delete("l");
  await t.throwsAsync(store.put("l", ["a", "b", "c"], { type: "list", token }), { code: "condition-failed" });

  const session = store.session();
  await session.put("s", 1);
  await session.delete("s");
  await t.notThrowsAsync(session.put("s", ["a"], { type: "set" }));
});

test.serial("of concurrent writes with different types one wins, and a pipeline can delete a key and change its type", async (t) => {
  const { url } = await startTestNode(t);
  const store = connect(url);
  const results = await Promise.allSettled(TYPES.map((type) => store.put("k", VALUES[type], { type })));
  const winners = TYPES.filter((_, at) => results[at]!.status === "fulfilled");
  t.deepEqual(winners, [(await store.read("k"))!.type]);

  await store.put("p", 1);
  const put = 'PUT /v1/kv/p?type=list HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 5\r\n\r\n["a"]';
  const { text } = await sendRaw(url, `DELETE /v1/kv/p HTTP/1.1\r\nHost: localhost\r\n\r\n${put}`);
  t.deepEqual(text.match(/HTTP\/1\.1 \d+/g), ["HTTP/1.1 200", "HTTP/1.1 200"]);
});

test.serial("a counter is set by one write, to any number and under any policy that allows it", async (t) => {
  const node = await startTestNode(t, { merge: [{ prefix: "n:", policy: "counter" }] });
  const seen: string[] = [];
  node.kv.watch("", ({ value }) => void seen.push(`${value?.rule} ${Buffer.from(value?.value ?? []).toString()}`));
  for (const key of ["k", "n:1"]) {
    for (const body of ["1.50", "-2e2", "0"]) await send(node.url, "PUT", `/v1/kv/${key}?type=counter`, { body });
    await node.command(`INCR ${key}`);
    t.deepEqual(seen.splice(0), ["counter 1.5", "counter -200", "counter 0", "counter 1"], key);
  }
});

test.serial("bad input is refused with its field, and writes nothing", async (t) => {
  const merge = [
    { prefix: "n:", policy: "counter" },
    { prefix: "h:", policy: "fields" },
  ] as const;
  const { url, kv } = await startTestNode(t, { merge });
  const cases: [request: string, body: string | undefined, status: number, field?: string][] = [
    ["GET /v1/kv/k?db=16", undefined, 400, "db"],
    ["GET /v1/watch?db=all", undefined, 400, "db"],
    ["GET /v1/kv/?db=3", undefined, 400],
    [`GET /v1/kv?match=${"*".repeat(2_049)}`, undefined, 400, "match"],
    ["GET /v1/collections/", undefined, 400],
    ["GET /v1/collections/k?cursor=abcdefgh", undefined, 400, "cursor"],
    ["PUT /v1/kv/k?type=tree", "1", 400, "type"],
    ["PUT /v1/kv/k?type=zset", '{"a":"1"}', 400, "body"],
    ["PUT /v1/kv/k?type=list", "[]", 400, "body"],
    ["PUT /v1/kv/k?type=hash", "{", 400, "body"],
    ["PUT /v1/kv/k?type=counter", '"1"', 400, "body"],
    ["PUT /v1/kv/k?type=stream", '["a"]', 400, "body"],
    ["PUT /v1/kv/n:1?type=string", "1", 400, "type"],
    ["PUT /v1/kv/h:1?type=string", ' {"a":1}', 400, "type"],
    ["PUT /v1/kv/h:1?type=zset", '{"a":1}', 400],
    ["POST /v1/collections/k", "[", 400, "body"],
    ["POST /v1/collections/k", '{"type":"set"}', 400, "body"],
    ["POST /v1/collections/k", '{"type":"string","remove":["a"]}', 400, "type"],
    ["POST /v1/collections/k", '{"type":"zset","set":[{"name":"a"}]}', 400, "set[0].score"],
    ["POST /v1/collections/k", '{"type":"stream","set":[{"fields":["a"]}]}', 400, "set[0].fields"],
    ["POST /v1/collections/k", '{"type":"list","remove":["no id"]}', 400],
    ["POST /v1/collections/k", JSON.stringify({ type: "set", remove: Array(1_001).fill("a") }), 413, "body"],
    ["POST /v1/collections/k", JSON.stringify({ type: "set", set: [{ name: "a".repeat(4 << 20) }] }), 413],
    ["POST /v1/collections/k", '{"type":"list","set":[{"value":"{","format":"json"}]}', 400],
    ["POST /v1/collections/k", '{"type":"hash","set":[{"name":"a","value":"","expiresIn":1,"expiresWith":"a"}]}', 400, "set[0]"],
    ["POST /v1/collections/k", '{"type":"stream","remove":["1-0"],"expect":[]}', 400, "expect"],
    ["POST /v1/collections/k?w=2", '{"type":"set","set":[{"name":"a"}]}', 400, "w"],
  ];
  for (const [request, body, status, field] of cases) {
    const [method, path] = request.split(" ") as [string, string];
    const response = await send(url, method, path, { body, headers: { "content-type": "application/json" } });
    t.like(response.json, { status, ...(field !== undefined && { field }) }, `${request.slice(0, 60)} ${body?.slice(0, 60)}`);
  }
  t.is(kv.status().keys, 0);
});

test.serial("a read-only token reads members and cannot change them", async (t) => {
  const node = await startTestNode(t, { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t) });
  await node.command("SADD s a");
  const store = connect({ nodes: [node.url], token: READ_TOKEN });
  t.deepEqual(await all(store.members("s")), [{ name: "a" }]);
  await t.throwsAsync(store.changeMembers("s", { type: "set", remove: ["a"] }), { code: "not-allowed" });
  await t.throwsAsync(connect(node.url).memberPage("s"), { code: "no-token" });
});

test.serial("a change that too few nodes confirm says that it is stored", async (t) => {
  const [node, peer] = await startCluster(t, 2);
  const store = connect(node!.url);
  await until("the peer", () => node!.kv.status().peers[0]?.inSync, [node!, peer!]);
  await store.changeMembers("s", { type: "set", set: [{ name: "a" }] }, { copies: 2 });
  t.is(peer!.kv.get("s")?.collection?.count, 1);
  await peer!.stop();
  const error = await t.throwsAsync(store.changeMembers("s", { type: "set", set: [{ name: "b" }] }, { copies: 2 }));
  t.like(error, { code: "too-few-copies", mayBeStored: true });
  t.deepEqual(await store.get("s"), ["a", "b"]);
});
