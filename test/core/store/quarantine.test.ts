/**
 * Quarantine: a damaged record is never read as a value or as a deletion. Its dots leave the context, so that peers keep their copies and
 * send them again. Until then the key is marked, also across restarts.
 */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Scrub } from "../../../lib/core/store/scrub.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { dotsOf } from "../../../lib/core/data/entry.ts";
import { ENTRY, entryAt, indexAt, MARK, markAt } from "../../../lib/core/data/layout.ts";
import { decodeMark } from "../../../lib/core/rows/mark.ts";
import { START_MS } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";
import { inconsistencies, damage, json, liveDots, rowsOf, stateOf, textsOf, type TestStore } from "../../support/stores.ts";
import { createFilled, marked, peerOf } from "../../support/filled.ts";
import { pullToEnd } from "../../support/world.ts";
import { everyOf, related } from "../../support/explained.ts";

const NOW = START_MS;

/** What the keys hold, before anything is damaged. */
function valuesOf({ store }: TestStore): Readonly<Record<string, string[]>> {
  return Object.fromEntries(
    [...rowsOf(store.reader, ENTRY)].map(([row]) => [row.slice(ENTRY.length), textsOf(store, row.slice(ENTRY.length))]),
  );
}

for (const key of ["k", "l", "both"]) {
  test(`the record of "${key}" is damaged: its dots are not seen, its key is marked, and a peer sends it again`, async (t) => {
    const side = await createFilled();
    const peer = await peerOf(side);
    const lost = dotsOf(side.store.read(key));
    const before = stateOf(side.store);
    const values = valuesOf(side);
    damage(side.storage, entryAt(key), 77);
    const again = await side.reopen();
    t.is(again.rebuilt, undefined);
    t.is(again.healed, `1 records are damaged, ${lost.length} values are lost`);
    t.deepEqual(inconsistencies(again.store), []);
    t.true(...everyOf(lost, (dot) => !again.store.context.has(dot)));
    const rest = side.store.context.minus(Context.of(lost));
    t.true(again.store.context.equals(rest), "and nothing else has left the context");
    t.deepEqual([marked(again), again.store.quarantine.size], [[key], 1]);
    t.deepEqual(again.store.quarantine.lostDots(key), lost);

    t.is(pullToEnd(peer.store, again.store), "joined");
    t.deepEqual(textsOf(peer.store, key), values[key], "the peer keeps what it has");
    t.is(pullToEnd(again.store, peer.store), "joined");
    await again.persist();
    t.deepEqual(stateOf(again.store), before);
    t.deepEqual([marked(again), again.store.quarantine.size, again.store.quarantine.healed], [[], 0, 1]);
    t.deepEqual(inconsistencies(again.store), []);
    t.is((await again.reopen()).healed, undefined);
  });
}

test("the index also reveals an entry that is missing entirely", async (t) => {
  const side = await createFilled();
  await side.storage.write([{ key: entryAt("both"), value: undefined }]);
  const again = await side.reopen();
  t.is(again.healed, "2 values are lost");
  t.deepEqual(marked(again), ["both"]);
});

test("a mark survives restarts, also when nothing else is changed", async (t) => {
  const side = await createFilled();
  damage(side.storage, entryAt("k"));
  const first = await side.reopen();
  const second = await first.reopen();
  t.is(second.healed, undefined);
  t.deepEqual(marked(second), ["k"]);
  t.is(second.store.quarantine.size, 1);
  t.deepEqual(stateOf(second.store), stateOf(first.store));
});

test("a key leaves quarantine if a peer has replaced or deleted its value", async (t) => {
  const side = await createFilled();
  const peer = await peerOf(side);
  peer.store.remove("k", undefined, NOW);
  peer.store.put("both", json("6"), NOW);
  damage(side.storage, entryAt("k"));
  damage(side.storage, entryAt("both"));
  const again = await side.reopen();
  t.is(again.store.quarantine.size, 2);
  t.is(pullToEnd(again.store, peer.store), "joined");
  again.store.quarantine.reviewSome();
  t.is(again.store.quarantine.size, 0);
  t.deepEqual([textsOf(again.store, "k"), textsOf(again.store, "both")], [[], ["6"]]);
});

test("a new write becomes a sibling of the lost value and ends the quarantine", async (t) => {
  const side = await createFilled();
  const peer = await peerOf(side);
  damage(side.storage, entryAt("k"));
  const again = await side.reopen();
  again.store.put("k", json("7"), NOW);
  t.is(again.store.quarantine.size, 0);
  t.is(pullToEnd(again.store, peer.store), "joined");
  t.deepEqual(textsOf(again.store, "k").sort(), ["1", "7"]);
});

test("a delete also removes the lost values on peers", async (t) => {
  const side = await createFilled();
  const peer = await peerOf(side);
  damage(side.storage, entryAt("both"));
  const again = await side.reopen();
  const change = again.store.remove("both", undefined, NOW);
  t.is(change?.entry.gone.length, 3);
  t.is(again.store.quarantine.size, 0);
  t.is(pullToEnd(peer.store, again.store), "joined");
  t.deepEqual(textsOf(peer.store, "both"), []);
  t.is(pullToEnd(again.store, peer.store), "joined");
  t.deepEqual(textsOf(again.store, "both"), []);
});

