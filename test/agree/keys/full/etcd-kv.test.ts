import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";

import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";

import { EtcdClient } from "../../../../lib/agree/client/client.ts";
import { EtcdKv, type EtcdKvOptions } from "../../../../lib/agree/keys/etcd-kv.ts";
import { remainingOf } from "../../../../lib/agree/keys/leases.ts";
import { inDatabase } from "../../../../lib/core/data/reserved-keys.ts";
import { toKeyOperation, toKvOperation, type KeyOperation } from "../../../../lib/core/interface/operation.ts";
import type { KvEvent, KvListing, KvOperation, KvRangeOptions } from "../../../../lib/core/interface/kv.ts";
import { createNode } from "../../../../lib/server/embedded.ts";
import { startEtcd, type TestEtcd } from "../../../support/etcd.ts";
import { holds } from "../../../support/property.ts";
import { waitFor } from "../../../support/wait.ts";
import { startLossyProxy } from "../support.ts";
import { compared, everyOf } from "../../../support/explained.ts";

let etcd: TestEtcd;
test.before(async () => void (etcd = await startEtcd()));
test.after.always(() => etcd.stop());

const clockAt = (skewMs: number) => ({ now: () => ({ wallMs: Date.now() + skewMs, monotonicMs: performance.now() }) });

/** Returns a function that opens one node's view of a fresh namespace. */
function store(t: ExecutionContext): (options?: Partial<EtcdKvOptions> & { url?: string }) => EtcdKv {
  const namespace = `${randomUUID()}/`;
  return ({ url = etcd.url, ...options } = {}) => {
    const client = new EtcdClient({ endpoints: [url] });
    const kv = new EtcdKv({ client, namespace, clock: clockAt(0), writer: randomUUID(), whyUnavailable: () => undefined, ...options });
    t.teardown(() => (kv.close(), client.close()));
    return kv;
  };
}

const put = (key: string, text: string, more: Partial<KvOperation> = {}): KeyOperation =>
  toKeyOperation({ key, value: Buffer.from(text), ...more });
const remove = (key: string, more: Partial<KvOperation> = {}): KeyOperation => toKeyOperation({ key, value: undefined, ...more });
const valueOf = async (kv: EtcdKv, key: string) => (await kv.read([key])).values[0];
const textOf = async (kv: EtcdKv, key: string) => (await valueOf(kv, key))?.value.toString();
const leaseCount = async (): Promise<number> =>
  ((await (await fetch(`${etcd.url}/v3/lease/leases`, { method: "POST", body: "{}" })).json()) as { leases?: [] }).leases?.length ?? 0;

test.serial("leases of replaced, deleted and rejected values are freed", async (t) => {
  const kv = store(t)();
  for (const key of ["a", "a", "b"]) await kv.write([put(key, "1", { ttlMs: 600_000 })]);
  const condition = { kind: "matching", tags: [(await valueOf(kv, "a"))!.tag] } as const;
  await kv.write([put("a", "2"), remove("b")]);
  await t.throwsAsync(kv.write([put("a", "3", { ttlMs: 600_000, condition })]), { code: "condition-failed" });
  await waitFor("the leases to end", async () => (await leaseCount()) === 0);
});

test.serial("bytes and content types come back unchanged, and namespaces are separate", async (t) => {
  const [kv, other] = [store(t)(), store(t)()];
  const value = Buffer.from([0, 10, 255]);
  const { tags } = await kv.write([{ kind: "put", key: "é/1", value, contentType: "image/png" }]);
  t.like(await valueOf(kv, "é/1"), { value, contentType: "image/png", tag: tags[0], rule: "agreed", expiresInMs: undefined });
  t.is(await valueOf(other, "é/1"), undefined);
  t.deepEqual((await kv.write([remove("é/1"), remove("none")])).changed, [true, false]);
});

