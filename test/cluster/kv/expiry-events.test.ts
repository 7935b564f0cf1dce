/** A collection's `expire` event comes once, at its deadline, whenever its entries are removed. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { change, rowKeys, set, startNodes, write } from "../../core/collections/support.ts";
import { flushMicrotasks, type DrivenNode } from "../../support/driven-nodes.ts";
import { holds } from "../../support/property.ts";
import { ScenarioCluster } from "../primary/scenario-cluster.ts";

function kindsAt({ kv }: Pick<DrivenNode, "kv">): string[] {
  const kinds: string[] = [];
  kv.watch("", ({ kind }) => kinds.push(kind));
  return kinds;
}

/** Two nodes that are cut apart, with a hash that has 2.5 s left. */
async function startCut(fields = 1) {
  const cluster = await startNodes(2);
  const [a, b] = cluster.nodes as [DrivenNode, DrivenNode];
  await change(a, "hash", ...Array.from({ length: fields }, (_, at) => set(`f${at}`)));
  await cluster.heal();
  await write(a, { touch: true, ttlMs: 3_500 });
  await cluster.tick();
  cluster.cut();
  return { ...cluster, a, b, heard: cluster.nodes.map(kindsAt) };
}

for (const fields of [1, 1_100]) {
  test(`a hash of ${fields} is reported at its deadline during a cut, and not again when it is removed`, async (t) => {
    const { a, b, heard, tick, heal } = await startCut(fields);
    await tick(2_499);
    t.deepEqual(heard, [[], []]);
    await tick(1);
    t.deepEqual(heard, [["expire"], ["expire"]]);
    t.not(rowKeys(a, "e").length, 0);
    await heal();
    for (let i = 0; i < 40; i++) await tick();
    t.deepEqual([...rowKeys(a, "e"), ...rowKeys(b, "e")], []);
    t.deepEqual(heard, [["expire"], ["expire"]]);
  });
}

test("a TTL that was extended behind a cut brings the key back with a put", async (t) => {
  const { b, heard, tick, heal } = await startCut();
  await write(b, { touch: true, ttlMs: 100_000 });
  await tick(3_000);
  await heal();
  await tick(100_000);
  t.deepEqual(heard.map(String), ["expire,put,expire", "put,expire"]);
});

test("a deadline that has passed when it arrives is reported", async (t) => {
  const { nodes, tick, heal, cut } = await startNodes(2);
  await change(nodes[0]!, "hash", set("f"));
  await heal();
  cut();
  const heard = kindsAt(nodes[1]!);
  await write(nodes[0]!, { touch: true, ttlMs: 500 });
  await tick();
  await heal();
  t.not(rowKeys(nodes[1]!, "e").length, 0);
  t.deepEqual(heard, ["expire"]);
});

test("a follower that is cut off does not report a deadline that the primary has extended", async (t) => {
  const cluster = new ScenarioCluster({ onMessage: () => undefined, onEvent: () => undefined });
  const voters = ["a", "b", "c"];
  const machines = voters.map((name) => Object.assign(cluster.machine(name), { voters }));
  for (const machine of machines) await cluster.start(machine);
  const pass = async (ms: number): Promise<void> => {
    for (const endMs = cluster.events.nowMs + ms; cluster.events.next(endMs); await flushMicrotasks())
      for (const { process } of machines) process!.kv.onTick();
  };
  await pass(10_000);
  const { kv } = machines.find(({ process }) => process!.node.primary!.route === "here")!.process!;
  const follower = machines.find(({ process }) => process!.kv !== kv)!;
  const heard = kindsAt(follower.process!);
  const key = { key: "k", value: undefined };
  await Promise.all([kv.write([{ ...key, ttlMs: 6_000, collection: { type: "hash", changes: [set("f")] } }]), pass(1_000)]);
  cluster.cuts = [{ sides: [[follower.name], voters.filter((name) => name !== follower.name)], refuses: false, kinds: "" }];
  await Promise.all([kv.write([{ ...key, touch: true, ttlMs: 30_000 }]), pass(8_000)]);
  t.deepEqual(heard, []);
  cluster.cuts = [];
  await pass(15_000);
  t.deepEqual(heard, []);
  await pass(10_000);
  t.deepEqual(heard, ["expire"]);
});

