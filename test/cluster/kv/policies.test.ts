/** Merge policies through the Kv interface, with concurrent writes on two nodes: what is stored, shown, rejected and listed. */
import test from "ava";
import type { KvOperation, KvValue } from "../../../lib/core/interface/kv.ts";
import { ENTRY_BYTES_MAX } from "../../../lib/core/store/capacity.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode, type DrivenNodeOptions } from "../../support/driven-nodes.ts";
import { everyOf, including, someOf } from "../../support/explained.ts";

const put = (key: string, value: unknown, more: Partial<KvOperation> = {}): KvOperation => ({
  key,
  value: Buffer.from(JSON.stringify(value)),
  ...more,
});
const add = (key: string, by: number, more: Partial<KvOperation> = {}): KvOperation => ({ key, value: undefined, increment: by, ...more });
const jsonOf = (value: KvValue | undefined): unknown => (value === undefined ? undefined : JSON.parse(Buffer.from(value.value).toString()));
const shown = (node: DrivenNode, key: string): unknown => jsonOf(node.kv.get(key));

const MERGE = ["cart:=union", "config:=fields", "n:=counter", "all:=siblings", "low:=min", "high:=max"];

/** Two nodes that are partitioned until `meet` is called. */
async function pair(options: DrivenNodeOptions = {}) {
  const clock = options.clock ?? createClock();
  const [a, b] = [
    await createDrivenNode("a", { merge: MERGE, ...options, clock }),
    await createDrivenNode("b", { merge: MERGE, ...options, clock }),
  ];
  const tell = (from: DrivenNode, to: DrivenNode, keys: readonly string[]): void => {
    const { store } = from.node.replica;
    const entries = keys.map((key) => store.wireEntry(key, []));
    to.node.receive(from.node.replica.store.options.name, { kind: "push", exchange: 1, context: store.context.clone(), entries });
  };
  const meet = async (...keys: string[]): Promise<void> => {
    tell(a, b, keys);
    tell(b, a, keys);
    await flushMicrotasks();
  };
  return { a, b, meet, clock };
}

test("increments from all nodes add up, also on top of an existing number", async (t) => {
  const { a, b, meet } = await pair();
  await a.kv.write([put("m", 10)]);
  await meet("m");
  await Promise.all([a.kv.write([add("m", 5)]), b.kv.write([add("m", 7)]), b.kv.write([add("m", 1)])]);
  await meet("m");
  t.deepEqual([shown(a, "m"), shown(b, "m")], [23, 23]);
  t.is(a.kv.get("m")!.rule, "counter");
  await a.kv.write([put("m", 3)]);
  await b.kv.write([add("m", 1)]);
  await meet("m");
  t.is(shown(a, "m"), 4, "a number written to a counter is a difference, also without a policy");
  t.is((await a.kv.write([add("new", -2)])).changed[0], true);
  t.is(shown(a, "new"), -2);
});

test("a touch of a number at two nodes does not count it twice", async (t) => {
  const { a, b, meet } = await pair();
  // The state of a value that was written before the policy was set.
  const plain = await createDrivenNode("c");
  await plain.kv.write([put("n:1", 10)]);
  for (const node of [a, b]) {
    const { store } = plain.node.replica;
    node.node.receive("c", { kind: "push", exchange: 1, context: store.context.clone(), entries: [store.wireEntry("n:1", [])] });
  }
  await flushMicrotasks();
  const touch = { key: "n:1", value: undefined, touch: true, ttlMs: 60_000 };
  await Promise.all([a.kv.write([touch]), b.kv.write([touch])]);
  await meet("n:1");
  t.deepEqual([shown(a, "n:1"), shown(b, "n:1")], [10, 10]);
  await a.kv.write([add("n:1", 1)]);
  t.is(shown(a, "n:1"), 11);
});