test.serial("simultaneous reads and writes share transactions, and each gets its own result", async (t) => {
  const kv = store(t)();
  const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
  const large = JSON.stringify("x".repeat(600_000));
  const writes = [
    ...keys.map((key, i) => put(key, String(i))),
    put("a", large),
    put("b", large),
    put("c", large),
    put("twice", "1"),
    put("twice", "1"),
  ];
  const receipts = await Promise.all(writes.map((write) => kv.write([write])));
  t.true(...compared(new Set(receipts.map(({ tags }) => tags[0])).size, "<", 20));
  const texts = await Promise.all([...writes.map(({ key }) => textOf(kv, key)), textOf(kv, "none")]);
  t.true(...everyOf(writes.map(toKvOperation), ({ value }, at) => texts[at] === String(value)));
  t.is(texts.at(-1), undefined);
});

test.serial("of concurrent creations and of concurrent replacements, exactly one succeeds", async (t) => {
  const open = store(t);
  const nodes = [open(), open(), open()];
  const winners = async (more: Partial<KvOperation>, key: string): Promise<number> => {
    const results = await Promise.allSettled([...nodes, ...nodes].map((kv, at) => kv.write([put(key, String(at), more)])));
    for (const result of results) if (result.status === "rejected") t.like(result.reason, { code: "condition-failed", operation: 0 });
    return results.filter(({ status }) => status === "fulfilled").length;
  };
  t.is(await winners({ condition: { kind: "absent" } }, "a"), 1);
  t.is(await winners({ condition: { kind: "absent" }, ttlMs: 600_000 }, "b"), 1);
  t.is(await winners({ condition: { kind: "matching", tags: [(await valueOf(nodes[0]!, "a"))!.tag] } }, "a"), 1);
  t.is(await winners({ token: (await valueOf(nodes[0]!, "a"))!.token }, "a"), 1);
  await t.throwsAsync(nodes[0]!.write([put("b", "1", { token: (await valueOf(nodes[0]!, "a"))!.token })]), { code: "invalid" });
});

test.serial("a condition on one key guards the whole write, and a tag of another etcd never matches", async (t) => {
  const kv = store(t)();
  const [tag] = (await kv.write([put("guard", "1")])).tags;
  const guarded = (tags: string[]) => [put("x", "1"), remove("guard", { beside: true, condition: { kind: "matching", tags } })];
  await t.throwsAsync(kv.write(guarded([tag!.replace(/^\w+/, "0".repeat(16))])), { code: "condition-failed" });
  t.is(await textOf(kv, "x"), undefined);
  t.deepEqual((await kv.write(guarded([tag!]))).changed, [true, false]);
  t.is((await valueOf(kv, "guard"))!.tag, tag!);
});

test.serial("concurrent increments each return a different sum", async (t) => {
  const open = store(t);
  const nodes = [open(), open(), open()];
  const add = async (at: number) => (await nodes[at % 3]!.write([remove("n", { increment: 1 })], { withValues: true })).values![0]!.value;
  const sums = await Promise.all(Array.from({ length: 30 }, (_, at) => add(at)));
  t.is(new Set(sums.map(String)).size, 30);
  t.is(await textOf(nodes[0]!, "n"), "30");
});

test.serial("a key ends after its TTL, which increments keep and a touch changes", async (t) => {
  const open = store(t);
  const [kv, skewed] = [open(), open({ clock: clockAt(86_400_000) })];
  await kv.write([put("n", "1", { ttlMs: 600_000 })]);
  const { expiresAtMs } = (await valueOf(kv, "n"))!;
  await skewed.write([remove("n", { increment: 1 })]);
  await skewed.write([put("n", "5", { ttlMs: 1, keptExpiryMs: expiresAtMs })]);
  const seen = (await valueOf(skewed, "n"))!;
  t.is(seen.expiresAtMs, expiresAtMs);
  t.true(seen.expiresInMs! > 400_000 && seen.expiresInMs! <= 600_000, "a clock that is a day ahead does not matter");
  await kv.write([remove("n", { touch: true })]);
  t.is((await valueOf(skewed, "n"))!.expiresInMs, undefined);
  await kv.write([remove("n", { touch: true, ttlMs: 50 })]);
  await waitFor("the key to expire", async () => (await valueOf(skewed, "n")) === undefined);
});

