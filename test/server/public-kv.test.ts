/** The public API as plain JavaScript calls it. This file needs its own process, because it replaces `console.warn`. */
import { inspect } from "node:util";
import test from "ava";
import { connect, type Connection } from "../../lib/client/sdk/connect.ts";
import type { OPTIONS } from "../../lib/client/sdk/connection.ts";
import { concordDriver } from "../../lib/client/adapters/unstorage.ts";
import type { KvOperation, KvValue } from "../../lib/core/interface/kv.ts";
import { createNode, type EmbedOptions } from "../../lib/server/embedded.ts";
import type { NODE_OPTIONS, SERVE_OPTIONS, ServeOptions } from "../../lib/server/options.ts";
import { send } from "../support/http.ts";
import { longTest } from "../support/long.ts";
import { startCluster, startTestNode, until, type TestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";

const textOf = (value: KvValue | undefined): string => Buffer.from(value?.value ?? "").toString();
const setting = (value: Uint8Array): KvOperation => ({
  key: "hash",
  value: undefined,
  collection: { type: "hash", changes: [{ kind: "set", name: Buffer.from("f"), value }] },
});

test("a wrong argument is refused with its name, and nothing is stored", async (t) => {
  const { kv, keys } = await startTestNode(t);
  const cases: [operation: object, message: RegExp][] = [
    [{ value: "hello" }, /^operations\.0\.value must be a Uint8Array, such as Buffer\.from/],
    [{ value: new ArrayBuffer(5) }, /value must be a Uint8Array/],
    [{ value: new Uint16Array([300]) }, /value must be a Uint8Array/],
    [{ value: null }, /value must be a Uint8Array/],
    [{ ttlMs: "1000" }, /ttlMs must be number/],
    [{ key: "\ud800" }, /key has an unpaired surrogate/],
    [{ contentType: "text/plain\n" }, /contentType has a control character/],
    [{ contentType: "", value: Buffer.from("{"), validated: true }, /not JSON/],
    [{ contentType: "", value: Buffer.from([0x22, 0xff, 0x22]) }, /not UTF-8/],
    [setting("hello" as never), /collection\.changes\.0\.value must be a Uint8Array/],
  ];
  for (const [operation, message] of cases)
    for (const api of [kv, keys])
      await t.throwsAsync(api.write([{ key: "k", value: Buffer.from("1"), contentType: "text/plain", ...operation }]), {
        code: "invalid",
        message,
      });
  t.throws(() => kv.watch("", undefined as never), { code: "invalid" });
  t.is(kv.status().keys, 0);
  await kv.write([{ key: "k", value: Buffer.from("1"), touch: null as never }]);
  await t.throwsAsync(startTestNode(t, { insecure: "false" as never }), { code: "invalid" });
});

const JUNK: readonly unknown[] = [
  ...[undefined, null, true, "", "x", "1", 0, -1, 1.5, 2, NaN, Infinity, -Infinity, 2 ** 53, 1e300, 1n, {}, [], [1], [NaN], [null]],
  ...[new ArrayBuffer(2), Buffer.alloc(0), Buffer.from([0xff]), new Map([["a", 0.5]]), new Map([[1, 1]]), Symbol.iterator],
];

const name = Buffer.from("a");
const changes = [
  { kind: "set", name, value: name, score: 1, ttlMs: 60_000 },
  { kind: "set", name, json: "1" },
  { kind: "remove", name },
  { kind: "increment", name, by: 1 },
  { kind: "expire", name, ttlMs: 60_000 },
  { kind: "push", end: "left", value: name },
  { kind: "insert", left: name, right: name, value: name },
];

const VALID: readonly object[] = [
  { value: Buffer.from("1"), ttlMs: 60_000, writtenMs: 5, keptExpiryMs: 0, beside: false, token: undefined, isCounter: false },
  { value: name, contentType: "text/plain", condition: { kind: "all", conditions: [{ kind: "unmatched", tags: ["a"] }] } },
  { value: Buffer.from('{"a":1}'), parts: "fields", changedParts: [0], partTtlsMs: new Map([["a", 60_000]]) },
  { increment: 1, ttlMs: 60_000 },
  { increments: new Map([["a", 1]]) },
  { touch: true, ttlMs: 60_000 },
  ...["hash", "set", "zset", "list", "stream"].flatMap((type) =>
    changes.map((change) => ({ collection: { type, changes: [change], replaces: false } })),
  ),
];

/** The value with each of its parts replaced by each kind of junk. */
function spoiled(value: unknown): unknown[] {
  if (typeof value !== "object" || value === null || value instanceof Map || value instanceof Uint8Array) return [...JUNK];
  const copyWith = (part: string, other: unknown) => Object.assign(Array.isArray(value) ? [] : {}, value, { [part]: other });
  return [...JUNK, ...Object.entries(value).flatMap(([part, inner]) => spoiled(inner).map((other) => copyWith(part, other)))];
}

const PAGE = { prefix: "", after: "", start: "", limit: 5, bytesMax: 100, separator: "/" };

const CALLS: readonly (readonly [method: string, args: readonly unknown[]])[] = [
  ["write", [[{ key: "k", value: Buffer.from("1") }], { copies: 1, local: false, withValues: true }]],
  ...Object.entries({
    ...{ get: ["k"], why: ["k"], holders: ["k"], siblings: ["k"], read: [["k"], { copies: 1, token: undefined }] },
    ...{ refresh: ["k", { copies: 1, token: undefined }], list: [PAGE], conflicts: [PAGE], count: [{ prefix: "" }] },
    ...{ repair: ["nobody"], compare: ["nobody"], command: ["PING"] },
  }),
];

longTest("no call stops a node or its peer, or stores what an export cannot carry", async (t) => {
  const nodes = (await startCluster(t, 2, { tuning: { pingEveryMs: 1_000, copiesTimeoutMs: 50 } })) as [TestNode, TestNode];
  const [node, peer] = nodes;
  const ticker = setInterval(() => nodes.forEach((one) => one.tick()), 50);
  t.teardown(() => clearInterval(ticker));
  const attempt = async (call: () => unknown, what: unknown): Promise<void> => {
    await Promise.allSettled([(async () => call())()]);
    if (nodes.some(({ lines }) => lines.some((line) => line.includes("has stopped")))) t.fail(inspect(what, { depth: 9 }));
  };
  let count = 0;
  for (const valid of VALID)
    for (const operation of spoiled(valid)) {
      const key = `k${count++}`;
      // Some changes act only on what exists.
      const earlier = "collection" in valid ? { collection: { ...(valid.collection as object), changes: [changes[0]] } } : valid;
      for (const one of [earlier, operation]) await attempt(() => node.kv.write([{ key, ...(one as object) } as KvOperation]), one);
    }
  for (const api of [node.kv, node.keys]) {
    const methods = { ...api, command: (line: string) => node.command(line) } as unknown as Record<string, (...all: unknown[]) => unknown>;
    for (const [method, valid] of CALLS)
      for (const args of spoiled(valid)) await attempt(() => methods[method]!(...(args as unknown[])), [method, args]);
  }
  await until("the nodes are equal", () => node.kv.hash() === peer.kv.hash(), nodes);
  const exported = (await send(peer.url, "GET", "/v1/export")).text;
  const copy = await startTestNode(t);
  const { refused } = (await send(copy.url, "POST", "/v1/import", { body: exported })).json as { refused: { why: string }[] };
  // Only an embedding program may use any text as a media type.
  t.deepEqual(
    refused.map(({ why }) => why),
    ['"x" is not a media type', '"1" is not a media type'],
  );
});

for (const hasFolder of [false, true])
  test(`the store owns its bytes, ${hasFolder ? "on disk" : "in memory"}`, async (t) => {
    const { kv, keys } = await startTestNode(t, hasFolder ? { folder: await temporaryFolder(t) } : {});
    kv.watch("text", ({ value }) => value?.value.fill(0x77));
    const buffer = Buffer.from("first");
    const written = kv.write([{ key: "text", value: buffer, contentType: "text/plain" }, setting(buffer)], { withValues: true });
    buffer.write("other");
    const { values, collections } = await written;
    const { collection } = kv.get("hash")!;
    const results = [
      ...[values![0], collections![1]!.outcomes[0]!.after, kv.get("text"), kv.siblings("text")[0], kv.why("text").shown],
      ...[kv.list({ prefix: "text", limit: 1 }).entries[0]!.value, await keys.get("text"), (await keys.read(["text"])).values[0]],
      ...[collection!.get(Buffer.from("f")), ...collection!.members(), ...collection!.slice(0, 0)],
    ];
    for (const result of results) result!.value.fill(0x78);
    t.deepEqual([textOf(kv.get("text")), textOf(kv.get("hash"))], ["first", '{"f":"first"}']);
  });

test("the client sends the bytes that it was given, and refuses a missing key", async (t) => {
  const { url, kv } = await startTestNode(t);
  const store = connect(url);
  const buffer = Buffer.from("first");
  const written = [store.put("one", buffer), store.putMany([{ key: "many", value: buffer }])];
  buffer.write("other");
  await Promise.all(written);
  t.deepEqual([textOf(kv.get("one")), textOf(kv.get("many"))], ["first", "first"]);
  await t.throwsAsync(store.put(undefined as never, 1), { code: "invalid", message: "the key must be a string, got undefined" });
});

test("an unknown option is refused with the nearest real one, and nothing is written", async (t) => {
  const { url, kv } = await startTestNode(t, { unset: undefined } as Partial<ServeOptions>);
  const store = connect(url);
  const rejects = (call: Promise<unknown>, message: RegExp) => t.throwsAsync(call, { code: "invalid", message });
  const throws = (call: () => unknown, message: RegExp) => t.throws(call, { code: "invalid", message });
  await rejects(startTestNode(t, { data: "x" } as Partial<ServeOptions>), /^startNode has no option "data"; did you mean "folder"\?$/);
  await rejects(createNode({ foldr: "x" } as EmbedOptions), /did you mean "folder"/);
  for (const options of [{}, { folder: undefined }, { folder: "x", memory: true }]) await rejects(createNode(options), /either a folder/);
  await rejects(kv.write([{ key: "k", value: Buffer.from("1"), ttl: 5 } as KvOperation]), /an operation of write .* "ttlMs"/);
  await rejects(kv.write([{ key: "k", value: Buffer.from("1") }], { w: 2 } as object), /did you mean "copies"/);
  for (const view of [store, store.database(1), store.session()]) await rejects(view.put("k", 1, { ttl: 5 } as object), /"ttlMs"/);
  await rejects(store.put("k", 1, { ifNotExists: true } as object), /did you mean "ifAbsent"/);
  await rejects(store.put("k", 1, 60_000 as never), /third argument of put .* ttlMs/);
  await rejects(store.putMany([{ key: "k", value: 1, ttl: 5 } as never]), /an entry of putMany/);
  throws(() => store.list({ pattern: "k*" } as object), /did you mean "match"/);
  throws(() => connect({ nodes: [url], ...{ db: 3 } }), /did you mean "database"/);
  for (const target of [{ nodes: [url] }, { store }]) throws(() => concordDriver({ ...target, ...{ base: "a" } }), /did you mean "prefix"/);
  t.is(kv.status().keys, 0);
  t.deepEqual(await Promise.all(["k", "l"].map(store.get.bind(store) as (key: string) => Promise<unknown>)), [undefined, undefined]);
});

test("a mount of unstorage gives its items a TTL, unless they have their own", async (t) => {
  const { url, kv } = await startTestNode(t);
  const driver = concordDriver({ nodes: [url], prefix: "", ttl: 600, driver: "concord/unstorage" });
  await Promise.all([driver.setItem("usual", "1", {}), driver.setItem("lasting", "1", { ttl: 0 })]);
  t.deepEqual([kv.get("usual")!.expiresAtMs > 0, kv.get("lasting")!.expiresAtMs], [true, 0]);
});

/** A real option that a list lacks would get a warning. The type checker then names it here. */
type Complete<Options, Listed> = Record<Exclude<keyof Options, Listed>, never>;

type ByMethod = {
  [Name in keyof typeof OPTIONS]: Exclude<
    keyof NonNullable<Parameters<Connection[Name]>[(typeof OPTIONS)[Name][0]]>,
    (typeof OPTIONS)[Name][number]
  >;
};

export const UNLISTED: [
  Complete<ServeOptions, (typeof SERVE_OPTIONS)[number]>,
  Complete<EmbedOptions, (typeof NODE_OPTIONS)[number]>,
  Record<ByMethod[keyof ByMethod], never>,
] = [{}, {}, {}];