test("more collections than one slice holds are all reported", async (t) => {
  const { a, heard, tick } = await startCut();
  const keys = Array.from({ length: 600 }, (_, at) => `k${at}`);
  await a.kv.write(keys.map((key) => ({ key, value: undefined, ttlMs: 500, collection: { type: "hash", changes: [set("f")] } })));
  for (let i = 0; i < 6; i++) await tick();
  t.is(heard[0]!.filter((kind) => kind === "expire").length, 601);
});

test("after each tick, a watcher knows whether the key is readable, and an expiry is not repeated", async (t) => {
  const action = fc.constantFrom("add", "add", "expire", "expire", "persist", "delete", "cut", "heal", "wait");
  const property = fc.asyncProperty(fc.array(fc.tuple(action, fc.nat(1)), { maxLength: 14, size: "max" }), async (steps) => {
    const { nodes, tick, heal, cut } = await startNodes(2);
    const heard = nodes.map(kindsAt);
    for (const [name, at] of steps) {
      const node = nodes[at]!;
      const actions = {
        add: () => change(node, "hash", set(`f${at}`)),
        expire: () => write(node, { touch: true, ttlMs: 1_500 }),
        persist: () => write(node, { touch: true }),
        delete: () => write(node),
        wait: () => tick(20_000),
        ...{ cut, heal },
      };
      await actions[name]();
      await tick();
      for (const [i, kinds] of heard.entries()) {
        assert.equal(kinds.at(-1) === "put", nodes[i]!.kv.get("k") !== undefined, String(kinds));
        assert.doesNotMatch(String(kinds), /expire,expire/);
      }
    }
  });
  await holds(t, property, { numRuns: 100 });
});

const ONE = Buffer.from("1");

/** The second node watches a string of the first, which is cut off. The string has 2 s left. */
async function startWithString() {
  const cluster = await startNodes(2);
  const [a, b] = cluster.nodes as [DrivenNode, DrivenNode];
  await cluster.heal();
  await write(a, { value: ONE, ttlMs: 3_000 });
  await cluster.tick();
  cluster.cut();
  return { ...cluster, a, b, heard: kindsAt(b) };
}

test("a string that its writer does not remove is reported at its deadline, and not again", async (t) => {
  const { b, heard, tick, heal } = await startWithString();
  await tick(1_999);
  t.deepEqual(heard, []);
  await tick(1);
  t.deepEqual(heard, ["expire"]);
  await tick(60_000);
  t.deepEqual([b.kv.keyCount(), b.node.replica.store.keyCount], [0, 1]);
  await heal();
  t.deepEqual([heard, b.kv.keyCount()], [["expire"], 0]);
  await write(b, { value: ONE });
  await write(b);
  t.deepEqual(heard, ["expire", "put", "delete"]);
});

test("a reported string returns with a put if its TTL was extended behind the cut", async (t) => {
  const { a, heard, tick, heal } = await startWithString();
  await write(a, { touch: true, ttlMs: 100_000 });
  await tick(7_000);
  await heal();
  t.deepEqual(heard, ["expire", "put"]);
});

test("a string is not reported above the floor of a guessed time", async (t) => {
  const { b, heard, tick } = await startWithString();
  const { floor } = b.node.replica.store;
  const setFloor = floor.set.bind(floor);
  floor.set = (_floorMs, now) => setFloor(now.wallMs - 60_000, now);
  for (const ms of [1_000, 60_000]) await tick(ms);
  t.deepEqual(heard, []);
  for (const ms of [1_000, 1_000]) await tick(ms);
  t.deepEqual(heard, ["expire"]);
});

test("a sibling that an absent writer's expired value has hidden is reported", async (t) => {
  const { nodes, tick, heal, cut } = await startNodes(2);
  const [a, b] = nodes as [DrivenNode, DrivenNode];
  cut();
  await write(b, { value: ONE });
  await tick();
  await write(a, { value: Buffer.from("2"), ttlMs: 100_000 });
  await heal();
  cut();
  const values: string[] = [];
  b.kv.watch("", ({ value }) => values.push(String(value?.value)));
  await tick(105_000);
  t.deepEqual(values, ["1"]);
});