test.serial("a key ends although its writer is gone", async (t) => {
  const open = store(t);
  const [writer, reader] = [open(), open()];
  await writer.write([put("k", "1", { ttlMs: 500 })]);
  writer.close();
  await t.notThrowsAsync(waitFor("the key to expire", async () => (await valueOf(reader, "k")) === undefined));
});

test("the lease bounds the remaining time, and the clock only refines it", (t) => {
  const [expiry, lease] = [
    { ttlMs: 9_500, atMs: 100_000, term: 2 },
    { seconds: 6, granted: 10 },
  ];
  t.deepEqual(
    [94_000, 0, 1e9].map((wallMs) => remainingOf(expiry, lease, wallMs, false)),
    [6_000, 6_500, 5_500],
  );
  t.is(remainingOf(expiry, lease, 99_000, true), 1_000);
});

test.serial("the largest write is accepted, and anything larger is refused before it is sent", async (t) => {
  const kv = store(t)();
  const many = (count: number, bytes: number): KeyOperation[] =>
    Array.from({ length: count }, (_, at) => ({
      ...put(String(at).padEnd(1024, "k"), "v".repeat(bytes), { condition: { kind: "absent" } }),
      contentType: "t".repeat(255),
    }));
  await t.throwsAsync(kv.write(many(129, 1)), { code: "too-large", message: /limit is 128/ });
  await t.throwsAsync(kv.write(many(128, 8193)), { code: "too-large", message: /limit is 1048576/ });
  await kv.write(many(128, 8192));
  t.is((await kv.write(many(128, 0).map(({ key }) => remove(key)))).changed.filter(Boolean).length, 128);
});

test.serial("writes and listings give the same results as on a lone node", async (t) => {
  const node = await createNode({ memory: true, log: { silent: true } });
  t.teardown(() => node.stop());
  const kv = store(t)();
  const name = fc.string({ unit: fc.constantFrom("a", "/", "é"), minLength: 1, maxLength: 3 });
  const maybe = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined, freq: 2 });
  const action = fc.constantFrom<Partial<KvOperation>>(
    ...["1", "2.5", '"7"', '{"x":2}', '{"x":"3"}', '"text"'].map((text) => ({ value: Buffer.from(text) })),
    ...[{}, { increment: 2 }, { increment: "0.5" }, { increments: new Map([["x", 1]]) }, { touch: true }],
  );
  const operation = fc.record({
    key: name,
    action,
    condition: maybe(fc.constantFrom({ kind: "absent" } as const, { kind: "present" } as const)),
  });
  const range = fc.record({
    limit: fc.integer({ min: 1, max: 4 }),
    reverse: fc.boolean(),
    separator: maybe(fc.constant("/")),
    start: maybe(name),
    end: maybe(name),
  });
  const outcome = (write: Promise<{ changed: readonly boolean[] }>) =>
    write.then(({ changed }) => changed).catch((error: Error) => error.message);
  const listed = async (list: (options: KvRangeOptions) => KvListing | Promise<KvListing>, options: KvRangeOptions): Promise<string[]> => {
    const { entries, folders = [], cursor } = await list(options);
    const page = [...folders, ...entries.map(({ key, value }) => `${key}=${Buffer.from(value.value).toString()}`)];
    return cursor === undefined ? page : [...page, ...(await listed(list, { ...options, after: cursor }))];
  };
  let run = 0;
  const property = fc.asyncProperty(fc.array(operation, { minLength: 5, maxLength: 15 }), range, async (operations, options) => {
    const prefix = `${run++}:`;
    for (const { key, action: more, condition } of operations) {
      const one = [remove(prefix + key, { ...more, condition })];
      assert.deepEqual(await outcome(kv.write(one)), await outcome(node.kv.write(one.map(toKvOperation))));
    }
    const within = { ...options, prefix, start: options.start && prefix + options.start, end: options.end && prefix + options.end };
    assert.deepEqual(await listed((page) => kv.list(page), within), await listed((page) => node.kv.list(page), within));
    assert.equal((await kv.count({ prefix })).count, node.kv.count({ prefix }).count);
  });
  const onHash = [{ increments: new Map([["x", 1]]) }, { increment: "0.5" }].map((more) => ({
    key: "a",
    action: more,
    condition: undefined,
  }));
  const all = { limit: 4, reverse: false, separator: undefined, start: undefined, end: undefined };
  await holds(t, property, { numRuns: 20, examples: [[onHash, all]] });
});