test("after a loss, the next write uses a new incarnation", async (t) => {
  const side = await createFilled();
  const { store } = side;
  const [last] = store.read("both").slice(-1);
  damage(side.storage, entryAt("both"));
  const finding = new Scrub(store).runToEnd();
  if (finding.kind !== "damaged") return t.fail(finding.kind);
  store.applyFix(finding.fix);
  const { dot } = store.put("new", json("8"), NOW);
  t.not(dot.incarnation, last!.dot.incarnation);
  t.is(dot.counter, 1);
  await side.persist();
  t.is((await side.reopen()).healed, undefined);
});

test("a record found under the wrong key is removed, and its real key is quarantined", async (t) => {
  const side = await createFilled();
  const record = side.storage.records.get(entryAt("k"))!;
  side.storage.records.set(entryAt("j"), record);
  await side.storage.write([{ key: entryAt("k"), value: undefined }]);
  damage(side.storage, entryAt("l"));
  const again = await side.reopen();
  t.deepEqual(marked(again), ["k", "l"]);
  t.deepEqual(inconsistencies(again.store), []);
});

test("if an entry and its index row are both damaged, the row's key still identifies the dot", async (t) => {
  const side = await createFilled();
  damage(side.storage, entryAt("k"));
  damage(side.storage, indexAt(side.store.incarnation!, 1));
  const again = await side.reopen();
  t.is(again.rebuilt, undefined);
  t.deepEqual(marked(again), ["k"]);
  t.false(...related(again.store.context, "has", { incarnation: side.store.incarnation!, counter: 1 }));
  t.deepEqual(again.store.quarantine.lostDots("k"), [], "the dot may belong to any damaged key, so a delete must not use it");
  t.deepEqual(inconsistencies(again.store), []);
});

test("a delete never removes a dot that may belong to another key", async (t) => {
  const side = await createFilled();
  const peer = await peerOf(side);
  const kept = liveDots(peer.store);
  const [k] = side.store.read("k");
  damage(side.storage, entryAt("k"));
  damage(side.storage, entryAt("both"));
  damage(side.storage, indexAt(k!.dot.incarnation, k!.dot.counter));
  const again = await side.reopen();
  t.deepEqual(marked(again).sort(), ["both", "k"]);
  for (const key of marked(again)) {
    t.throws(() => again.store.quarantine.checkRemove(key), { code: "damaged" });
    t.is(again.store.remove(key, undefined, NOW), undefined);
  }
  for (const [one, other] of [
    [peer, again],
    [again, peer],
  ] as const) {
    t.is(pullToEnd(one.store, other.store), "joined");
  }
  again.store.quarantine.reviewSome();
  t.deepEqual([liveDots(peer.store), liveDots(again.store), again.store.quarantine.size], [kept, kept, 0]);
});

test("a damaged mark still quarantines its key, and a delete is rejected because the lost dots are unknown", async (t) => {
  const side = await createFilled();
  damage(side.storage, entryAt("k"));
  const first = await side.reopen();
  damage(side.storage, markAt("k"), 9);
  const second = await first.reopen();
  t.deepEqual(marked(second), ["k"]);
  t.deepEqual([second.store.quarantine.size, second.store.quarantine.lostDots("k").length], [1, 0]);
  t.throws(() => second.store.quarantine.checkRemove("k"), { code: "damaged", message: /write the key again, then delete it/ });
  second.store.put("k", json("7"), NOW);
  second.store.quarantine.checkRemove("k");
  t.is(second.store.quarantine.size, 0);
});

/** The rows and bits to damage. */
const hits = fc.array(fc.record({ row: fc.nat({ max: 1_000 }), bit: fc.nat({ max: 4_000 }) }), { minLength: 1, maxLength: 4 });

test("random damage never yields a wrong value or a deletion, and a peer restores everything", async (t) => {
  await holds(
    t,
    fc.asyncProperty(hits, fc.boolean(), async (some, peerWrites) => {
      const side = await createFilled();
      const peer = await peerOf(side);
      if (peerWrites) peer.store.put("k", json("9"), NOW);
      const kept = liveDots(peer.store);
      const values = valuesOf(side);
      const keys = [...rowsOf(side.storage, "")].map(([key]) => key);
      for (const { row, bit } of some) damage(side.storage, keys[row % keys.length]!, bit);
      const again = await side.reopen();
      assert.deepEqual(inconsistencies(again.store), []);
      for (const [row] of rowsOf(again.store.reader, ENTRY)) {
        const key = row.slice(ENTRY.length);
        assert.deepEqual(textsOf(again.store, key), values[key]);
      }
      for (const [row] of rowsOf(side.storage, MARK)) assert.ok(decodeMark(side.storage.get(row)!).dots.length <= 4);
      for (const [one, other] of [
        [peer, again],
        [again, peer],
        [peer, again],
      ] as const) {
        for (let tries = 0; pullToEnd(one.store, other.store) !== "joined"; tries++) assert.ok(tries < 3);
      }
      again.store.quarantine.reviewSome();
      assert.deepEqual(liveDots(peer.store), kept, "the peer is unchanged");
      assert.deepEqual(stateOf(again.store), stateOf(peer.store));
      assert.equal(again.store.quarantine.size, 0);
      assert.deepEqual(inconsistencies(again.store), []);
    }),
    { numRuns: 300 },
  );
});
