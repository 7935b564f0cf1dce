/**
 * Convergence: for any writes and any delivery order, a cluster and the external stores end up with the same values.
 *
 * The external stores are a model. The node is real, but has no listener.
 */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { DEFAULT_DIGEST_KEY } from "../../../../lib/core/data/digest.ts";
import { ConcordError } from "../../../../lib/core/errors.ts";
import { Policies } from "../../../../lib/core/policy/names.ts";
import { unquoteJson, readEntry, writeEntry, type ExternalVersion } from "../../../../lib/net/mqtt/bridge/entry-text.ts";
import { ReceivedVersions } from "../../../../lib/net/mqtt/bridge/received-versions.ts";
import { LocalValues } from "../../../../lib/net/mqtt/bridge/local-values.ts";
import { Bridge } from "../../../../lib/net/mqtt/bridge/bridge.ts";
import { compareClocks, joinClocks } from "../../../../lib/net/mqtt/bridge/vector-clock.ts";
import { PendingKeys } from "../../../../lib/net/mqtt/bridge/pending-keys.ts";
import { holds } from "../../../support/property.ts";
import { createNode } from "../../../../lib/server/embedded.ts";
import { createMemoryStorage } from "../../../../lib/storage/memory/memory.ts";

/** Delivers messages to each subscriber in publication order, one at a time under the test's control. */
class Topic {
  readonly #readers: { readonly hear: (text: string) => Promise<void> | void; readonly queue: string[] }[] = [];

  read(hear: (text: string) => Promise<void> | void): void {
    this.#readers.push({ hear, queue: [] });
  }

