/** The total of equal siblings across restarts. The laws of the store check it after every change (`inconsistencies`). */
import test from "ava";
import { storeHash } from "../../../lib/core/data/digest.ts";
import { DUPLICATES, entryAt, SEVERAL } from "../../../lib/core/data/layout.ts";
import { Context } from "../../../lib/core/data/context.ts";
import { DuplicateCount } from "../../../lib/core/store/duplicates.ts";
import type { Overlay } from "../../../lib/core/rows/overlay.ts";
import type { Store } from "../../../lib/core/store/store.ts";
import { START_MS } from "../../support/deterministic.ts";
import { damage, inconsistencies, json, openTestStore, textsOf, type TestStore } from "../../support/stores.ts";

const hashOf = ({ durable }: Store): string => storeHash(durable.root, durable.count, durable.duplicates);

/** Writes the value here and on another node, and merges the two. */
async function writeTwice(here: TestStore, key: string): Promise<void> {
  const { store: other } = await openTestStore(`other-${key}`);
  here.store.put(key, json("1"), START_MS);
  here.store.merge(other.put(key, json("1"), START_MS).entry, new Context(), START_MS);
  await here.persist();
}

test("equal siblings both stay, and count once in the hash", async (t) => {
  const [twice, once] = [await openTestStore("a"), await openTestStore("b")];
  await writeTwice(twice, "k");
  once.store.put("k", json("1"), START_MS);
  await once.persist();
  t.deepEqual(textsOf(twice.store, "k"), ["1", "1"]);
  t.is(hashOf(twice.store), storeHash(once.store.root, 1));
  t.is(hashOf((await twice.reopen()).store), hashOf(once.store));
});

test("a stored total is read without a scan", async (t) => {
  const here = await openTestStore("a");
  await writeTwice(here, "k");
  await here.storage.write([{ key: `${SEVERAL}k`, value: undefined }]);
  t.is(new DuplicateCount(here.storage as unknown as Overlay, here.store.tally).total.count, 1);
});

test("the total is counted again if its row is missing, outdated or damaged, and after a key is lost", async (t) => {
  const here = await openTestStore("a");
  await writeTwice(here, "k");
  const outdated = Buffer.from(here.storage.get(DUPLICATES)!);
  await writeTwice(here, "l");
  for (const value of [undefined, outdated]) {
    await here.storage.write([{ key: DUPLICATES, value }]);
    t.is(hashOf((await here.reopen()).store), hashOf(here.store));
  }
  damage(here.storage, DUPLICATES);
  t.is(hashOf((await here.reopen()).store), hashOf(here.store));
  damage(here.storage, entryAt("k"));
  const { store } = await here.reopen();
  t.is(store.duplicates.total.count, 1);
  t.deepEqual(inconsistencies(store), []);
});
