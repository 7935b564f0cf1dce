/** The Kv interface of a node: validation of keys and tokens, expiry, paged listings, and watchers. */
import assert from "node:assert/strict";
import test from "ava";
import { Keyspace } from "../../../lib/core/routing/keyspace.ts";
import { toKeyOperation } from "../../../lib/core/interface/operation.ts";
import { INBOX_MAX } from "../../../lib/cluster/node/node.ts";
import * as fc from "fast-check";
import { Context } from "../../../lib/core/data/context.ts";
import type { ConcordError } from "../../../lib/core/errors.ts";
import type { KvEvent, KvOperation, KvValue } from "../../../lib/core/interface/kv.ts";
import type { Node } from "../../../lib/cluster/node/node.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import { createClock, START_MS } from "../../support/deterministic.ts";
import { createDrivenCluster, createDrivenNode, createHeldStorage, flushMicrotasks } from "../../support/driven-nodes.ts";
import { holds } from "../../support/property.ts";
import { json } from "../../support/stores.ts";

const put = (key: string, text: string, more: Partial<KvOperation> = {}): KvOperation => ({
  key,
  value: Buffer.from(/^[a-z]+$/.test(text) ? JSON.stringify(text) : text),
  ...more,
});
const textOf = (value: KvValue | undefined): string | undefined =>
  value === undefined
    ? undefined
    : Buffer.from(value.value)
        .toString()
        .replace(/^"([a-z]+)"$/, "$1");
const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

test("a value is returned as written, with its writer, time and content type", async (t) => {
  const { kv } = await createDrivenNode("a");
  const { changed, copies, tokens } = await kv.write([
    put("ключ", '{"x":1}'),
    put("k", "\0\xff", { contentType: "text/plain", ttlMs: 10 }),
  ]);
  t.deepEqual([changed, copies, tokens.length], [[true, true], 1, 2]);
  const value = kv.get("ключ")!;
  t.is(textOf(value), '{"x":1}');
  t.like(value, { contentType: "", siblings: 1, expiresAtMs: 0, writer: "a", writtenMs: START_MS });
  t.like(kv.get("k"), { contentType: "text/plain", expiresAtMs: START_MS + 10 });
  t.deepEqual([kv.get("other"), kv.siblings("other")], [undefined, []]);
});

test("writeEach stores or rejects each operation separately", async (t) => {
  const { kv } = await createDrivenNode("a");
  t.deepEqual(
    await new Keyspace(kv).writeEach([put("a", "1"), put("a", "2"), put("b", "3")].map(toKeyOperation), { client: THIS_PROCESS }),
    [undefined, undefined, undefined],
  );
  const taken = { condition: { kind: "absent" } } as const;
  const refusals = await new Keyspace(kv).writeEach(
    [put("", "0"), put("a", "4", taken), put("c", "5", taken), put("a", "{"), put("b", "6")].map(toKeyOperation),
    { client: THIS_PROCESS },
  );
  t.deepEqual(
    refusals.map((error) => error?.code),
    ["invalid", "condition-failed", undefined, "invalid", undefined],
  );
  t.deepEqual(
    ["a", "b", "c"].map((key) => textOf(kv.get(key))),
    ["2", "6", "5"],
  );
});

test("writeEach accepts more operations than the inbox holds", async (t) => {
  const { kv } = await createDrivenNode("a");
  const operations = Array.from({ length: INBOX_MAX + 2_000 }, (_, n) => put(`k${n}`, "1"));
  // The invalid key makes each operation a request of its own.
  const errors = await new Keyspace(kv).writeEach([put("", "1"), ...operations].map(toKeyOperation), { client: THIS_PROCESS });
  t.deepEqual(
    errors.flatMap((error) => error?.code ?? []),
    ["invalid"],
  );
  t.is(kv.status().keys, INBOX_MAX + 2_000);
});

