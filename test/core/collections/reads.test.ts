/** Collections on one node: their order, and how they appear among the other keys. */
import assert from "node:assert/strict";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { databasePrefix, inDatabase, membersPrefix } from "../../../lib/core/data/reserved-keys.ts";
import { keyFromBytes } from "../../../lib/core/data/layout.ts";
import type { MemberChange } from "../../../lib/core/interface/collections.ts";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import { Draft } from "../../../lib/core/transactions/draft.ts";
import type { MemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createDrivenNode, type DrivenNode } from "../../support/driven-nodes.ts";
import { holds } from "../../support/property.ts";
import { damage } from "../../support/stores.ts";
import { change, jsonAt, push, remove, restarted, rowKeys, scored, set, startNodes, write, type Cluster } from "./support.ts";

const name = fc.uint8Array({ maxLength: 2 }).map((bytes) => Buffer.from(bytes));
const score = fc.oneof(
  fc.integer({ min: -2, max: 2 }),
  fc.double({ noNaN: true }).map((number) => number + 0),
);
const changes = fc.array(fc.tuple(name, fc.option(score)), { maxLength: 30, size: "max" });

test("a sorted set is ordered by score and name, in the store and in a draft", async (t) => {
  const property = fc.asyncProperty(changes, changes, score, async (stored, drafted, min) => {
    const node = await createDrivenNode("a");
    const asChanges = (list: typeof stored): MemberChange[] => list.map(([one, at]) => (at === null ? remove(one) : scored(one, at)));
    await change(node, "zset", ...asChanges(stored));
    const draft = new Draft({ get: (key) => node.kv.get(key), nowMs: () => 0, random: Math.random, policyOf: () => "latest" });
    for (const one of asChanges(drafted)) await draft.write([{ kind: "members", key: "k", collection: { type: "zset", changes: [one] } }]);
    const model = [...new Map([...stored, ...drafted].map(([one, at]) => [one.toString("hex"), at]))]
      .flatMap(([hex, at]) => (at === null ? [] : [{ hex, at }]))
      .sort((a, b) => (a.at === b.at ? (a.hex < b.hex ? -1 : 1) : a.at < b.at ? -1 : 1));
    for (const kv of [draft, node.kv]) {
      const zset = kv.get("k")?.collection;
      const hexes = (members: Iterable<{ name: Buffer }> = []): string[] => [...members].map((member) => member.name.toString("hex"));
      assert.deepEqual(
        hexes(zset?.members()),
        model.map(({ hex }) => hex),
      );
      assert.deepEqual(
        hexes(zset?.slice(-3, -1, true)),
        model
          .slice(0, 3)
          .map(({ hex }) => hex)
          .reverse(),
      );
      assert.equal(zset?.countIn({ by: "score", min: { at: min, isExclusive: true } }) ?? 0, model.filter(({ at }) => at > min).length);
      for (const [rank, { hex }] of model.entries()) assert.equal(zset!.rank(Buffer.from(hex, "hex")), rank);
      if (kv === draft) await node.kv.apply([...draft.writes().values()]);
    }
  });
  await holds(t, property, { numRuns: 40 });
});

test("elements can be inserted into one gap of a list again and again", async (t) => {
  const node = await createDrivenNode("a");
  await change(node, "list", push("0"), push("201"));
  for (let i = 1; i <= 200; i++) {
    const [left, right] = node.kv.get("k")!.collection!.slice(-2, -1);
    await change(node, "list", { kind: "insert", left: left!.name, right: right!.name, value: Buffer.from(String(i)) });
  }
  t.deepEqual(
    jsonAt(node),
    Array.from({ length: 202 }, (_, i) => i),
  );
});

test("random members of a large set are distinct members", async (t) => {
  const node = await createDrivenNode("a");
  await change(node, "set", ...Array.from({ length: 1_000 }, (_, i) => set(String(i))));
  const { collection } = node.kv.get("k")!;
  for (const draw of [0, 0.37, 0.999])
    t.is(new Set(collection!.random(20, false, () => draw).map((member) => String(member.name))).size, 20);
});

test("lists, counts and watches show keys of one database, and never members", async (t) => {
  const node = await createDrivenNode("a");
  const { kv } = node;
  const events: string[] = [];
  kv.watch("", ({ kind, key }) => events.push(`${kind} ${key}`));
  const keys = ["a", "k", "\u{10FFFF}x", "\u{10FFFF}\u{10FFFF}"];
  for (const key of [...keys, inDatabase(3, "a")])
    await write(node, key === "k" ? { collection: { type: "set", changes: [set("1"), set("2")] } } : { key, value: Buffer.from("1") });
  t.deepEqual(
    events,
    keys.map((key) => `put ${key}`),
  );
  for (const reverse of [false, true]) {
    const first = kv.list({ limit: 3, reverse });
    const listed = [...first.entries, ...kv.list({ limit: 3, reverse, after: first.cursor! }).entries].map(({ key }) => key);
    t.deepEqual(listed, reverse ? keys.toReversed() : keys);
  }
  t.deepEqual([kv.count({}).count, kv.count({ prefix: databasePrefix(3) }).count, kv.status().keys], [4, 1, 5]);
  await t.throwsAsync(write(node, { key: `${keyFromBytes(membersPrefix("k"))}s1` }), { code: "invalid", message: /reserved/ });
  await change(node, "set", remove("1"), remove("2"));
  t.is(events.at(-1), "delete k");
  t.false(await write(node));
  t.true(await write(node, { value: Buffer.from("1"), condition: { kind: "absent" } }));
});

