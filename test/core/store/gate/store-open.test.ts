/**
 * Opening a store. A consistent store is loaded unchanged; any other is rebuilt from its entries (rule 5). A dot in the context without a
 * value means "deleted", so lost entries must leave the context.
 */
import test from "ava";
import { encodeSiblings } from "../../../../lib/core/data/codec.ts";
import { Context } from "../../../../lib/core/data/context.ts";
import { dotsOf } from "../../../../lib/core/data/entry.ts";
import { ConcordError } from "../../../../lib/core/errors.ts";
import { contextAt, ENTRY, entryAt, EXPIRY, INDEX, indexAt, META } from "../../../../lib/core/data/layout.ts";
import type { Storage, StorageChange } from "../../../../lib/core/ports.ts";
import { SCRUB_AT_OPEN_MAX, openStore } from "../../../../lib/core/store/store-open.ts";
import type { MemoryStorage } from "../../../../lib/storage/memory/memory.ts";
import { START_MS } from "../../../support/deterministic.ts";
import {
  inconsistencies,
  copyOf,
  damage,
  json,
  liveDots,
  openTestStore,
  rowCounts,
  rowsOf,
  stateOf,
  textsOf,
  type TestStore,
} from "../../../support/stores.ts";
import { createFilled } from "../../../support/filled.ts";
import { pullToEnd } from "../../../support/world.ts";
import { compared, related } from "../../../support/explained.ts";
import { sweepAlone } from "../../../support/sweep.ts";

const NOW = START_MS;
const OTHER_KEY = Buffer.from("another-cluster!");

test("an empty folder is an empty store", async (t) => {
  const { store, rebuilt } = await openTestStore("a");
  t.is(rebuilt, undefined);
  t.deepEqual(stateOf(store), { entries: {}, context: {} });
  t.deepEqual([store.count, store.keyCount, store.incarnation], [0, 0, undefined]);
});

test("a closed store reopens without a rebuild", async (t) => {
  const side = await createFilled();
  const again = await side.reopen();
  t.is(again.rebuilt, undefined);
  t.deepEqual(stateOf(again.store), stateOf(side.store));
  t.deepEqual(again.store.summary(), side.store.summary());
  t.deepEqual(inconsistencies(again.store), []);
});

test("changes that were not durable are gone after a reopen", async (t) => {
  const side = await createFilled();
  side.store.put("k", json("lost"), NOW);
  const again = await side.reopen();
  t.deepEqual(textsOf(again.store, "k"), ["1"]);
  t.deepEqual(inconsistencies(again.store), []);
});

test("the clock does not run backwards over a restart", async (t) => {
  const side = await createFilled();
  const { store } = await side.reopen();
  store.put("k", json("2"), NOW - 1_000_000);
  const [before] = side.store.read("both");
  const [after] = store.read("k");
  t.true(...compared(after!.stamp.ms, ">=", before!.stamp.ms));
});

/** Each kind of inconsistency, and the problem that the store reports. */
const disagreements: Record<string, readonly [spoil: (side: TestStore) => StorageChange[], why: RegExp]> = {
  "an entry and its row in the index are lost": [
    ({ store }) => [entryAt("k"), indexAt(store.incarnation!, 1)].map((key) => ({ key, value: undefined })),
    /found 3 values, expected 4/,
  ],
  "everything but the metadata record is lost": [
    ({ storage }) => [...rowsOf(storage, ENTRY), ...rowsOf(storage, INDEX)].map(([key]) => ({ key, value: undefined })),
    /found 0 values, expected 4/,
  ],
  "an entry is outdated": [
    ({ store }) => {
      const [sibling] = store.read("k");
      return [{ key: entryAt("k"), value: encodeSiblings([{ ...sibling!, dot: { ...sibling!.dot, counter: 3 } }]) }];
    },
    /the dots do not sum up to the recorded digest/,
  ],
  "the context is lost": [
    ({ store }) => [{ key: contextAt(store.incarnation!), value: undefined }],
    /the context does not know a live dot/,
  ],
  "the context is malformed": [({ store }) => [{ key: contextAt(store.incarnation!), value: Buffer.from([9]) }], /malformed/],
  "the metadata record is lost": [() => [{ key: META, value: undefined }], /its metadata record is missing/],
  "the metadata record is malformed": [() => [{ key: META, value: Buffer.from([1, 2, 3]) }], /malformed/],
  "the totals are outdated": [
    ({ storage }) => {
      const meta = Buffer.from(storage.get(META)!);
      meta[0]! ^= 1;
      return [{ key: META, value: meta }];
    },
    /the values do not sum up to the recorded digest/,
  ],
};

for (const [what, [spoil, why]] of Object.entries(disagreements)) {
  test(`rule 5: when ${what}, the entries win: the context is their dots, and the next write begins a new incarnation`, async (t) => {
    const side = await createFilled();
    const before = side.store.incarnation;
    await side.storage.write(spoil(side));
    const again = await side.reopen();
    t.regex(again.rebuilt ?? "", why);
    t.deepEqual(inconsistencies(again.store), []);
    const live = ["k", "l", "both"].flatMap((key) => dotsOf(again.store.read(key)));
    t.true(again.store.context.equals(Context.of(live)), "nothing else has been seen");
    t.not(again.store.put("new", json("1"), NOW).dot.incarnation, before!);
    await again.persist();
    t.is((await again.reopen()).rebuilt, undefined, "the store is consistent again");
  });
}

