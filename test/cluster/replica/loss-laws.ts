/** What other nodes make of a value that one disk has lost, and of concurrent values that do not fit into one entry. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { SIBLINGS_MAX } from "../../../lib/core/data/codec.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { entryAt } from "../../../lib/core/data/layout.ts";
import { ENTRY_BYTES_MAX, MERGED_BYTES_MAX, SIBLINGS_WRITE_MAX } from "../../../lib/core/store/capacity.ts";
import { OVERFLOW_KEYS } from "../../../lib/core/data/reserved-keys.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createClock } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks, type DrivenNode } from "../../support/driven-nodes.ts";
import { createMemoryNetwork } from "../../support/memory-network.ts";
import { changeTtlsByCopy } from "../../support/old-copies.ts";
import { damage, inconsistencies, json, openTestStore } from "../../support/stores.ts";

/** Only the nodes that `meet` names can reach each other. */
async function createNodes(names: readonly string[], afterTick?: () => void) {
  const [clock, network] = [createClock(), createMemoryNetwork()];
  const storages = names.map(() => createMemoryStorage());
  const options = { peers: names, clock, network };
  const nodes = await Promise.all(names.map((name, at) => createDrivenNode(name, { ...options, storage: storages[at]! })));
  const meet = async (...some: DrivenNode[]): Promise<void> => {
    for (const [at, name] of names.entries()) if (some.includes(nodes[at]!)) network.attach(name, nodes[at]!.node);
    for (let ticks = 0; ticks < 20; ticks++) {
      clock.advance(1_000);
      for (const { node } of some) node.tick();
      for (let turns = 0; turns < 5; turns++) await flushMicrotasks();
      afterTick?.();
    }
    for (const name of names) network.detach(name);
  };
  await meet(...nodes);
  return { nodes, storages, clock, meet };
}

async function scrub({ node, kv }: DrivenNode): Promise<void> {
  const number = kv.scrub();
  while (kv.status().scrub.last?.number !== number) {
    node.tick("scrub-slice");
    await flushMicrotasks();
  }
}

const loss = fc.record({
  isNew: fc.boolean(),
  touches: fc.nat(2),
  laterTouches: fc.nat(1),
  isDeleted: fc.boolean(),
  isCopied: fc.boolean(),
});

const lostValue = fc.asyncProperty(loss, async ({ isNew, touches, laterTouches, isDeleted, isCopied }) => {
  const { nodes, storages, meet } = await createNodes(["damaged", "intact", "third"]);
  const [damaged, intact, third] = nodes as [DrivenNode, DrivenNode, DrivenNode];
  if (isCopied) for (const { node } of nodes) changeTtlsByCopy(node.replica.store);
  const touch = async ({ kv }: DrivenNode, times: number): Promise<void> => {
    for (let left = times; left > 0; left--) await kv.write([{ key: "k", value: undefined, touch: true, ttlMs: left * 3_600_000 }]);
  };
  await damaged.kv.write(["k", "other"].map((key) => ({ key, value: Buffer.from("1") })));
  await touch(damaged, touches);
  await meet(damaged, intact);
  assert.equal(intact.node.replica.store.read("k")[0]!.touched !== undefined, isCopied && touches > 0);
  damage(storages[0]!, entryAt("k"), 60);
  await scrub(damaged);
  await touch(intact, laterTouches);
  if (isDeleted) await intact.kv.write([{ key: "k", value: undefined }]);

  third.node.replica.fillState = { isFilled: !isNew, sources: [] };
  await meet(damaged, third);
  assert.ok(third.kv.get("other"));
  if (isNew) assert.throws(() => third.kv.get("k"), { code: "damaged" }, "a new node calls a lost key missing");
  else assert.doesNotThrow(() => third.kv.get("k"), "one damaged node blocks a key at a filled one");
  await meet(intact, third);
  await meet(...nodes);
  for (const { kv } of nodes) assert.deepEqual([kv.get("k") === undefined, kv.status().scrub.waiting], [isDeleted, 0]);
});

