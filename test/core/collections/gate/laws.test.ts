/** What concurrent changes of a collection leave once the nodes have exchanged them. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { encodeReplies, type Reply } from "../../../../lib/api/commands/reply.ts";
import { Deletions } from "../../../../lib/cluster/kv/deletions.ts";
import { ConcordError } from "../../../../lib/core/errors.ts";
import { PUSH_ENTRIES_MAX } from "../../../../lib/cluster/push/push.ts";
import { flushMicrotasks, type DrivenNode } from "../../../support/driven-nodes.ts";
import { longTest } from "../../../support/long.ts";
import { holds } from "../../../support/property.ts";
import { CommandNodes } from "../command-nodes.ts";
import { LAWS } from "../schedule-laws.ts";
import { add, change, jsonAt, push, remove, restarted, rowKeys, scored, set, startNodes, write } from "../support.ts";
import { compared, everyOf } from "../../../support/explained.ts";

type Act = (node: DrivenNode) => Promise<unknown>;

const hash =
  (...changes: Parameters<typeof change>[2][]): Act =>
  (node) =>
    change(node, "hash", ...changes);
const zset =
  (...changes: Parameters<typeof change>[2][]): Act =>
  (node) =>
    change(node, "zset", ...changes);
const sadd =
  (name: string): Act =>
  (node) =>
    change(node, "set", set(name));
const expire =
  (ttlMs?: number): Act =>
  (node) =>
    write(node, { touch: true, ttlMs });
const both =
  (first: Act, second: Act): Act =>
  (node) =>
    first(node).then(() => second(node));
const SESSION = hash(set("user", "ann"), set("role", "admin"));
const LONG = "n".repeat(2_000);

/** The last column is the JSON, and the seconds that the key has left, if it expires. */
const CASES: Record<string, readonly [before: Act, atA: Act, atB: Act, json: unknown, seconds?: number]> = {
  "a write to one field does not undo a deletion": [SESSION, write, hash(set("seen", "now")), { seen: "now" }],
  "a field that outlives a deletion still expires": [both(SESSION, expire(1e6)), write, hash(set("seen", "now")), { seen: "now" }, 1e3],
  "adding a present element wins over its removal": [sadd("x"), (node) => change(node, "set", remove("x")), sadd("x"), ["x"]],
  "one of two types wins": [write, sadd("x"), hash(set("f", "1")), { f: 1 }],
  "a value wins over members": [SESSION, (node) => write(node, { value: Buffer.from("7") }), hash(set("f", "1")), 7],
  "increments of a field add up": [hash(set("n", "100")), hash(add("n", 1)), hash(add("n", 5)), { n: 106 }],
  "increments of a field with a long name add up": [hash(set(LONG, "100")), hash(add(LONG, 1)), hash(add(LONG, 5)), { [LONG]: 106 }],
  "a field that is counted again adds to a concurrent write": [
    hash(add("n", 5), set("f", "1")),
    hash(remove("n"), add("n", 1)),
    hash(set("n", "10")),
    { f: 1, n: 11 },
  ],
  "a write after an increment keeps concurrent increments": [
    hash(add("n", 5)),
    hash(add("n", 1), set("n", "0")),
    hash(add("n", 2)),
    { n: 2 },
  ],
  "the latest score wins": [zset(scored("m", 1)), zset(scored("m", 9)), zset(scored("m", 2)), { m: 2 }],
  "increments of a score add up": [zset(scored("m", 1.5)), zset(add("m", 0.1)), zset(add("m", 0.2)), { m: 1.8 }],
  "pushes keep the order of their times": [
    (node) => change(node, "list", push("1")),
    (node) => change(node, "list", push("2")),
    (node) => change(node, "list", push("3"), push("0", "left")),
    [0, 1, 2, 3],
  ],
  "a TTL applies to a concurrent write": [hash(set("f", "1")), expire(1e6), hash(set("g", "2")), { f: 1, g: 2 }, 1e3],
  "the later deadline wins": [hash(set("f", "1")), expire(2e6), expire(1e6), { f: 1 }, 2e3],
  "a write does not restore a TTL that was cleared": [
    both(hash(set("f", "1")), expire(1e6)),
    expire(),
    hash(set("g", "2")),
    { f: 1, g: 2 },
  ],
  "a TTL does not undo a deletion": [SESSION, write, expire(1e6), undefined],
};