for (const [what, keyOf] of Object.entries({
  "its metadata record": () => META,
  "a row of its context": ({ store }: TestStore) => contextAt(store.incarnation!),
})) {
  test(`rule 5: a store is rebuilt from its entries if ${what} is unreadable`, async (t) => {
    const side = await createFilled();
    damage(side.storage, keyOf(side));
    const again = await side.reopen();
    t.regex(again.rebuilt ?? "", /^the stored record of key "[mc].* is damaged/);
    t.deepEqual(inconsistencies(again.store), []);
    t.deepEqual(liveDots(again.store), liveDots(side.store));
    t.true(...related(again.store.context, "equals", Context.of(["k", "l", "both"].flatMap((key) => dotsOf(again.store.read(key))))));
  });
}

test("rule 5: entries that were lost come back from a peer, and the peer keeps them", async (t) => {
  const side = await createFilled();
  const peer = await openTestStore("b");
  t.is(pullToEnd(peer.store, side.store), "joined");
  await side.storage.write(["k", "l", "both"].map((key) => ({ key: entryAt(key), value: undefined })));
  const again = await side.reopen();
  t.is(pullToEnd(peer.store, again.store), "joined");
  t.deepEqual(textsOf(peer.store, "k"), ["1"]);
  t.is(pullToEnd(again.store, peer.store), "joined");
  t.deepEqual(stateOf(again.store), stateOf(peer.store));
  t.deepEqual([textsOf(again.store, "k"), textsOf(again.store, "gone"), textsOf(again.store, "both")], [["1"], [], ["4", "5"]]);
});

test("data written under another cluster key is rehashed with the current key", async (t) => {
  const side = await createFilled();
  const moved = await openTestStore("a", { storage: await copyOf(side.storage), digestKey: OTHER_KEY });
  t.regex(moved.rebuilt ?? "", /another cluster key/);
  t.deepEqual(inconsistencies(moved.store), []);
  t.deepEqual(liveDots(moved.store), liveDots(side.store));
  t.false(...related(moved.store.root, "equals", side.store.root));
  t.is((await moved.reopen()).rebuilt, undefined);
});

test("a rebuild finds the expiries again", async (t) => {
  const side = await createFilled();
  await side.storage.write([...rowsOf(side.storage, EXPIRY), ...rowsOf(side.storage, META)].map(([key]) => ({ key, value: undefined })));
  const again = await side.reopen();
  t.deepEqual(rowCounts(again.storage), { entries: 3, index: 4, expiry: 1, context: 1, several: 1, all: 12 });
  t.is(sweepAlone(again.store, NOW + 60_000).length, 1);
  t.deepEqual(textsOf(again.store, "l"), []);
});

/** Accepts `batches` writes, then fails. */
function failingAfter(storage: MemoryStorage, batches: number): Storage {
  let left = batches;
  return {
    get: (key) => storage.get(key),
    range: (from, to, limit) => storage.range(from, to, limit),
    close: () => storage.close(),
    async write(batch) {
      if (left-- <= 0) throw new ConcordError("storage-failed", "the power went out");
      await storage.write(batch);
    },
  };
}

test("a rebuild that is interrupted at any batch restarts at the next open", async (t) => {
  const side = await createFilled();
  const damagedCopy = async (): Promise<MemoryStorage> => {
    const storage = await copyOf(side.storage);
    for (const key of [META, entryAt("k")]) damage(storage, key);
    return storage;
  };
  const whole = await openTestStore("a", { storage: await damagedCopy() });
  let interrupted = 0;
  for (let batches = 0; ; batches++) {
    const storage = await damagedCopy();
    const outcome = await openStore(failingAfter(storage, batches), whole.store.options).catch((error: unknown) => error);
    if (!(outcome instanceof ConcordError)) break;
    interrupted++;
    const again = await openTestStore("a", { storage });
    t.not(again.rebuilt, undefined);
    t.deepEqual(stateOf(again.store), stateOf(whole.store));
    t.deepEqual(inconsistencies(again.store), []);
  }
  t.true(interrupted >= 4, `${interrupted} batches`);
});

test("an interrupted rebuild also restarts if the store is too large to be scrubbed at open", async (t) => {
  const side = await openTestStore("a");
  for (let i = 0; i <= SCRUB_AT_OPEN_MAX; i++) side.store.put(`key${i}`, json("1"), NOW);
  await side.persist();
  const otherCluster = { ...side.store.options, digestKey: OTHER_KEY };
  await t.throwsAsync(openStore(failingAfter(side.storage, 2), otherCluster), { code: "storage-failed" });
  const again = await side.reopen();
  t.is(again.rebuilt, "its metadata record is missing");
  t.deepEqual(inconsistencies(again.store), []);
  t.is(again.store.count, SCRUB_AT_OPEN_MAX + 1);
});

test("opening fails with a reason if an entry is malformed", async (t) => {
  const side = await createFilled();
  const [first, second] = side.store.read("both");
  await side.storage.write([{ key: entryAt("both"), value: encodeSiblings([second!, first!]) }]);
  await t.throwsAsync(side.reopen(), { code: "malformed", message: /out of order/ });
});

test("a large store opens without a scrub and is checked while in use", async (t) => {
  const side = await openTestStore("a");
  for (let i = 0; i <= SCRUB_AT_OPEN_MAX; i++) side.store.put(`key${i}`, json("1"), NOW);
  await side.persist();
  await side.storage.write([{ key: entryAt("key7"), value: undefined }]);
  const large = await side.reopen();
  t.is(large.rebuilt, undefined);
  t.is(large.store.count, SCRUB_AT_OPEN_MAX + 1);
  large.store.invalidate();
  await large.persist();
  const again = await large.reopen();
  t.is(again.rebuilt, "its metadata record is missing", "a failed scrub forces a rebuild");
  t.is(again.store.count, SCRUB_AT_OPEN_MAX);
});
