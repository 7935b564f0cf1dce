/** The cases of conflicts that conflict-laws.ts does not draw. */
import test from "ava";
import { CONTESTED, TOTALS } from "../../../lib/core/collections/rows.ts";
import type { KvValue } from "../../../lib/core/interface/kv.ts";
import { change, jsonAt, remove, restarted, set, startNodes, write } from "../../core/collections/support.ts";
import { createDrivenNode, type DrivenNode } from "../../support/driven-nodes.ts";

const json = (value: unknown) => ({ value: Buffer.from(JSON.stringify(value)) });
const parsed = ({ value }: KvValue): unknown => JSON.parse(Buffer.from(value).toString());
const alternativesAt = ({ kv }: DrivenNode): unknown[] => kv.siblings("k").map(parsed);
const isListed = ({ kv }: DrivenNode): boolean => kv.conflicts({ limit: 10 }).entries.length > 0;

let splits = 0;

/** Each write is made on its own node, one after the other, while the nodes are apart. */
async function afterSplit(first: unknown, writes: readonly ((node: DrivenNode) => Promise<unknown>)[], merge: readonly string[] = []) {
  const { nodes, cut, heal, tick } = await startNodes(writes.length, merge);
  // This process caches by key and dots, so no two tests may have the same.
  for (let i = splits++; i > 0; i--) await write(nodes[0]!, { key: "other", ...json(i) });
  if (first !== undefined) await write(nodes[0]!, json(first));
  await heal();
  cut();
  for (const [at, work] of writes.entries()) await work(nodes[at]!).then(() => tick(1));
  await heal();
  return nodes[0]!;
}

test("a number that is replaced beside its first increment is no conflict, and one that is set concurrently is", async (t) => {
  const decrement = (node: DrivenNode) => write(node, { increment: -1 });
  t.deepEqual(alternativesAt(await afterSplit(100, [(node) => write(node, json(50)), decrement])), [49]);
  const setAndDecrement = (node: DrivenNode) => write(node, json(70)).then(() => decrement(node));
  t.deepEqual(alternativesAt(await afterSplit(100, [setAndDecrement, (node) => write(node, json(50))])), [49, 69]);
});

test("increments add up beside a text that they hide", async (t) => {
  const increment = (node: DrivenNode) => write(node, { increment: 1 });
  t.deepEqual(alternativesAt(await afterSplit(10, [(node) => write(node, json("none")), increment, increment])), [12, "none"]);
});

test("a field that was changed in the whole record survives a removal that had not seen the change", async (t) => {
  const edits = [
    (node: DrivenNode) => write(node, json({ a: "new", b: 1, c: 1 })),
    (node: DrivenNode) => change(node, "hash", remove("a"), remove("b")),
  ];
  t.deepEqual(alternativesAt(await afterSplit({ a: "old", b: 1, c: 1 }, edits, ["k=fields"])), [{ a: "new", c: 1 }]);
});

test("a field that a whole record and a patch have both added is contested", async (t) => {
  const edits = [
    (node: DrivenNode) => write(node, json({ a: 1, b: "put" })),
    (node: DrivenNode) => change(node, "hash", set("b", "patch")),
  ];
  t.deepEqual(alternativesAt(await afterSplit({ a: 1 }, edits, ["k=fields"])), [
    { a: 1, b: "patch" },
    { a: 1, b: "put" },
  ]);
});

test("a text that a record and its members hide is an alternative, and choosing the record removes it", async (t) => {
  const node = await afterSplit(undefined, [
    (one) => write(one, json("text")),
    (one) => write(one, json({ a: 1 })),
    (one) => change(one, "hash", set("b", "2")),
  ]);
  t.deepEqual([alternativesAt(node), isListed(node)], [[{ a: 1, b: 2 }, "text"], true]);
  await write(node, { ...json({ a: 1, b: 2 }), token: node.kv.siblings("k")[0]!.token });
  t.deepEqual([alternativesAt(node), isListed(node)], [[{ a: 1, b: 2 }], false]);
});

test("a watcher learns that a collection has arrived behind a string", async (t) => {
  const { nodes, cut, heal } = await startNodes(2);
  cut();
  await write(nodes[0]!, json("text"));
  await change(nodes[1]!, "hash", set("f", "1"));
  const seen: unknown[] = [];
  nodes[0]!.kv.watch("", ({ kind, value }) => seen.push([kind, value?.siblings]));
  await heal();
  t.deepEqual(seen, [["put", 2]]);
});

test("saving a hash with a token keeps a value that it has not seen, up to a limit", async (t) => {
  const node = await createDrivenNode("a");
  await change(node, "hash", set("f", "0"));
  const { token } = node.kv.get("k")!;
  for (const f of [1, 2]) await write(node, { ...json({ f }), token });
  t.deepEqual(alternativesAt(node), [{ f: 2 }, { f: 1 }]);
  for (let f = 3; f < 40; f++) await write(node, { ...json({ f }), token });
  t.true(node.kv.get("k")!.siblings < 10);
});

test("a partial resolution removes no member, and is refused if it does not fit", async (t) => {
  const node = await createDrivenNode("a");
  const padding = "x".repeat(300_000);
  await change(node, "hash", set("f", "0"), set("padding", padding));
  const read = node.kv.get("k")!.token;
  for (const f of [1, 2]) await write(node, { ...json({ f, padding }), token: read });
  t.deepEqual(alternativesAt(node), [{ f: 2 }, { f: 1 }]);
  const { token } = node.kv.siblings("k")[0]!;
  await write(node, { ...json({}), token });
  t.deepEqual([jsonAt(node), isListed(node)], [{ padding, f: 2 }, true]);
  await write(node, { ...json({ f: 1 }), token });
  t.deepEqual([jsonAt(node), isListed(node)], [{ padding, f: 1 }, false]);
  await write(node, json("text"));
  await t.throwsAsync(write(node, { ...json({ f: 1 }), token }), { code: "condition-failed" });
});

test("a folder whose totals were written without the rows of contested members gets them when it opens", async (t) => {
  const node = await afterSplit(undefined, [(one) => change(one, "hash", set("f", "1")), (one) => change(one, "hash", set("f", "2"))]);
  await node.storage.write([{ key: TOTALS, value: Buffer.from(node.storage.get(TOTALS)!).subarray(0, -2) }]);
  t.true(isListed(await restarted(node, (row) => !row.startsWith(CONTESTED))));
});

test("a scrub finds nothing wrong with one value that has a contested property", async (t) => {
  const { nodes, tick } = await startNodes(1, ["k=fields"]);
  const node = nodes[0]!;
  await write(node, json({ f: 0 }));
  const { token } = node.kv.get("k")!;
  for (const f of [1, 2]) await write(node, { ...json({ f }), token });
  node.kv.scrub();
  for (let i = 0; i < 5; i++) await tick();
  t.like(node.kv.status().scrub.last!, { damaged: 0, remade: 0 });
  t.deepEqual([alternativesAt(node), isListed(node)], [[{ f: 2 }, { f: 1 }], true]);
});