test.serial("later pages show the revision of the first, and other databases are listed only by name", async (t) => {
  const kv = store(t)();
  await kv.write(["a", "b", "c", inDatabase(3, "a")].map((key) => put(key, "1")));
  const first = await kv.list({ limit: 1 });
  await kv.write([remove("b"), put("d", "1")]);
  const keysOf = ({ entries }: KvListing): string[] => entries.map(({ key }) => key);
  t.deepEqual(keysOf(await kv.list({ limit: 9, after: first.cursor!, revision: first.revision })), ["b", "c"]);
  t.deepEqual(keysOf(await kv.list({ limit: 9, prefix: inDatabase(3, "") })), [inDatabase(3, "a")]);
  t.is((await kv.count({})).count, 3);
});

test.serial("a write whose answer is lost is recognised by its id, and one that never arrived is unknown", async (t) => {
  const proxy = await startLossyProxy(t, etcd.url);
  const kv = store(t)({ url: proxy.url, whyUnavailable: () => "node2 is down" });
  // An increment first reads the key, which is a transaction too.
  proxy.loseNext("/v3/kv/txn", "answer", 1);
  const { values } = await kv.write([remove("n", { increment: 5 })], { withValues: true });
  t.deepEqual(values![0], await valueOf(kv, "n"));
  proxy.loseNext("/v3/kv/txn", "request", 1);
  await t.throwsAsync(kv.write([remove("n", { increment: 1 })]), { code: "unknown-outcome", message: /node2 is down/ });
  t.is(await textOf(kv, "n"), "5");
  proxy.loseNext("/v3/kv/txn", "answer");
  t.deepEqual((await kv.write([remove("n"), remove("none")])).changed, [true, false]);
});

test.serial("a watch tells deletion from expiry, resumes after a break, and reports a gap after compaction", async (t) => {
  const proxy = await startLossyProxy(t, etcd.url);
  const open = store(t);
  const [kv, watching] = [open(), open({ url: proxy.url })];
  const seen: string[] = [];
  await watching.read(["w"]);
  watching.watch("w", { onEvent: ({ kind, key }: KvEvent) => seen.push(`${kind} ${key}`), onGap: () => seen.push("gap") });
  for (const one of [put("other", "1"), put("w1", "1", { ttlMs: 600_000 }), remove("w1"), put("w2", "1", { ttlMs: 20 })])
    await kv.write([one]);
  await waitFor("four events", () => seen.length === 4);
  proxy.cut();
  await kv.write([put("w3", "1")]);
  proxy.heal();
  await waitFor("five events", () => seen.length === 5);
  proxy.cut();
  for (const key of ["w4", "w5"]) await kv.write([put(key, "1")]);
  await etcd.client.compact(kv.backend.link.header!.revision);
  proxy.heal();
  await waitFor("six events", () => seen.length === 6);
  await kv.write([put("w6", "1")]);
  await waitFor("seven events", () => seen.length === 7);
  t.deepEqual(seen, ["put w1", "delete w1", "put w2", "expire w2", "put w3", "gap", "put w6"]);
});

test.serial("while etcd is halted every call is refused and names who is missing, and afterwards calls succeed", async (t) => {
  const kv = store(t)({ whyUnavailable: () => "node2 and node3 are down" });
  await kv.write([put("k", "1")]);
  t.teardown(() => etcd.signal("SIGCONT"));
  etcd.signal("SIGSTOP");
  const refusal = { code: "unavailable", message: /node2 and node3 are down/ };
  await Promise.all(Array.from({ length: 200 }, () => t.throwsAsync(kv.write([remove("k", { increment: 1 })]), refusal)));
  for (const call of [() => kv.read(["k"]), () => kv.list({ limit: 1 }), () => kv.write([put("k", "2")])])
    await t.throwsAsync(call, refusal);
  etcd.signal("SIGCONT");
  await waitFor("the key to be readable", async () => (await textOf(kv, "k").catch(() => undefined)) === "1");
});
