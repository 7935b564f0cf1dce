/** Damage that a scrub fixes in place: rows that can be derived from the entries, and totals, even while writes continue. */
import test from "ava";
import { Scrub } from "../../../lib/core/store/scrub.ts";
import { encodeSiblings } from "../../../lib/core/data/codec.ts";
import { contextAt, entryAt, EXPIRY, INDEX, indexAt, META, SEVERAL, severalAt } from "../../../lib/core/data/layout.ts";
import { START_MS } from "../../support/deterministic.ts";
import { createFilled, marked } from "../../support/filled.ts";
import { inconsistencies, damage, json, openTestStore, rowsOf, stateOf, type TestStore } from "../../support/stores.ts";
import { compared } from "../../support/explained.ts";

const NOW = START_MS;

/** The rows to damage. */
const rowKinds: Record<string, (side: TestStore) => string> = {
  "a row of the index": ({ store }) => indexAt(store.incarnation!, 1),
  "a row of the expiries": ({ storage }) => [...rowsOf(storage, EXPIRY)][0]![0],
};

for (const [what, keyOf] of Object.entries(rowKinds)) {
  test(`${what} is damaged: it is rebuilt, and nothing is lost`, async (t) => {
    const side = await createFilled();
    const before = stateOf(side.store);
    damage(side.storage, keyOf(side), 30);
    const again = await side.reopen();
    t.is(again.rebuilt, undefined);
    t.regex(again.healed ?? "", /^1 records are damaged, 1 rows of the index are missing$/);
    t.deepEqual(stateOf(again.store), before);
    t.deepEqual(inconsistencies(again.store), []);
    t.is((await again.reopen()).healed, undefined);
  });
}

test("missing, stray and damaged rows in the index of keys with several siblings are fixed, and nothing else changes", async (t) => {
  const side = await createFilled();
  const before = stateOf(side.store);
  await side.storage.write([
    { key: severalAt("both"), value: undefined },
    { key: severalAt("k"), value: Buffer.from("k") },
  ]);
  const again = await side.reopen();
  t.deepEqual([again.rebuilt, again.healed], [undefined, "the index of keys with several siblings does not match the entries"]);
  t.deepEqual(stateOf(again.store), before);
  t.deepEqual(inconsistencies(again.store), []);
  damage(side.storage, severalAt("both"), 3);
  const third = await again.reopen();
  t.deepEqual(
    [third.rebuilt, third.healed],
    [undefined, "1 records are damaged, the index of keys with several siblings does not match the entries"],
  );
  t.deepEqual(stateOf(third.store), before);
  t.deepEqual(inconsistencies(third.store), []);
  t.is((await third.reopen()).healed, undefined);
});

test("an entry that does not match its hash is lost and leaves no row behind", async (t) => {
  const side = await createFilled();
  const siblings = side.store.read("both").map((sibling) => ({ ...sibling, value: Buffer.from("6") }));
  await side.storage.write([{ key: entryAt("both"), value: encodeSiblings(siblings) }]);
  const again = await side.reopen();
  t.deepEqual([again.rebuilt, marked(again)], [undefined, ["both"]]);
  t.deepEqual([...rowsOf(again.storage, SEVERAL)], []);
  t.deepEqual(inconsistencies(again.store), []);
  t.is((await again.reopen()).healed, undefined);
});

test("an incremental scrub of a store in use computes the same totals", async (t) => {
  const side = await openTestStore("a");
  for (let i = 0; i < 3_000; i++) side.store.put(`key${i}`, json(`${i}`), NOW);
  await side.persist();
  for (const i of [3, 1_500, 2_999]) damage(side.storage, entryAt(`key${i}`), i);
  damage(side.storage, indexAt(side.store.incarnation!, 10));
  damage(side.storage, contextAt(side.store.incarnation!));
  damage(side.storage, META);
  const scrub = new Scrub(side.store);
  let i = 0;
  for (let step = scrub.step(); ; step = scrub.step()) {
    if (step.done) {
      if (step.finding.kind !== "damaged") return t.fail(JSON.stringify(step.finding));
      t.is(step.finding.damaged, 4, "the metadata record has been rewritten in the meantime");
      side.store.applyFix(step.finding.fix);
      break;
    }
    side.store.put(`new${i}`, json("0"), NOW);
    side.store.remove(`key${100 + i}`, undefined, NOW);
    side.store.put(`key${2_000 - i++}`, json("1"), NOW);
    if (i % 2 === 0) await side.persist();
  }
  t.true(...compared(i, ">", 10));
  await side.persist();
  t.deepEqual(inconsistencies(side.store), []);
  t.deepEqual(marked(side).sort(), ["key1500", "key2999", "key3"]);
  const again = await side.reopen();
  t.deepEqual([again.rebuilt, again.healed], [undefined, undefined]);
  t.is([...rowsOf(again.storage, INDEX)].length, again.store.count);
});

test("a damaged context record is replaced by the current context, including writes made during the scrub", async (t) => {
  let writesBehind = 0;
  // Each of these makes the first slice end at a different row.
  for (let keys = 5; keys < 25; keys++) {
    const side = await openTestStore("a");
    const { store, storage } = side;
    for (let n = 0; n < keys; n++) store.put(`k${n}`, json(`${n}`), NOW);
    await side.persist();
    const at = contextAt(store.incarnation!);
    damage(storage, at, 30);
    const scrub = new Scrub(store);
    let step = scrub.step();
    while (!step.done) {
      store.put("k0", json('"newer"'), NOW);
      await side.persist();
      if (storage.records.get(at) !== undefined) writesBehind++;
      step = scrub.step();
    }
    if (step.finding.kind === "damaged") store.applyFix(step.finding.fix);
    await side.persist();
    const again = await side.reopen();
    t.deepEqual([again.rebuilt, again.healed], [undefined, undefined], `${keys} keys`);
    t.deepEqual(stateOf(again.store), stateOf(store));
  }
  t.true(...compared(writesBehind, ">", 0));
});