for (const [title, [before, atA, atB, json, seconds]] of Object.entries(CASES)) {
  test(title, async (t) => {
    const { nodes, cut, heal, tick } = await startNodes(2);
    await before(nodes[0]!);
    await heal();
    cut();
    await atA(nodes[0]!);
    await tick(1);
    await atB(nodes[1]!);
    await heal();
    t.deepEqual(nodes.map(jsonAt), [json, json]);
    const leftMs = nodes[0]!.kv.get("k")?.expiresInMs;
    t.is(leftMs && Math.round(leftMs / 1e6) * 1e3, seconds);
    t.is(nodes[0]!.kv.get("k")?.tag, nodes[1]!.kv.get("k")?.tag);
    for (let i = 0; i < 20 && json === undefined; i++) await tick();
    if (json === undefined)
      t.deepEqual(
        nodes.flatMap((node) => [...rowKeys(node, "e"), ...rowKeys(node, "k")]),
        [],
      );
  });
}

test("a TTL that is extended during a cut saves the collection, and then it expires everywhere", async (t) => {
  const { nodes, cut, heal, tick } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  await both(SESSION, expire(5_000))(a);
  await heal();
  cut();
  await expire(100_000)(b);
  for (let i = 0; i < 40; i++) await tick();
  t.is(jsonAt(a), undefined);
  await heal();
  t.deepEqual(jsonAt(a), { role: "admin", user: "ann" });
  const events: string[] = [];
  for (const { kv } of nodes) kv.watch("", ({ kind, key }) => events.push(`${kind} ${key}`));
  for (let i = 0; i < 80; i++) await tick();
  t.deepEqual(events, ["expire k", "expire k"]);
  t.deepEqual(
    nodes.flatMap((node) => [...rowKeys(node, "e"), ...rowKeys(node, "k")]),
    [],
  );
});

longTest("a deletion of 17,000 members is at once, survives a crash, and spares concurrent additions", async (t) => {
  const { nodes, cut, heal } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  await change(a, "set", ...Array.from({ length: 17_000 }, (_, i) => set(`m${i}`)));
  await heal();
  t.is(b.kv.get("k")?.collection?.count, 17_000);
  cut();
  await sadd("other")(b);
  // The node's own write applies only the first step, as if it crashed then.
  await a.node.write([{ key: "k", write: undefined }], 1);
  t.true(...compared(rowKeys(a, "e").length, ">", 15_000));
  const again = await restarted(a);
  t.is(jsonAt(again), undefined);
  await sadd("m9")(again);
  t.deepEqual(jsonAt(again), ["m9"]);
  again.node.tick();
  await flushMicrotasks();
  // The new member, and the start of its generation.
  t.is(rowKeys(again, "e").length, 2);
  await heal();
  t.deepEqual(nodes.map(jsonAt), [["other"], ["other"]]);
});

longTest("a write that deletes thousands of collections hides them at once, and removes their entries in further writes", async (t) => {
  const { nodes, heal } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  const keys = Array.from({ length: 3_000 }, (_, i) => `k${i}`);
  const changes = Array.from({ length: 8 }, (_, i) => set(`f${i}`));
  await a.kv.write(keys.map((key) => ({ key, value: undefined, collection: { type: "hash", changes } })));
  await heal();
  const deleted = new Set<string>();
  let entriesAtFirstEvent: number | undefined;
  a.kv.watch("", ({ kind, key }) => {
    if (kind === "delete") deleted.add(key);
    entriesAtFirstEvent ??= rowKeys(a, "e").length;
    if (deleted.size === 1) t.is(a.kv.count({}).count, 0);
  });
  const { changed } = await a.kv.write(keys.map((key) => ({ key, value: undefined })));
  t.true(...compared(entriesAtFirstEvent!, ">", 0));
  t.true(...everyOf(changed, Boolean));
  t.deepEqual([deleted.size, rowKeys(a, "e"), rowKeys(a, "k")], [keys.length, [], []]);
  await heal();
  t.deepEqual(rowKeys(b, "e"), []);
});

/** Hashes in the reverse of the sweep's order, and their deletion as a transaction commits it. */
async function manyHashes({ kv }: DrivenNode) {
  const keys = Array.from({ length: PUSH_ENTRIES_MAX + 1 }, (_, i) => `k${99_999 - i}`);
  const { tags } = await kv.write(keys.map((key) => ({ key, value: undefined, collection: { type: "hash", changes: [set("f")] } })));
  return { keys, deletions: keys.map((key, at) => ({ kind: "delete", key, condition: { kind: "matching", tags: [tags[at]!] } }) as const) };
}