  publish(text: string): void {
    for (const { queue } of this.#readers) queue.push(text);
  }

  /** Returns whether a message was delivered. `again` simulates a lost acknowledgement. */
  async deliver(reader: number, again = false): Promise<boolean> {
    const { hear, queue } = this.#readers[reader % this.#readers.length]!;
    const text = queue.shift();
    if (text === undefined) return false;
    if (again) queue.unshift(text);
    await hear(text);
    return true;
  }

  async deliverAll(): Promise<void> {
    for (let isQuiet = false; !isQuiet;) {
      isQuiet = true;
      for (let reader = 0; reader < this.#readers.length; reader++) if (await this.deliver(reader)) isQuiet = false;
    }
  }
}

/** A model of an external store. It keeps the versions whose vector clocks no other version dominates. */
class ModelStore {
  readonly #name: string;
  readonly #topic: Topic;
  readonly #versions = new Map<string, ExternalVersion[]>();

  constructor(name: string, topic: Topic) {
    this.#name = name;
    this.#topic = topic;
    topic.read((text) => this.#hear(text));
  }

  put(key: string, value: string): void {
    const clock = joinClocks(this.of(key).map((version) => version.clock));
    clock.set(this.#name, (clock.get(this.#name) ?? 0n) + 1n);
    const version = { valueText: JSON.stringify(value), clock, writtenNs: 0n, writer: this.#name };
    this.#versions.set(key, [version]);
    this.#topic.publish(writeEntry({ key, versions: [version] }));
  }

  of(key: string): readonly ExternalVersion[] {
    return this.#versions.get(key) ?? [];
  }

  #hear(text: string): void {
    const read = readEntry(text, 0n);
    assert.ok(read.ok);
    for (const version of read.entry.versions) {
      const held = this.of(read.entry.key);
      const orders = held.map(({ clock }) => compareClocks(clock, version.clock));
      if (orders.some((order) => order === "same" || order === "after")) continue;
      this.#versions.set(read.entry.key, [...held.filter((_, i) => orders[i] === "concurrent"), version]);
    }
  }
}

/** `aheadMs`: how far the clock of the active bridge is ahead of the writing node's. */
async function createWorld(aheadMs: number, afterWrite?: () => Promise<void>, isActiveBridge = (): boolean | undefined => true) {
  const topic = new Topic();
  const storage = createMemoryStorage();
  const node = await createNode({ storage, log: { silent: true }, createTicker: () => ({ stop: () => undefined }) });
  await node.ready;
  const nowMs = (): number => Date.now() + aheadMs;
  const bridge = new Bridge({
    kv: { ...node.kv, write: (...args) => node.kv.write(...args).finally(afterWrite) },
    ...{ received: new ReceivedVersions([], () => undefined), waiting: new PendingKeys(undefined, 0), nowMs },
    localValues: new LocalValues({
      kv: node.kv,
      collectionBytesMax: Infinity,
      storage,
      policies: new Policies([]),
      digestKey: DEFAULT_DIGEST_KEY,
      nowMs,
    }),
    ...{ isActiveBridge, canPublish: () => true, onRejected: (problem) => assert.fail(problem) },
    publish: async (text) => topic.publish(text),
  });
  topic.read((text) => bridge.receive(Buffer.from(text)));
  const stores = ["n1", "n2"].map((name) => new ModelStore(name, topic));
  const settle = async (): Promise<void> => {
    do {
      await new Promise((resolve) => setImmediate(resolve));
      bridge.tick();
      await topic.deliverAll();
    } while (bridge.isBusy);
    for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
    await topic.deliverAll();
  };
  const close = async (): Promise<void> => (bridge.close(), node.stop());
  return { topic, node, stores, settle, close };
}

const KEYS = ["a", "b"] as const;

const anyStep = fc.record({
  what: fc.constantFrom("put here", "put here", "delete here", "put there", "put there", "deliver", "deliver", "deliver", "deliver again"),
  key: fc.constantFrom(...KEYS),
  who: fc.nat(2),
});

test("a cluster and other stores end up with the same values", async (t) => {
  const law = fc.asyncProperty(fc.array(anyStep, { maxLength: 25 }), fc.constantFrom(0, 5_000, -5_000), async (steps, aheadMs) => {
    const { topic, node, stores, settle, close } = await createWorld(aheadMs);
    try {
      let count = 0;
      for (const { what, key, who } of steps) {
        const value = `v${++count}`;
        if (what === "put here") await node.kv.write([{ key, value: Buffer.from(JSON.stringify(value)) }]);
        else if (what === "delete here") await node.kv.write([{ key, value: undefined }]);
        else if (what === "put there") stores[who % stores.length]!.put(key, value);
        else await topic.deliver(who, what === "deliver again");
      }
      await settle();
      for (const key of KEYS) {
        const here = node.kv.siblings(key).map(({ value }) => JSON.parse(Buffer.from(value).toString()) as string);
        for (const store of stores) {
          const there = store.of(key).map(({ valueText }) => unquoteJson(valueText));
          // An empty text stands for a deletion.
          assert.deepEqual(there.filter((text) => text !== "").sort(), here.sort(), `the values of ${key}`);
        }
      }
    } finally {
      await close();
    }
  });
  await holds(t, law, { numRuns: 150 });
});

test("an external write with an unknown outcome is not repeated over a later deletion", async (t) => {
  let writes = 0;
  const world = await createWorld(0, async () => {
    if (writes++ > 0) return;
    await world.node.kv.write([{ key: "job", value: undefined }]);
    throw new ConcordError("unknown-outcome", "the primary has failed");
  });
  world.stores[0]!.put("job", "1");
  await world.settle();
  t.deepEqual([writes, world.node.kv.get("job")], [1, undefined]);
  await world.close();
});

test("a message that arrives after discovery does not overtake those that waited for it", async (t) => {
  let isDiscovered = false;
  const { topic, node, stores, close } = await createWorld(0, undefined, () => isDiscovered || undefined);
  const stored: string[] = [];
  node.kv.watch("", ({ key }) => void stored.push(key));
  const keys = ["first", "second", "later"];
  for (const key of keys) stores[0]!.put(key, "1");
  const queued = [topic.deliver(0), topic.deliver(0)];
  await new Promise((resolve) => setImmediate(resolve));
  isDiscovered = true;
  await Promise.all([...queued, topic.deliver(0)]);
  t.deepEqual(stored, keys);
  await close();
});