test("a union keeps all added elements, even those that the write's token had not seen, and so does a touch", async (t) => {
  const { a, b, meet } = await pair();
  await a.kv.write([put("cart:1", ["x"])]);
  const { token } = a.kv.get("cart:1")!;
  await a.kv.write([put("cart:1", ["x", "y"], { token })]);
  await a.kv.write([put("cart:1", ["x", "z"], { token })]);
  t.deepEqual((shown(a, "cart:1") as string[]).sort(), ["x", "y", "z"]);
  t.is(a.kv.get("cart:1")!.siblings, 1, "a write absorbs all siblings on its node");
  await meet("cart:1");
  await Promise.all([a.kv.write([put("cart:1", ["x", "y", "z", "a"])]), b.kv.write([put("cart:1", ["y", "b"])])]);
  await meet("cart:1");
  const touch = { key: "cart:1", value: undefined, touch: true, ttlMs: 60_000 };
  await Promise.all([a.kv.write([touch]), b.kv.write([touch])]);
  await meet("cart:1");
  for (const node of [a, b]) t.deepEqual((shown(node, "cart:1") as string[]).sort(), ["a", "b", "y"]);
  t.deepEqual(
    a.kv.siblings("cart:1").map((value) => value.contentType),
    [""],
    "no reader sees what is stored",
  );
});

test("fields, max, min and siblings apply to reads, listings and watchers", async (t) => {
  const { a, b, meet } = await pair();
  const seen: unknown[] = [];
  a.kv.watch("", ({ value }) => seen.push(jsonOf(value)));
  await a.kv.write([put("config:", { size: 1 }), put("high:", 5), put("low:", 5), put("all:", 1)]);
  await b.kv.write([put("config:", { colour: 2 }), put("high:", 9), put("low:", 9), put("all:", 2)]);
  await meet("config:", "high:", "low:", "all:");
  for (const node of [a, b]) {
    t.deepEqual([shown(node, "config:"), shown(node, "high:"), shown(node, "low:")], [{ size: 1, colour: 2 }, 9, 5]);
    t.is(node.kv.get("all:")!.rule, "siblings");
    t.deepEqual(
      node.kv
        .list({ limit: 10 })
        .entries.map(({ value }) => jsonOf(value))
        .slice(1),
      [{ size: 1, colour: 2 }, 9, 5],
    );
    t.deepEqual(
      node.kv.conflicts({ limit: 10 }).entries.map(({ key }) => key),
      ["all:"],
    );
  }
  t.true(...someOf(seen, (value) => JSON.stringify(value) === '{"size":1,"colour":2}'));
});

test("equal values are not a conflict, and a write that has seen all siblings resolves one", async (t) => {
  const { a, b, meet } = await pair();
  await a.kv.write([put("same", { x: 1, y: 2 }), put("k", 1)]);
  await b.kv.write([{ key: "same", value: Buffer.from('{"y":2, "x":1}') }, put("k", 2)]);
  await meet("same", "k");
  t.is(a.kv.get("same")!.siblings, 1);
  t.is(a.kv.siblings("same").length, 1);
  t.is(a.kv.get("k")!.siblings, 2);
  t.deepEqual(
    a.kv.conflicts({ limit: 10 }).entries.map(({ key }) => key),
    ["k"],
  );
  t.deepEqual(a.kv.conflicts({ limit: 1 }).entries.length, 1);
  t.is(a.kv.conflicts({ limit: 1 }).cursor, "k");
  t.deepEqual(a.kv.conflicts({ limit: 1, after: "k" }).entries, []);
  t.deepEqual(a.kv.conflicts({ limit: 9, prefix: "x" }).entries, []);
  await a.kv.write([put("k", 3)]);
  t.deepEqual(a.kv.conflicts({ limit: 10 }).entries, []);
});

test("an increment keeps the number's expiry unless it has its own time to live", async (t) => {
  const { a, b, meet, clock } = await pair();
  const left = (node: DrivenNode, key: string): number | undefined => node.kv.get(key)?.expiresInMs;
  for (const key of ["n:1", "plain"]) {
    await a.kv.write([add(key, 1, { ttlMs: 60_000 })]);
    clock.advance(10_000);
    await a.kv.write([add(key, 1)]);
    t.deepEqual([shown(a, key), left(a, key)], [2, 50_000]);
    await a.kv.write([add(key, 1, { ttlMs: 5_000 })]);
    t.is(left(a, key), 5_000);
    clock.advance(5_001);
    await a.kv.write([add(key, 1)]);
    t.deepEqual([shown(a, key), left(a, key)], [1, undefined], "a new number does not expire");
    await a.kv.write([add(key, 1)]);
    t.is(left(a, key), undefined);
  }
  await a.kv.write([put("plain", 7, { ttlMs: 60_000 })]);
  await a.kv.write([add("plain", 1)]);
  t.deepEqual([shown(a, "plain"), left(a, "plain")], [8, 60_000], "a number that was written keeps its expiry too");
  await Promise.all([a.kv.write([add("n:2", 1, { ttlMs: 20_000 })]), b.kv.write([add("n:2", 1, { ttlMs: 30_000 })])]);
  await meet("n:2");
  await Promise.all([a.kv.write([add("n:2", 1)]), b.kv.write([add("n:2", 1)])]);
  await meet("n:2");
  t.deepEqual([shown(a, "n:2"), left(a, "n:2"), left(b, "n:2")], [4, 30_000, 30_000], "after a merge the later expiry wins");
});

