/** The rows of both expiry indexes depend on the node's name, which may change between two starts. */
import test from "ava";
import { DUE } from "../../../lib/core/collections/rows.ts";
import { EXPIRY } from "../../../lib/core/data/layout.ts";
import { SWEEP_FOREIGN_AFTER_MS } from "../../../lib/core/store/expiry.ts";
import { Scrub } from "../../../lib/core/store/scrub.ts";
import { createClock, START_MS } from "../../support/deterministic.ts";
import { createDrivenNode, flushMicrotasks } from "../../support/driven-nodes.ts";
import { damage, inconsistencies, json, openTestStore, rowsOf, stateOf, type TestStore } from "../../support/stores.ts";
import { setField } from "../expiry/sessions.ts";
import { sweepAlone } from "../../support/sweep.ts";

const EXPIRES_MS = START_MS + 10_000;

/** A store with one value of each of the writers a and b, and a deletion. */
async function writtenAs(name: string): Promise<TestStore> {
  const side = await openTestStore(name);
  for (const writer of ["a", "b"]) {
    const { store } = await openTestStore(writer, { random: side.store.options.random });
    side.store.merge(store.put(writer, json("1", { expiresAtMs: EXPIRES_MS }), START_MS).entry, store.context, START_MS);
  }
  side.store.put("deleted", json("1"), START_MS);
  side.store.remove("deleted", undefined, START_MS);
  await side.persist();
  return side;
}

const keysOf = ({ store }: TestStore, prefix: string): string[] => [...rowsOf(store.reader, prefix)].map(([key]) => key);

test("a store opens under another name without damage, and removes its values within the hour", async (t) => {
  const old = await writtenAs("a");
  const { store, rebuilt, healed } = await openTestStore("b", { storage: old.storage });
  t.deepEqual([rebuilt, healed, stateOf(store)], [undefined, undefined, stateOf(old.store)]);
  t.deepEqual(sweepAlone(store, EXPIRES_MS - 1), []);
  t.is(sweepAlone(store, EXPIRES_MS + SWEEP_FOREIGN_AFTER_MS).length, 2);
  t.deepEqual([store.count, inconsistencies(store)], [0, []]);
});

test("a value that is replaced or deleted under another name leaves no row", async (t) => {
  const side = await openTestStore("b", { storage: (await writtenAs("a")).storage });
  side.store.put("a", json("2"), START_MS);
  side.store.remove("b", undefined, START_MS);
  t.deepEqual(keysOf(side, EXPIRY), []);
});

test("a scrub in the background moves the rows to where the new name puts them", async (t) => {
  const side = await openTestStore("b", { storage: (await writtenAs("a")).storage });
  t.true(side.store.wasOpenedUnchecked);
  t.is(new Scrub(side.store, { movesRows: true }).runToEnd().kind, "sound");
  await side.persist();
  const again = await side.reopen();
  t.deepEqual([again.store.wasOpenedUnchecked, keysOf(again, EXPIRY).length], [false, 2]);
  const sweptAt = (ms: number): string[] => sweepAlone(again.store, ms).map(({ key }) => key);
  t.deepEqual([sweptAt(EXPIRES_MS), sweptAt(EXPIRES_MS + SWEEP_FOREIGN_AFTER_MS)], [["b"], ["a"]]);
});

test("a damaged row is still found and remade under another name", async (t) => {
  const old = await writtenAs("a");
  damage(old.storage, keysOf(old, EXPIRY)[0]!);
  const side = await openTestStore("b", { storage: old.storage });
  t.deepEqual([side.rebuilt, side.healed], [undefined, "1 records are damaged, 1 rows of the index are missing"]);
  t.deepEqual([keysOf(side, EXPIRY), inconsistencies(side.store)], [keysOf(old, EXPIRY), []]);
});

test("collections expire under another name, also if a new deadline takes the key that the old row was expected at", async (t) => {
  const clock = createClock();
  const { kv: old, storage } = await createDrivenNode("a", { clock });
  for (const key of ["kept", "extended", "deleted"]) await old.write([setField(key, "f", 10_000)]);
  const { kv, node } = await createDrivenNode("b", { clock, storage });
  await kv.write([{ key: "extended", value: undefined, touch: true, ttlMs: 10_000 + SWEEP_FOREIGN_AFTER_MS }]);
  await kv.write([{ key: "deleted", value: undefined }]);
  t.is([...rowsOf(storage, DUE)].length, 2);
  const keysAfter = async (ms: number): Promise<number> => {
    clock.advance(ms);
    node.tick();
    await flushMicrotasks();
    return node.replica.store.visibleKeyCount;
  };
  t.deepEqual([await keysAfter(9_000), await keysAfter(2_000), await keysAfter(SWEEP_FOREIGN_AFTER_MS)], [2, 1, 0]);
  t.deepEqual([node.replica.store.count, [...rowsOf(storage, DUE)]], [0, []]);
});
