import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { entryAt } from "../../../lib/core/data/layout.ts";
import { hasSingleStore } from "../../../lib/core/partitions/conversion.ts";
import { hasPartitionRows } from "../../../lib/core/partitions/detect.ts";
import type { Storage } from "../../../lib/core/ports.ts";
import { SCRUB_AT_OPEN_MAX } from "../../../lib/core/store/store-open.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { openData } from "../../../lib/server/modes.ts";
import type { DiskStorage } from "../../../lib/storage/disk.ts";
import { logInto } from "../../support/nodes.ts";
import { keysUpTo, storeOptions } from "../../support/partitions.ts";
import { holds } from "../../support/property.ts";
import { copyOf, damage, inconsistencies, json, openTestStore, rowsOf, stateOf } from "../../support/stores.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { related } from "../../support/explained.ts";

const NOW = 1_000;
const RING = { copies: 3, partitions: 4 };

function open(storage: Storage, options: Parameters<typeof openData>[1], lines: string[] = []): ReturnType<typeof openData> {
  return openData({ storage, disk: undefined, log: logInto(lines), storeOptions: storeOptions() }, options);
}

/** Fails like a crash, before the write with this number. */
function crashingAt(storage: Storage, writes: number): Storage {
  let left = writes;
  return { ...storage, write: (batch) => (left-- > 0 ? storage.write(batch) : Promise.reject(new Error("crash"))) };
}

const STEPS = {
  put: (store: Store, key: string) => store.put(key, json("1"), NOW),
  expiring: (store: Store, key: string) => store.put(key, json("2", { expiresAtMs: 5 * NOW }), NOW),
  sibling: (store: Store, key: string) => store.put(key, json("3", { observed: [] }), NOW),
  remove: (store: Store, key: string) => store.remove(key, undefined, NOW),
};
const anyHistory = fc.array(fc.tuple(fc.constantFrom(...Object.values(STEPS)), fc.constantFrom(...keysUpTo(12))), { size: "medium" });

test("after crashes at any write, each partition has its keys and the whole context, and nothing else remains", async (t) => {
  await holds(
    t,
    fc.asyncProperty(anyHistory, fc.array(fc.nat(14), { maxLength: 3 }), async (history, crashes) => {
      const { store, storage, persist } = await openTestStore("a");
      for (const [step, key] of [[STEPS.put, "first"] as const, ...history]) step(store, key);
      await persist();
      const before = stateOf((await openTestStore("a", { storage: await copyOf(storage) })).store);
      const deletions = [...rowsOf(storage, "d")].length;
      for (const writes of crashes) await open(crashingAt(storage, writes), RING).catch((error) => assert.match(String(error), /crash/));
      const lines: string[] = [];
      const { stores } = (await open(storage, RING, lines)).ring!;
      const parts = stores.serving().map((partition) => stores.get(partition)!);
      assert.equal(parts.length, RING.partitions);
      for (const part of parts) assert.deepEqual([stateOf(part).context, inconsistencies(part)], [before.context, []]);
      assert.deepEqual(Object.assign({}, ...parts.map((part) => stateOf(part).entries)), before.entries);
      for (const key of keysUpTo(12)) assert.equal(stores.get(stores.partitionOf(key))!.read(key).length > 0, key in before.entries);
      assert.equal(parts.flatMap((part) => [...rowsOf(part.reader, "d")]).length, deletions);
      assert.equal(hasSingleStore(storage), false);
      assert.doesNotMatch(lines.join("\n"), /partition \d+:/);
    }),
    { numRuns: 40 },
  );
});

test("without --copies, an interrupted conversion is undone and a committed one stays", async (t) => {
  const { store, storage, persist } = await openTestStore("a");
  for (const key of keysUpTo(20)) STEPS.put(store, key);
  await persist();
  const outcomes = new Set<string>();
  for (let writes = 0; writes < 14; writes++) {
    const copy = await copyOf(storage);
    await open(crashingAt(copy, writes), RING).catch(() => undefined);
    const wasBegun = hasPartitionRows(copy);
    const { store: single, ring } = await open(copy, {});
    t.is(single?.keyCount ?? ring!.stores.durableTotals().keyCount, 20);
    t.not(hasPartitionRows(copy), hasSingleStore(copy));
    outcomes.add(ring === undefined ? (wasBegun ? "undone" : "unchanged") : `${ring.copies} copies of ${ring.partitions}`);
  }
  t.deepEqual([...outcomes], ["unchanged", "undone", "3 copies of 4"]);
});

test("a value that a large store has lost does not become a deletion", async (t) => {
  const { store, storage, persist } = await openTestStore("a");
  for (const key of keysUpTo(SCRUB_AT_OPEN_MAX + 1)) store.put(key, json("1"), NOW);
  const { dot } = store.read("key7")[0]!;
  await persist();
  damage(storage, entryAt("key7"));
  const { stores } = (await open(storage, RING)).ring!;
  const part = stores.get(stores.partitionOf("key7"))!;
  t.false(...related(part.context, "has", dot));
  t.deepEqual(part.quarantine.lostDots("key7"), [dot]);
  t.is(stores.durableTotals().keyCount, SCRUB_AT_OPEN_MAX);
});

test("options that contradict the data are refused", async (t) => {
  const { store, storage, persist } = await openTestStore("a");
  STEPS.put(store, "key");
  await persist();
  await t.throwsAsync(open(storage, { partitions: 8 }), { message: /add --copies=3/ });
  await t.throwsAsync(open(storage, { ...RING, mqtt: "embedded" }), { message: /remove --mqtt/ });
  await open(storage, RING);
  await t.throwsAsync(open(storage, { partitions: 8 }), { message: /divided into 4 partitions.*remove --partitions/ });
  await t.throwsAsync(open(storage, { mqtt: "embedded" }), { message: /remove --mqtt/ });
});

test("a conversion that would not fit on the disk does not begin", async (t) => {
  const { store, storage, persist } = await openTestStore("a");
  STEPS.put(store, "key");
  await persist();
  const disk = { usage: () => ({ bytes: 2 ** 60, freeBytes: 0 }) } as DiskStorage;
  const opening = openData(
    { storage, disk, log: logInto([]), storeOptions: storeOptions() },
    { ...RING, folder: await temporaryFolder(t) },
  );
  await t.throwsAsync(opening, { message: /needs \d+ MiB, and its disk has \d+ MiB free: .*the data is unchanged/ });
  t.false(hasPartitionRows(storage));
});