test("a write does not absorb expired values", async (t) => {
  const { a, clock } = await pair();
  await a.kv.write([put("cart:", ["old"], { ttlMs: 1_000 }), add("n:", 5, { ttlMs: 1_000 })]);
  clock.advance(1_001);
  await a.kv.write([put("cart:", ["new"]), add("n:", 1)]);
  t.deepEqual([shown(a, "cart:"), shown(a, "n:")], [["new"], 1]);
});

test("a value that does not suit the policy is rejected with a reason, before anything changes", async (t) => {
  const { a } = await pair();
  await a.kv.write([put("text", "x"), put("half", 0.5)]);
  const before = a.kv.hash();
  const ok = put("ok", 1);
  const large = Buffer.from(JSON.stringify(["x".repeat(ENTRY_BYTES_MAX - 10)]));
  const cases: [operations: KvOperation[], why: RegExp][] = [
    [[ok, put("cart:", 1)], /is union, so its value must be a JSON array/],
    [[ok, put("config:", [1])], /must be a JSON object/],
    [[ok, put("n:", 1.5)], /must be a whole number/],
    [[ok, put("high:", "9")], /must be a number/],
    [[ok, { key: "n:", value: Buffer.from("5"), contentType: "text/plain" }], /must be a whole number/],
    [[ok, { key: "x", value: Buffer.from("{}"), contentType: "application/vnd.concord.union" }], /reserved for internal use/],
    [[ok, add("text", 1)], /does not hold a whole number/],
    [[ok, add("half", 1)], /does not hold a whole number/],
    [[ok, add("new", 0.5)], /must be an integer/],
    [[ok, add("twice", 1), add("twice", 1)], /only this one operation/],
    [[ok, put("cart:", ["x".repeat(100)]), { key: "cart:", value: large }], /together/],
  ];
  for (const [operations, message] of cases) {
    await t.throwsAsync(a.kv.write(operations), { code: /together/.test(message.source) ? "too-large" : "invalid", message });
    t.is(a.kv.hash(), before, message.source);
  }
  await a.kv.write([add("big", Number.MAX_SAFE_INTEGER)]);
  await t.throwsAsync(a.kv.write([add("big", 1)]), { code: "invalid", message: /2\^53/ });
});

test("a receipt's tag and token match those of a following read", async (t) => {
  const { a } = await pair();
  for (const operation of [put("cart:", [1]), put("cart:", [2]), add("n:", 1), add("n:", 2)]) {
    const receipt = await a.kv.write([operation]);
    const value = a.kv.get(operation.key)!;
    t.deepEqual([receipt.tags, receipt.tokens], [[value.tag], [value.token]]);
  }
});

test("values of different kinds do not merge, and the internal format is never shown", async (t) => {
  const { a, b, meet } = await pair();
  const plain = await createDrivenNode("z");
  await plain.kv.write([put("cart:", "text")]);
  await a.kv.write([put("cart:", [1])]);
  const { store } = plain.node.replica;
  a.node.receive("z", { kind: "push", exchange: 1, context: store.context.clone(), entries: [store.wireEntry("cart:", [])] });
  await flushMicrotasks();
  await meet("cart:");
  for (const node of [a, b]) {
    const values = [node.kv.get("cart:")!, ...node.kv.siblings("cart:")];
    t.true(...everyOf(values, ({ contentType }) => contentType === ""));
    t.true(...including(["[1]", '"text"'], Buffer.from(values[0]!.value).toString()));
  }
  const token = a.kv.get("cart:")!.token;
  await a.kv.write([put("cart:", [2], { token })]);
  t.deepEqual([shown(a, "cart:"), a.kv.get("cart:")!.siblings], [[2], 1]);
});
