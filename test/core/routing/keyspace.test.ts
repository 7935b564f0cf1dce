/** Keys that are spread over several sources list, count and move as if one store held them. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { createCommandRunner } from "../../../lib/api/commands/runner.ts";
import { ConcordError } from "../../../lib/core/errors.ts";
import type { Put } from "../../../lib/core/interface/operation.ts";
import type { KvListing, KvOperation, KvRangeOptions } from "../../../lib/core/interface/kv.ts";
import { THIS_PROCESS } from "../../../lib/core/interface/requester.ts";
import { Policies } from "../../../lib/core/policy/names.ts";
import { Keyspace } from "../../../lib/core/routing/keyspace.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode } from "../../support/driven-nodes.ts";
import { holds } from "../../support/property.ts";
import { createDouble, routerOver } from "../../support/remote-double.ts";

const put = (key: string, more: Partial<Put> = {}): Put => ({ kind: "put", key, value: Buffer.from("1"), ...more });

/** U+FF5E sorts before U+1F600 in UTF-8, and after it in UTF-16. */
const anyText = (minLength: number) => fc.string({ unit: fc.constantFrom("a", "b", "/", "\uff5e", "\u{1f600}"), minLength, maxLength: 4 });

const anyKeys = fc.uniqueArray(fc.record({ key: anyText(1), place: fc.nat(2), isExpired: fc.boolean() }), {
  selector: ({ key }) => key,
  maxLength: 40,
  size: "max",
});

const anyRange = fc.record(
  {
    ...{ limit: fc.integer({ min: 1, max: 6 }), bytesMax: fc.integer({ min: 1, max: 200 }), prefix: fc.constantFrom("", "a", "/") },
    ...{ start: anyText(1), end: anyText(1), reverse: fc.boolean(), separator: fc.constant("/") },
  },
  { requiredKeys: ["limit"] },
);

async function createStores() {
  const clock = createClock();
  const start = async (name: string) => (await createDrivenNode(name, { clock })).kv;
  const [whole, here] = [await start("whole"), await start("here")];
  return { clock, whole, here, doubles: [createDouble(await start("x"), "ring"), createDouble(await start("y"), "ring")] as const };
}

async function readAll(next: (after: string | undefined) => KvListing | Promise<KvListing>, limit: number) {
  const all = { keys: [] as string[], folders: [] as string[] };
  for (let after: string | undefined, pages = 0; pages === 0 || after !== undefined; pages++) {
    const { entries, folders = [], cursor } = await next(after);
    assert.ok(entries.length + folders.length <= limit && pages < 200);
    all.keys.push(...entries.map(({ key }) => key));
    all.folders.push(...folders);
    after = cursor;
  }
  return all;
}

test("merged pages hold the same keys and folders, in the same order, as those of one store", async (t) => {
  const property = fc.asyncProperty(anyKeys, fc.array(anyRange, { minLength: 4, maxLength: 4 }), async (keys, ranges) => {
    const { clock, whole, here, doubles } = await createStores();
    const places = new Map(keys.map(({ key, place }) => [key, doubles[place]]));
    const keyspace = new Keyspace(here, [routerOver(doubles, (key) => places.get(key))]);
    const operations = keys.map(({ key, isExpired }) => put(key, isExpired ? { ttlMs: 1 } : {}));
    if (operations.length > 0) await Promise.all([whole.write(operations), keyspace.write(operations, { client: THIS_PROCESS })]);
    clock.advance(10);
    for (const range of ranges) {
      const from = (after: string | undefined): KvRangeOptions => ({ ...range, ...(after !== undefined && { after }) });
      const expected = await readAll((after) => whole.list(from(after)), range.limit);
      assert.deepEqual(await readAll((after) => keyspace.list(from(after)), range.limit), expected);
      const { limit, prefix = "" } = range;
      const ascending = whole.list({ prefix, limit: 100 }).entries.map(({ key }) => key);
      assert.deepEqual((await readAll(keyspace.pager({ prefix, limit }), limit)).keys, ascending);
      assert.equal((await keyspace.count({ prefix }, () => true)).count, whole.count({ prefix }).count);
    }
  });
  await holds(t, property, { numRuns: 60 });
});

test("a pager reads a source at one revision only if asked to, and does not fetch a page again that it has not used", async (t) => {
  const { here, doubles } = await createStores();
  const [{ source, kv }] = doubles;
  await here.write(["a", "b", "c", "d", "e", "f"].map((key) => put(key)));
  await kv.write(["x1", "x2", "x3"].map((key) => put(key)));
  const revisions: unknown[] = [];
  const list: typeof source.list = async (options) => ({
    ...(await source.list(options)),
    revision: `r${revisions.push(options.revision)}`,
  });
  const sources = [{ ...source, list }];
  const keyspace = new Keyspace(here, [routerOver([], () => undefined, { sources: () => sources })]);
  t.is((await readAll(keyspace.pager({ limit: 2, atOneRevision: true }), 2)).keys.join(" "), "a b c d e f x1 x2 x3");
  t.deepEqual(revisions.splice(0), [undefined, "r1"]);
  await readAll(keyspace.pager({ limit: 2 }), 2);
  t.deepEqual(revisions, [undefined, undefined]);
});

test("a merged page keeps its values when the storage reuses their memory", async (t) => {
  const { here, doubles } = await createStores();
  await here.write([put("a")]);
  const memory = Buffer.from("1");
  const kv = {
    ...here,
    list: () => ({ entries: [{ key: "a", value: Object.assign(here.get("a")!, { value: memory }) }], cursor: undefined }),
  };
  const listing = new Keyspace(kv, [routerOver(doubles, () => undefined)]).list({ limit: 5 });
  memory.write("2");
  t.is(String((await listing).entries[0]!.value.value), "1");
});