longTest("a transaction that deletes more keys than one push carries only hides them, and peers follow in its order", async (t) => {
  const { nodes, heal, tick } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  const { keys, deletions } = await manyHashes(a);
  await heal();
  const [entries, goneAtPeer] = [rowKeys(a, "e").length, new Set<string>()];
  let crashed: Promise<DrivenNode> | undefined;
  a.kv.watch(keys[0]!, () => void (crashed ??= restarted(a)));
  b.kv.watch("k", ({ key }) => goneAtPeer.add(key));
  await Promise.all([a.kv.apply(deletions), tick()]);
  await heal();
  t.is([...goneAtPeer].join(), keys.join());
  t.deepEqual(
    nodes.flatMap((node) => [...rowKeys(node, "e"), ...rowKeys(node, "k")]),
    [],
  );

  const again = await crashed!;
  t.deepEqual([again.kv.count({}).count, rowKeys(again, "e").length], [0, entries]);
  again.node.tick();
  await flushMicrotasks();
  t.is(rowKeys(again, "e").length, 0, "after a crash the sweep finishes it");
});

longTest("a large transaction deletes nothing after a conflict, and gives its keys back to the sweep", async (t) => {
  const { nodes, tick } = await startNodes(1);
  const [a] = nodes as [DrivenNode];
  const { keys, deletions } = await manyHashes(a);
  await a.node.write([{ key: keys.at(-1)!, write: undefined, onlyHides: true }], 1);
  await t.throwsAsync(a.kv.apply(deletions), { code: "condition-failed" });
  await tick();
  t.deepEqual([a.kv.count({}).count, rowKeys(a, "kx")], [keys.length - 1, []]);
});

test("repeating a deletion that was interrupted finishes it", async (t) => {
  const [a] = (await startNodes(1)).nodes as [DrivenNode];
  await SESSION(a);
  await a.node.write([{ key: "k", write: undefined, onlyHides: true }], 1);
  t.deepEqual([rowKeys(a, "kx"), await write(a), rowKeys(a, "e")], [["kxk"], false, []]);
});

test("a deletion whose key moves away after its commit has an unknown outcome, so nobody runs it again", async (t) => {
  const [a] = (await startNodes(1)).nodes as [DrivenNode];
  await SESSION(a);
  const hiding = [{ key: "k", write: undefined, onlyHides: true }];
  await a.node.write(hiding, 1);
  a.node.write = async () => ({ ok: false, error: new ConcordError("elsewhere", "this node does not serve partition 3"), copies: 0 });
  const deletions = new Deletions(a.node, a.kv.stores, hiding);
  await t.throwsAsync(deletions.finish(deletions.unfinished(), 1), { code: "unknown-outcome" });
});

test("a watcher of some keys gets their events only while it wants them, and a second expiry is not taken for the first", async (t) => {
  const { nodes, cut, tick } = await startNodes(2);
  const [a] = nodes as [DrivenNode];
  const [only, events] = [new Set<string>(), [] as string[]];
  a.kv.watch("", ({ kind, key }) => events.push(`${kind} ${key}`), only);
  cut();
  for (let round = 0; round < 2; round++) {
    await both(SESSION, expire(500))(a);
    only.add("k");
    await tick();
    only.clear();
  }
  t.deepEqual(events, ["expire k", "expire k"]);
});

const step = fc.record({
  at: fc.nat(2),
  kind: fc.constantFrom("add", "add", "add", "remove", "delete", "meet"),
  name: fc.constantFrom("p", "q", "r", LONG),
});

test("sets, hashes and sorted sets are observed-remove sets, and their derived rows can be rebuilt", async (t) => {
  const property = fc.asyncProperty(
    fc.constantFrom("set", "hash", "zset"),
    fc.array(step, { maxLength: 20, size: "max" }),
    async (type, steps) => {
      const { nodes, cut, heal } = await startNodes(3);
      /** The model: each node's additions, by number. An addition is gone once any node that had it removes it. */
      let held = nodes.map(() => new Map<number, string>());
      const removed = new Set<number>();
      const check = (at: number): void => {
        const { collection } = nodes[at]!.kv.get("k") ?? {};
        const names = [...new Set(held[at]!.values())].sort();
        assert.deepEqual([...(collection?.members() ?? [])].map(({ name }) => String(name)).sort(), names);
        assert.deepEqual([collection?.count ?? 0, nodes[at]!.kv.status().keys], [names.length, Math.sign(names.length)]);
      };
      cut();
      for (const [i, { at, kind, name }] of [...steps, { at: 0, kind: "meet", name: "" }].entries()) {
        if (kind === "meet") {
          await heal();
          cut();
          const all = held.flatMap((own) => [...own]).filter(([number]) => !removed.has(number));
          held = nodes.map(() => new Map(all));
        } else if (kind === "add") {
          await change(nodes[at]!, type, type === "zset" ? scored(name, i) : set(name, String(i)));
          held[at]!.set(i, name);
        } else {
          await (kind === "delete" ? write(nodes[at]!) : change(nodes[at]!, type, remove(name)));
          for (const [number, one] of held[at]!) if ((kind === "delete" || one === name) && held[at]!.delete(number)) removed.add(number);
        }
        for (const each of nodes.keys()) check(each);
      }
      const rebuilt = await restarted(nodes[1]!, (row) => !row.startsWith("k"));
      assert.deepEqual(rowKeys(rebuilt, "k"), rowKeys(nodes[1]!, "k"));
      assert.equal(new Set([...nodes, rebuilt].map(({ kv }) => kv.get("k")?.tag)).size, 1);
      if (held[0]!.size === 0) assert.deepEqual([...rowKeys(rebuilt, "e"), ...rowKeys(nodes[0]!, "k")], []);
    },
  );
  await holds(t, property, { numRuns: 30 });
});