test("keys have 1 to 1,024 bytes of UTF-8", async (t) => {
  const { kv } = await createDrivenNode("a");
  const refusals: [string, string][] = [
    ["", "invalid"],
    ["k".repeat(1025), "too-large"],
    ["ключ".repeat(128) + "к", "too-large"],
  ];
  for (const [key, code] of refusals) {
    t.throws(() => kv.get(key), { code });
    t.throws(() => kv.siblings(key), { code });
    await t.throwsAsync(kv.write([put(key, "1")]), { code });
  }
  await kv.write([put("ключ".repeat(128), "1"), put("\0", "2")]);
  t.deepEqual([textOf(kv.get("ключ".repeat(128))), textOf(kv.get("\0"))], ["1", "2"]);
});

test("a time to live is 1 ms to 100 years, and the value expires at the exact millisecond", async (t) => {
  const clock = createClock();
  const { kv } = await createDrivenNode("a", { clock });
  for (const ttlMs of [0, -1, NaN, Infinity, 1e14]) await t.throwsAsync(kv.write([put("k", "1", { ttlMs })]), { code: "invalid" });
  await kv.write([put("k", "short", { ttlMs: 100 }), put("l", "lasting"), put("m", "1", { ttlMs: 0.5 })]);
  t.is(kv.get("m")?.expiresAtMs, START_MS + 1);
  clock.advance(99);
  t.is(textOf(kv.get("k")), "short");
  clock.advance(1);
  t.deepEqual([kv.get("k"), kv.siblings("k"), textOf(kv.get("l"))], [undefined, [], "lasting"]);
  t.deepEqual(
    kv.list({ limit: 10 }).entries.map(({ key }) => key),
    ["l"],
  );
  await kv.write([put("k", "other", { token: (await kv.write([put("k", "again")])).tokens[0] })]);
  t.is(textOf(kv.get("k")), "other");
});

test("a write or delete with a token removes only the values that the read saw", async (t) => {
  const { kv } = await createDrivenNode("a");
  await kv.write([put("k", "1")]);
  const { token } = kv.get("k")!;
  await kv.write([put("k", "2", { token })]);
  const late = await kv.write([put("k", "3", { token })]);
  t.deepEqual(kv.siblings("k").map(textOf).sort(), ["2", "3"]);
  t.is(kv.get("k")!.siblings, 2);
  await kv.write([{ key: "k", value: undefined, token: late.tokens[0] }]);
  t.deepEqual(kv.siblings("k").map(textOf), ["2"]);
  await kv.write([put("k", "4", { beside: true })]);
  t.is(kv.siblings("k").length, 2);
  await kv.write([put("k", "5", { token: kv.siblings("k")[1]!.token })]);
  t.deepEqual(kv.siblings("k").map(textOf), ["5"], "the token of any sibling covers all siblings");
  t.deepEqual((await kv.write([{ key: "k", value: undefined, token }])).changed, [false], "seen already");
});

test("an invalid token, or one for another key, is rejected before anything is written", async (t) => {
  const { kv } = await createDrivenNode("a");
  await kv.write([put("k", "1"), put("l", "1")]);
  const { token } = kv.get("k")!;
  for (const wrong of [token, "", "nonsense", token.slice(0, -2)]) {
    const write = kv.write([put("k", "2"), put("l", "2", { token: wrong })]);
    await t.throwsAsync(write, { code: "invalid", message: /token/ }, wrong);
  }
  t.deepEqual([textOf(kv.get("k")), textOf(kv.get("l"))], ["1", "1"]);
});

test("get shows one of the siblings, the same one that siblings shows first", async (t) => {
  const { kv } = await createDrivenNode("a");
  for (const text of ["1", "2", "3"]) await kv.write([put("k", text, { beside: true })]);
  t.is(textOf(kv.get("k")), "3", "the latest");
  t.deepEqual(kv.siblings("k").map(textOf), ["3", "2", "1"]);
});

/** Includes keys with common byte prefixes, and multi-byte characters. */
const name = fc.string({ unit: fc.constantFrom("a", "b", "é", "è", "鍵", "🔑", "\u{10ffff}", "\x7f"), minLength: 1, maxLength: 4 });

