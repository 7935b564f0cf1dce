import test from "ava";
import { entryAt } from "../../../lib/core/data/layout.ts";
import { copyAt, prefixOf } from "../../../lib/core/partitions/partition-rows.ts";
import { RECENT_REMOVALS_MAX } from "../../../lib/core/store/removals.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { createPartitions, keysUpTo, persist, put, reopen } from "../../support/partitions.ts";
import { damage, inconsistencies, json, openTestStore, rowsOf } from "../../support/stores.ts";
import { compared, related } from "../../support/explained.ts";

async function filled(partitions = 4) {
  const storage = createMemoryStorage();
  const stores = await createPartitions(storage, partitions);
  for (const key of keysUpTo(200)) put(stores, key);
  await persist(stores);
  return { storage, stores };
}

test("the stores reopen intact, and their digests add up to that of a single store", async (t) => {
  const { storage, stores } = await filled(256);
  stores.setTable(Buffer.from("table"));
  stores.setNote(Buffer.from("note"));
  stores.setState(255, "closed", "mark");
  await persist(stores);
  const { stores: again, rebuilt, healed } = await reopen(storage, 256);
  t.is(rebuilt.size + healed.size, 0);
  t.deepEqual([again.table, again.note].map(String), ["table", "note"]);
  t.deepEqual([again.stateOf(255), again.detailOf(255)], ["closed", "mark"]);
  const { store: single } = await openTestStore("b");
  for (const key of keysUpTo(200)) single.put(key, json("1"), 5);
  t.true(...related(again.durableTotals().root, "equals", single.root));
  t.is(again.durableTotals().keyCount, 200);
});

test("a copy serves only while it is ready both in memory and in the storage", async (t) => {
  const { stores } = await reopen(createMemoryStorage(), 4);
  stores.create(1);
  await persist(stores);
  stores.setState(1, "ready");
  t.deepEqual(stores.serving(), []);
  await persist(stores);
  t.deepEqual(stores.serving(), [1]);
  stores.setState(1, "closed");
  t.deepEqual(stores.serving(), []);
});

test("dropping resumes after a restart at any slice, reports no damage, and leaves nothing behind", async (t) => {
  const { storage, ...first } = await filled();
  let { stores } = first;
  const others = stores.durableTotals([0, 1, 3]);
  stores.drop(2);
  t.false(stores.dropSlice(), "rows are removed only after the state is durable");
  let restarts = 0;
  for (await persist(stores); stores.isDropping; restarts++) {
    const opened = await reopen(storage, 4);
    t.is(opened.rebuilt.size + opened.healed.size, 0);
    ({ stores } = opened);
    t.is(stores.get(2), undefined);
    t.true(stores.dropSlice(16));
    t.is(stores.stateOf(2), "dropping");
    await persist(stores);
  }
  t.true(...compared(restarts, ">", 3));
  t.deepEqual([...rowsOf(storage, prefixOf(2)), ...rowsOf(storage, copyAt(2))], []);
  t.true(...related(stores.durableTotals().root, "equals", others.root));
  t.true(stores.create(2).context.isEmpty);
});

test("a batch in flight when its copy is dropped is removed too", async (t) => {
  const { storage, stores } = await filled(1);
  put(stores, "in flight");
  const inFlight = stores.takeChanges();
  put(stores, "pending");
  stores.drop(0);
  await storage.write(inFlight);
  stores.markDurable();
  while (stores.isDropping) {
    stores.dropSlice();
    await persist(stores);
  }
  t.deepEqual([...rowsOf(storage, prefixOf(0))], []);
});

test("a half-dropped copy whose state is damaged opens as filling, and its missing keys do not look deleted", async (t) => {
  const { storage, stores } = await filled(1);
  stores.drop(0);
  await persist(stores);
  stores.dropSlice(100);
  await persist(stores);
  damage(storage, copyAt(0));
  const { stores: again } = await reopen(storage, 1);
  t.is(again.stateOf(0), "filling");
  t.is(again.get(0)!.context.dotCount(), again.get(0)!.count);
});

test("damage in one partition is quarantined there, under the client's key", async (t) => {
  const { storage, stores } = await filled();
  const partition = stores.partitionOf("key7");
  damage(storage, prefixOf(partition) + entryAt("key7"));
  const { stores: again, healed } = await reopen(storage, 4);
  t.deepEqual([...healed.keys()], [partition]);
  t.deepEqual(again.get(partition)!.quarantine.someKeys(), ["key7"]);
  t.deepEqual(inconsistencies(again.get((partition + 1) % 4)!), []);
});

test("the stores share the lists of recent changes, and one store may use all of them", async (t) => {
  const { stores } = await filled();
  const [hot, cold] = [stores.get(0)!, stores.get(1)!];
  cold.put("cold", json("1"), 5);
  const { dot } = cold.remove("cold", undefined, 5)!;
  t.deepEqual([...cold.recentDeletions], [{ dot, key: "cold", isOwnDot: true }]);
  t.true(cold.recentDeletions.listsAll(cold.context));
  for (let n = 0; n < 1000; n++) {
    hot.put("hot", json("1"), 5);
    hot.remove("hot", undefined, 5);
  }
  t.deepEqual([hot.recentDeletions.size, cold.recentDeletions.size], [1000, 0]);
  t.false(cold.recentDeletions.listsAll(cold.context));
  t.is(cold.recentRemovals.of("cold").length, 1);
  for (let n = 0; n <= RECENT_REMOVALS_MAX; n++) hot.put("hot", json("1"), 5);
  t.deepEqual([hot.recentRemovals.size, cold.recentRemovals.size], [RECENT_REMOVALS_MAX, 0]);
});

test("another number of partitions is refused", async (t) => {
  const { storage } = await filled();
  await t.throwsAsync(reopen(storage, 8), { message: /divided into 4 partitions/ });
});