test("JSON shows any bytes without loss, and writing it back changes only what differs", async (t) => {
  const node = await createDrivenNode("a");
  const binary = Buffer.from([0xff, 0, 0xfe]);
  await change(node, "hash", set(binary, binary), set("old", "1"), set("raced", "1"));
  const { value, token } = node.kv.get("k")!;
  const { origin } = node.kv.get("k")!.collection!.get(binary) as { origin?: unknown };
  await change(node, "hash", set("unseen", "1"), remove("raced"));
  await write(node, { value: Buffer.from(String(value).replace('"old"', '"new"')), token });
  const hash = node.kv.get("k")!.collection!;
  t.deepEqual(
    [...hash.members()].map((member) => member.name),
    [binary, Buffer.from("unseen"), Buffer.from("new")],
  );
  t.like(hash.get(binary), { value: binary, origin });
});

test("an expired field is not counted, and changes the tag", async (t) => {
  const { nodes, tick } = await startNodes(1);
  await change(nodes[0]!, "hash", set("f", "1"), set("g", "2"), { kind: "expire", name: Buffer.from("g"), ttlMs: 5 });
  const { tag } = nodes[0]!.kv.get("k")!;
  await tick(10);
  t.deepEqual([jsonAt(nodes[0]!), nodes[0]!.kv.get("k")!.collection!.count], [{ f: 1 }, 1]);
  t.not(nodes[0]!.kv.get("k")!.tag, tag);
});

test("a damaged summary or index row is rebuilt", async (t) => {
  for (const kind of ["kh", "ko"]) {
    const { nodes, tick } = await startNodes(1);
    const node = nodes[0]!;
    await change(node, "zset", scored("x", 2), scored("y", 1));
    damage(node.storage as MemoryStorage, rowKeys(node, kind)[0]!);
    t.throws(() => jsonAt(node) ?? [...node.kv.get("k")!.collection!.members()]);
    node.kv.scrub();
    for (let i = 0; i < 5; i++) await tick();
    t.deepEqual(
      [jsonAt(node), jsonAt(await restarted(node))],
      [
        { x: 2, y: 1 },
        { x: 2, y: 1 },
      ],
    );
  }
});

test("totals without the number of values are rebuilt", async (t) => {
  const { nodes } = await startNodes(1);
  const node = nodes[0]!;
  await change(node, "zset", scored("x", 2), scored("y", 1));
  await node.storage.write([{ key: "km", value: node.storage.get("km")!.slice(0, -1) }]);
  const reopened = await restarted(node);
  t.deepEqual(jsonAt(reopened), { x: 2, y: 1 });
  t.like(reopened.kv.status(), { keys: 1, count: 1 });
});

test("a store that is rebuilt without any member entry drops the rows that described them", async (t) => {
  const { nodes } = await startNodes(1);
  await change(nodes[0]!, "zset", scored("lost", 1));
  const rebuilt = await restarted(nodes[0]!, (row) => row.startsWith("k"));
  await change(rebuilt, "zset", scored("x", 2));
  t.deepEqual([rebuilt.kv.get("k")!.collection!.count, rowKeys(rebuilt, "ko").length], [1, 1]);
});

/** Damages the key's first member entry, and reads the collection, which starts a scrub. */
async function loseMember(t: ExecutionContext, node: DrivenNode, tick: Cluster["tick"]): Promise<void> {
  damage(node.storage as MemoryStorage, rowKeys(node, "e")[0]!);
  t.throws(() => jsonAt(node), { code: "damaged", message: /"k" is damaged/ });
  for (let i = 0; i < 5; i++) await tick();
}