test("list returns each key with the prefix once, in byte order, page by page", async (t) => {
  await holds(
    t,
    fc.asyncProperty(
      fc.uniqueArray(name, { maxLength: 25, size: "max" }),
      fc.oneof(name, fc.constant("")),
      fc.integer({ min: 1, max: 7 }),
      async (keys, prefix, limit) => {
        const { kv } = await createDrivenNode("a");
        if (keys.length > 0) await kv.write(keys.map((key) => put(key, "1")));
        const expected = keys.filter((key) => key.startsWith(prefix)).sort(byBytes);
        const listed: string[] = [];
        for (let after: string | undefined, pages = 0; ; pages++) {
          const { entries, cursor } = kv.list({ prefix, limit, ...(after === undefined ? {} : { after }) });
          assert.ok(entries.length <= limit && pages <= keys.length);
          listed.push(...entries.map(({ key }) => key));
          if (cursor === undefined) break;
          after = cursor;
        }
        assert.deepEqual(listed, expected);
        const from = keys[0] ?? "a";
        const rest = kv.list({ prefix, after: from, limit: 100 }).entries.map(({ key }) => key);
        assert.deepEqual(
          rest,
          expected.filter((key) => byBytes(key, from) > 0),
        );
      },
    ),
    { numRuns: 60 },
  );
});

test("a page passes expired keys, but ends with a cursor after many megabytes of them", async (t) => {
  const clock = createClock();
  const { kv } = await createDrivenNode("a", { clock });
  const large = JSON.stringify("x".repeat(8_000_000));
  for (let n = 0; n < 8; n++) await kv.write([put(`k${n}`, n < 6 ? large : "1", n < 6 ? { ttlMs: 1 } : {})]);
  clock.advance(1);
  const first = kv.list({ limit: 3 });
  t.deepEqual([first.entries.length, first.cursor], [0, "k4"]);
  const second = kv.list({ limit: 3, after: "k4" });
  t.deepEqual([second.entries.map(({ key }) => key), second.cursor], [["k6", "k7"], undefined]);
});

test("reads see only durable data", async (t) => {
  const storage = createHeldStorage();
  const { kv } = await createDrivenNode("a", { storage });
  const events: KvEvent[] = [];
  kv.watch("", (event) => events.push(event));
  const writing = kv.write([put("k", "1")]);
  await flushMicrotasks();
  t.deepEqual([kv.get("k"), kv.siblings("k"), kv.list({ limit: 9 }).entries, events], [undefined, [], [], []]);
  await storage.release();
  await writing;
  t.is(textOf(kv.get("k")), "1");
  t.is(events.length, 1);
});

test("watchers get local and replicated puts and deletes of their prefix, until they stop", async (t) => {
  const { nodes } = await createDrivenCluster(["a", "b"]);
  const [a, b] = nodes.map(({ kv }) => kv) as [NonNullable<(typeof nodes)[0]>["kv"], NonNullable<(typeof nodes)[0]>["kv"]];
  const heard: string[] = [];
  const stop = b.watch("кл", ({ kind, key, value }) => heard.push(`${kind} ${key} ${textOf(value) ?? ""}`));
  await a.write([put("ключ", "1"), put("other", "1")]);
  await flushMicrotasks();
  await b.write([put("клад", "2", { ttlMs: 5 })]);
  await a.write([{ key: "ключ", value: undefined }]);
  await flushMicrotasks();
  await a.write([{ key: "ключ", value: undefined }]);
  t.deepEqual(heard, ["put ключ 1", "put клад 2", "delete ключ "]);
  stop();
  await a.write([put("ключ", "3")]);
  await flushMicrotasks();
  t.is(heard.length, 3);
});

test("a watcher gets each pushed change, even when two changes of a new key become durable together", async (t) => {
  const { nodes } = await createDrivenCluster(["a", "b"]);
  const [a, b] = nodes.map(({ node }) => node) as [Node, Node];
  const heard: string[] = [];
  nodes[1]!.kv.watch("", ({ kind, key, value }) => heard.push(`${kind} ${key} ${textOf(value) ?? ""}`));
  const { store } = a.replica;
  const entries = [store.put("k", json("1"), 0).entry, store.put("k", json("2"), 0).entry];
  for (const [exchange, entry] of entries.entries()) {
    b.receive("a", { kind: "push", exchange, entries: [entry], context: new Context() });
  }
  await flushMicrotasks();
  t.deepEqual(heard, ["put k 1", "put k 2"]);
});