/** The third node misses the pushes, and repairs from the damaged one. */
const lostReplacement = fc.asyncProperty(fc.nat(3), fc.boolean(), async (absences, isDeletedFirst) => {
  let check: (() => void) | undefined = undefined;
  const { nodes, storages, meet } = await createNodes(["damaged", "intact", "third"], () => check?.());
  const [damaged, intact, third] = nodes as [DrivenNode, DrivenNode, DrivenNode];
  const put = (key: string, text: string) => damaged.kv.write([{ key, value: Buffer.from(text) }]);
  await put("k", "1");
  await meet(...nodes);
  for (let left = absences; left > 0; left--) await meet(damaged, intact);
  await put("other", "1");
  if (isDeletedFirst) await damaged.kv.write([{ key: "k", value: undefined }]);
  await put("k", "2");
  damage(storages[0]!, entryAt("k"), 60);
  await scrub(damaged);

  const { store } = third.node.replica;
  check = () => assert.ok(store.quarantine.isQuarantined("k") || store.read("k").length > 0, "a lost value looks like a deletion");
  await meet(damaged, third);
  assert.ok(third.kv.get("other"));
});

const MIB = 2 ** 20;
const sizes = fc.array(fc.constantFrom(10, 4 * MIB, 7 * MIB, ENTRY_BYTES_MAX), { minLength: 2, maxLength: 4 });
const meetings = fc.array(fc.tuple(fc.nat(3), fc.nat(3)), { maxLength: 3 });

const largeValues = fc.asyncProperty(sizes, meetings, async (bytes, pairs) => {
  const { nodes, clock, meet } = await createNodes(bytes.map((_, at) => `n${at}`));
  for (const [at, { kv }] of nodes.entries()) {
    clock.advance(1);
    await kv.write([{ key: "k", value: Buffer.alloc(bytes[at]!, at), contentType: "application/octet-stream" }]);
  }
  for (const pair of pairs) await meet(...nodes.filter((_, at) => pair.includes(at)));
  await meet(...nodes);
  const [first] = nodes as [DrivenNode];
  for (const { kv, node, failures } of nodes) {
    assert.deepEqual([kv.hash(), failures], [first.kv.hash(), []]);
    assert.ok(node.replica.store.context.equals(first.node.replica.store.context));
    assert.equal(kv.get("k")?.value[0], bytes.length - 1, "the latest value is not shown");
  }
  const kept = first.node.replica.store.read("k").map(({ value }) => value[0]!);
  const moved = first.kv.list({ prefix: OVERFLOW_KEYS, limit: 10 }).entries.map(({ key }) => first.kv.get(key)!.value[0]!);
  assert.deepEqual(
    [...kept, ...moved].sort((a, b) => a - b),
    [...bytes.keys()],
    "a value is lost, or is in two keys",
  );
  const isWarned = nodes.some(({ events }) => events.some(({ kind }) => kind === "values-moved"));
  const fits = bytes.reduce((sum, one) => sum + one) <= MERGED_BYTES_MAX;
  assert.deepEqual([kept.length === bytes.length, isWarned], [fits, !fits]);
});

const manyValues = fc.asyncProperty(fc.integer({ min: 1, max: 2 }), async (extra) => {
  const { store } = await openTestStore("merging");
  const writers = Math.floor(SIBLINGS_MAX / SIBLINGS_WRITE_MAX) + extra;
  for (let at = 0; at < writers; at++) {
    const { store: writer } = await openTestStore(`w${at}`);
    for (let one = 0; one < SIBLINGS_WRITE_MAX; one++) writer.put("k", json(`"${at} ${one}"`, { observed: [] }), 1_000 * (at + 1));
    store.merge(writer.wireEntry("k", []), new Context(), 100_000);
  }
  const texts = store.read("k").map(({ value }) => Buffer.from(value).toString());
  assert.deepEqual([texts.length, texts.includes('"0 0"'), texts.includes(`"${writers - 1} 99"`)], [SIBLINGS_MAX, false, true]);
  assert.equal(store.count, writers * SIBLINGS_WRITE_MAX);
  assert.deepEqual(inconsistencies(store), []);
});

export const LOSS_LAWS = [
  { title: "a value that one disk has lost survives a third node's repairs", property: lostValue, numRuns: 60 },
  { title: "a peer does not call a key missing whose next value a disk has lost", property: lostReplacement, numRuns: 20 },
  { title: "nodes converge on concurrent values of any size", property: largeValues, numRuns: 8 },
  { title: "a key takes any number of concurrent values, and moves the earliest out", property: manyValues, numRuns: 1 },
];