test("a collection that has lost a member is refused until a peer has restored it", async (t) => {
  for (const names of [["a"], ["a", "b", "c"]]) {
    const { nodes, tick, cut, heal } = await startNodes(2);
    const node = nodes[0]!;
    await change(node, "set", ...names.map((one) => set(one)));
    await write(node, { touch: true, ttlMs: 3_600_000 });
    await heal();
    cut();
    await loseMember(t, node, tick);
    const refusal = { code: "damaged", message: /a member of "k" was damaged/ };
    for (const one of [node, await restarted(node)]) t.throws(() => one.kv.get("k"), refusal);
    for (const one of [set("d"), remove("b")]) await t.throwsAsync(change(node, "set", one), refusal);
    await t.throwsAsync(write(node, { value: Buffer.from("1"), beside: true }), refusal);
    const { entries, waiting } = node.kv.list({ limit: 10 });
    t.deepEqual([entries, waiting, node.kv.status().scrub.waitingKeys], [[], ["k"], ["k"]]);
    t.is(node.kv.list({ limit: 10, prefix: "other" }).waiting, undefined);
    await heal();
    t.deepEqual(nodes.map(jsonAt), [names, names]);
  }
});

test("a lost member can be deleted, alone or with its collection, and does not return", async (t) => {
  const cases: [Partial<KvOperation>, unknown][] = [
    [{}, undefined],
    [{ value: Buffer.from('["b","d"]') }, ["b", "d"]],
    [{ collection: { type: "hash", changes: [], dropsLost: true } }, ["b", "c"]],
  ];
  for (const [operation, value] of cases) {
    const { nodes, tick, cut, heal } = await startNodes(2);
    await change(nodes[0]!, "set", set("a"), set("b"), set("c"));
    await heal();
    cut();
    await loseMember(t, nodes[0]!, tick);
    t.true(await write(nodes[0]!, operation));
    t.deepEqual([jsonAt(nodes[0]!), nodes[0]!.kv.status().scrub.waiting], [value, 0]);
    await heal();
    t.deepEqual(nodes.map(jsonAt), [value, value]);
  }
});

test("a read from two nodes, or with a token, gets the members and the removals that this node lacks", async (t) => {
  for (const withToken of [false, true]) {
    const { nodes, withoutPushes } = await startNodes(2);
    const [a, b] = nodes as [DrivenNode, DrivenNode];
    for (const [steps, expected] of [
      [
        [set("x"), set("y")],
        ["x", "y"],
      ],
      [[remove("x")], ["y"]],
      [[remove("y")], undefined],
    ] as const) {
      const stale = jsonAt(b);
      const { tokens } = await withoutPushes(() =>
        a.kv.write([{ key: "k", value: undefined, collection: { type: "set", changes: steps } }]),
      );
      t.deepEqual(jsonAt(b), stale);
      await b.kv.refresh("k", withToken ? { copies: 1, token: tokens[0] } : { copies: 2 });
      t.deepEqual(jsonAt(b), expected);
    }
    const repairs = b.node.replica.repairsEnded;
    await a.kv.write([{ key: "k", value: undefined, collection: { type: "set", changes: [set("z")] } }], { copies: 2 });
    t.deepEqual([await b.kv.refresh("k", { copies: 2 }), b.node.replica.repairsEnded], [2, repairs], "equal copies need no repair");
  }
});

test("why lists the writes of members, and compares them with those of the peers", async (t) => {
  const { nodes, heal, withoutPushes } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  const heldAtPeer = async (): Promise<string> => (await a.kv.holders("k"))[1]!.holds;
  await withoutPushes(() => change(a, "hash", set("name", "ann"), set("role", "guest"), set("old", "1")));
  t.is(await heldAtPeer(), "nothing");
  await heal();
  await change(b, "hash", set("role", "admin"), remove("old"));
  await heal();
  const { writes, gone } = a.kv.why("k");
  t.deepEqual(
    writes.map(({ member, value, replaced }) => [member, String(value.value), value.writer, replaced.length]),
    [
      ["role", '"admin"', "b", 1],
      ["name", '"ann"', "a", 0],
    ],
  );
  t.deepEqual(gone.map(({ member, held }) => `${member} ${String(held?.value)}`).sort(), ["old 1", 'role "guest"']);
  t.is(await heldAtPeer(), "same");
  await withoutPushes(() => change(b, "hash", remove("name")));
  t.is(await heldAtPeer(), "other");
  await change(a, "hash", ...Array.from({ length: 150 }, (_, at) => set(String(at))));
  t.is(a.kv.why("k").writes.length, 100);
  t.regex(a.kv.why("k").because, /only the first members are listed/);
});

test("the status counts a collection as one value, also if two nodes have added the same member", async (t) => {
  const { nodes, cut, heal } = await startNodes(2);
  const counts = ({ kv }: DrivenNode): number[] => [kv.status().keys, kv.status().count];
  cut();
  for (const node of nodes) await change(node, "set", set("a"), set("b"));
  await heal();
  t.deepEqual(counts(nodes[0]!), [1, 1]);
  cut();
  for (const [at, node] of nodes.entries()) await write(node, { key: "plain", value: Buffer.from(String(at)) });
  await heal();
  for (const node of [nodes[0]!, await restarted(nodes[0]!), await restarted(nodes[0]!, (row) => row !== "km")])
    t.deepEqual(counts(node), [2, 3]);
});