test("a whole value of an older version stays as the base, and its deletion is not undone", async (t) => {
  const { nodes, cut, heal } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  const value = Buffer.from('{"n":100,"role":"admin","user":"ann"}');
  await a.node.write([{ key: "k", write: { contentType: "", value, expiresAtMs: 0, parts: "fields" } }], 1);
  await heal();
  cut();
  t.is((await change(a, "hash", add("n", 1), remove("role"))).count, 2);
  await change(b, "hash", add("n", 5), set("new", "1"));
  await heal();
  t.deepEqual(jsonAt(a), { n: 106, new: 1, user: "ann" });
  t.is(b.kv.get("k")?.collection?.count, 3);
  cut();
  await write(a);
  await change(b, "hash", remove("new"), set("seen", "now"));
  await heal();
  t.deepEqual(nodes.map(jsonAt), [{ seen: "now" }, { seen: "now" }]);
});

for (const { title, property, numRuns } of LAWS) test(title, (t) => holds(t, property, { numRuns }));

const recordsOf = (node: DrivenNode): unknown[] => (jsonAt(node) as { fields?: unknown[] }[]).flatMap(({ fields }) => fields?.[1] ?? []);

test("a capped stream keeps its rows, and an append to it writes a record and the head", async (t) => {
  const nodes = await CommandNodes.create(1);
  const node = nodes.nodes[0]!;
  const [sizes, dots] = [new Set<number>(), new Set<number>()];
  for (let i = 0; i < 120; i++) {
    const before = node.node.replica.store.context.dotCount();
    await nodes.run(0, `XADD k MAXLEN ~ 20 * n ${i}`);
    if (i < 21) continue;
    sizes.add(rowKeys(node, "e").length + rowKeys(node, "k").length);
    dots.add(node.node.replica.store.context.dotCount() - before);
  }
  // The third dot names the removal.
  t.deepEqual([sizes.size, [...dots], recordsOf(node).length], [1, [3], 20]);
});

test("COUNT does not end between records with one id, and XDEL removes them all", async (t) => {
  const nodes = await CommandNodes.create(2);
  for (const at of [0, 1]) for (const id of ["1-1", "2-1"]) await nodes.run(at, `XADD k ${id} n same`);
  await nodes.converge();
  for (const line of ["XREAD COUNT 1 STREAMS k 0", "XRANGE k - + COUNT 1", "XREVRANGE k + - COUNT 2"])
    t.is(String(encodeReplies([(await nodes.run(0, line)) as Reply], 2)).match(/same/g)?.length, 2, line);
  await nodes.run(0, "COPY k spare");
  await nodes.run(0, "RENAME spare k");
  t.is(recordsOf(nodes.nodes[0]!).length, 4);
  await nodes.run(0, "XDEL k 1-1");
  t.is(recordsOf(nodes.nodes[0]!).length, 2);
});

test("a PUT with a token edits the records of a stream that were read", async (t) => {
  const nodes = await CommandNodes.create(1);
  const node = nodes.nodes[0]!;
  for (const n of [1, 2, 3]) await nodes.run(0, `XADD k ${n} n ${n}`);
  const { token } = nodes.value(0)!;
  const edited = [...(jsonAt(node) as unknown[]).slice(1), { id: "9-0", fields: ["n", 9] }];
  await nodes.run(0, "XDEL k 3");
  await nodes.run(0, "XADD k 4 n 4");
  for (let i = 0; i < 2; i++) {
    await write(node, { value: Buffer.from(JSON.stringify(edited)), token });
    t.deepEqual(recordsOf(node), [2, 4, 9]);
  }
  await t.throwsAsync(change(node, "stream", set("a1a0", "\x09")), { message: /no record of a stream/ });
});