test("a request follows a key that has moved, and gives up if nobody takes it", async (t) => {
  const { here, doubles } = await createStores();
  let [holder] = doubles;
  const keyspace = new Keyspace(here, [routerOver(doubles, () => holder)]);
  doubles[0].before = () => ((holder = doubles[1]), Promise.reject(new ConcordError("elsewhere", "moved")));
  await keyspace.write([put("k")], { client: THIS_PROCESS });
  holder = doubles[0];
  t.truthy(await keyspace.get("k"));
  t.deepEqual(
    [doubles[0].calls, doubles[1].calls],
    [
      ["write", "read"],
      ["write", "read"],
    ],
  );
  doubles[1].before = doubles[0].before;
  await t.throwsAsync(keyspace.write([put("k")], { client: THIS_PROCESS }), { code: "elsewhere" });
});

test("an increment returns its sum, and is not repeated, when its key moves just after the write", async (t) => {
  const { here, doubles } = await createStores();
  const router = routerOver(doubles, (key) => (here.get(key) === undefined ? undefined : doubles[0]));
  const keyspace = new Keyspace(here, [router]);
  const { values } = await keyspace.write([{ kind: "increment", key: "a", by: 1 }], { withValues: true, client: THIS_PROCESS });
  t.is(String(values![0]!.value), "1");
  const runner = createCommandRunner({ kv: keyspace.kv, keyspace, policies: new Policies([]), nowMs: Date.now, toPeers: () => undefined });
  t.is(await runner.run("INCR", ["b"], THIS_PROCESS), 1);
  t.is(await runner.run("INCRBYFLOAT", ["c", "0.5"], THIS_PROCESS), "0.5");
  t.deepEqual(doubles[0].calls, []);
});

test("a write returns the values that it left, whatever later writes of its batch do", async (t) => {
  const { here } = await createStores();
  const add = (operation: Partial<KvOperation>) => here.write([{ key: "n", value: undefined, ...operation }], { withValues: true });
  const fields = new Map([["f", 2]]);
  const receipts = await Promise.all([...[1, 1, 1].map((increment) => add({ increment })), add({}), add({ increments: fields })]);
  t.deepEqual(
    receipts.map(({ values }) => values![0] && String(values![0].value)),
    ["1", "2", "3", undefined, '{"f":2}'],
  );
});

test("local keys are read without a promise, and the local Kv refuses all others", async (t) => {
  const { here, doubles } = await createStores();
  const keyspace = new Keyspace(here, [routerOver(doubles, (key) => (key === "x" ? doubles[0] : undefined))]);
  const { kv } = keyspace;
  await keyspace.write([put("a"), put("x")], { client: THIS_PROCESS });
  t.like(keyspace.get("a"), { siblings: 1 });
  t.is(keyspace.reader(["a", "b"]), kv);
  t.throws(() => kv.get("x"), { code: "elsewhere" });
  await t.throwsAsync(kv.write([put("b"), put("x")]), { code: "elsewhere" });
  t.is(kv.get("b"), undefined);
  const errors = await keyspace.writeEach([put("x"), put("b"), put("")], { client: THIS_PROCESS });
  t.deepEqual(
    errors.map((error) => error?.code),
    [undefined, undefined, "invalid"],
  );
});

test("the first router wins, and one that covers a prefix spares the others", async (t) => {
  const { here, doubles } = await createStores();
  const isLock = (key: string): boolean => key.startsWith("lock:");
  const locks = routerOver([doubles[0]], (key) => (isLock(key) ? doubles[0] : undefined), { covers: isLock });
  const { sources } = new Keyspace(here, [locks, routerOver([doubles[1]], () => doubles[1], { slotOf: (key) => key.length })]);
  t.is(sources.of("lock:a"), doubles[0].source);
  t.is(sources.of("a"), doubles[1].source);
  t.is(sources.ofAll(["lock:a", "lock:bb"]), doubles[0].source, "the slots of the second router do not apply");
  t.throws(() => sources.ofAll(["a", "bb"]), { code: "cross-slot" });
  t.deepEqual(sources.covering("lock:"), [doubles[0].source]);
  t.deepEqual(sources.covering("lo"), [sources.local, doubles[0].source, doubles[1].source]);
});

test("of a split write, only the part that has moved is sent again, and the receipt keeps the order of the request", async (t) => {
  const { here, doubles } = await createStores();
  let [holder] = doubles;
  const keyspace = new Keyspace(here, [routerOver(doubles, (key) => (key.startsWith("x") ? holder : undefined))]);
  doubles[0].before = () => ((holder = doubles[1]), Promise.reject(new ConcordError("elsewhere", "moved")));
  const operations = ["x1", "a", "x2", "b"].map((key, at) => ({ kind: "increment", key, by: at + 1 }) as const);
  const { values } = await keyspace.write(operations, { withValues: true, client: THIS_PROCESS });
  t.is(values!.map((value) => String(value!.value)).join(), "1,2,3,4");
  t.deepEqual([doubles[0].calls, doubles[1].calls], [["write"], ["write"]]);
});

test("a key that leaves this node while other keys are fetched is fetched too", async (t) => {
  const { here, doubles } = await createStores();
  const away = new Set(["x"]);
  const keyspace = new Keyspace(here, [routerOver(doubles, (key) => (away.has(key) ? doubles[0] : undefined))]);
  await doubles[0].kv.write([put("a")]);
  doubles[0].before = () => Promise.resolve().then(() => away.add("a"));
  t.truthy((await keyspace.reader(["a", "x"])).get("a"));
});