test("a watcher gets an expire event when the value is swept", async (t) => {
  const clock = createClock();
  const { kv, node } = await createDrivenNode("a", { clock });
  await kv.write([put("k", "1", { ttlMs: 5 })]);
  const heard: string[] = [];
  kv.watch("", ({ kind, key }) => heard.push(`${kind} ${key}`));
  clock.advance(20_000);
  node.tick();
  await flushMicrotasks();
  t.deepEqual(heard, ["expire k"]);
  t.is(kv.status().keys, 0);
});

test("copies: a write counts the nodes that hold it, and fails with the count when they are too few", async (t) => {
  const { nodes, network, tick } = await createDrivenCluster(["a", "b", "c"]);
  const { kv } = nodes[0]!;
  const outcome = async (copies: number): Promise<number | string> => {
    const writing = kv.write([put("k", `${copies}`)], { copies }).then(
      (receipt) => receipt.copies,
      (error: unknown) => (error as ConcordError).code,
    );
    await flushMicrotasks();
    for (let seconds = 0; seconds < 6; seconds++) await tick();
    return writing;
  };
  t.deepEqual([await outcome(1), await outcome(2), await outcome(3), await outcome(4)], [1, 2, 3, "invalid"]);
  network.detach("b");
  network.detach("c");
  t.is(await outcome(2), "too-few-copies");
  t.is(textOf(kv.get("k")), "2", "the write stays");
  network.attach("b", nodes[1]!.node);
  for (let seconds = 0; seconds < 40; seconds++) await tick();
  t.is(textOf(nodes[1]!.kv.get("k")), "2", "and reaches the others when they are back");
});

test("the status reports the data, the peers, whether they are in sync, and the last repair", async (t) => {
  const { nodes, tick } = await createDrivenCluster(["a", "b"]);
  const [a, b] = nodes.map(({ kv }) => kv) as [NonNullable<(typeof nodes)[0]>["kv"], NonNullable<(typeof nodes)[0]>["kv"]];
  await a.write([put("k", "1"), put("l", "2")], { local: true });
  await a.write([put("k", "3", { beside: true })], { local: true });
  t.not(a.hash(), b.hash());
  for (let seconds = 0; seconds < 30; seconds++) await tick();
  t.is(a.hash(), b.hash());
  t.like(b.status(), {
    name: "b",
    address: "b",
    keys: 2,
    count: 3,
    hash: a.hash(),
    exceptions: 0,
    repairingWith: undefined,
    sketchReady: true,
    stopped: undefined,
  });
  t.like(b.status().peers[0], { address: "a", name: "a", status: "alive", listed: true, inSync: true });
  t.like(b.status().lastRepair, { peer: "a", result: "joined", entriesIn: 2 });
  await nodes[1]!.node.stop();
  t.is(b.status().stopped, "the node is stopping");
});

test("invalid JSON is rejected when declared as JSON, and the node keeps running", async (t) => {
  const { kv } = await createDrivenNode("a");
  await t.throwsAsync(kv.write([{ key: "k", value: Buffer.from('{"a') }]), { code: "invalid", message: /not JSON .* content type/ });
  await kv.write([{ key: "k", value: Buffer.from('{"a'), contentType: "text/plain" }]);
  t.is(kv.get("k")?.contentType, "text/plain");
});

test("a watcher's exception is reported, and affects neither the write nor other watchers", async (t) => {
  const errors: unknown[] = [];
  const { kv } = await createDrivenNode("a", { onWatcherError: (error) => errors.push(error) });
  const heard: string[] = [];
  kv.watch("", () => {
    throw new Error("a bug of the program");
  });
  kv.watch("", ({ key }) => heard.push(key));
  await kv.write([put("k", "1")]);
  await kv.write([put("l", "1")]);
  t.deepEqual(
    [heard, errors.map((error) => (error as Error).message)],
    [
      ["k", "l"],
      ["a bug of the program", "a bug of the program"],
    ],
  );
});
