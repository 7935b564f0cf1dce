/** Readers of real stores, between which pushes are lost and reordered. The readers change stores at every page, and lose checkpoints. */
import test, { type ExecutionContext } from "ava";
import { Context } from "../../../lib/core/data/context.ts";
import { formatDot } from "../../../lib/core/data/dot.ts";
import { DELETED } from "../../../lib/core/data/layout.ts";
import { scanChanges } from "../../../lib/core/feed/changed-keys.ts";
import type { Position } from "../../../lib/core/feed/position.ts";
import type { WireEntry } from "../../../lib/core/wire/message.ts";
import { Prng } from "../../../lib/sim/prng.ts";
import { compared } from "../../support/explained.ts";
import { longTest } from "../../support/long.ts";
import { openTestStore, rowsOf, type TestStore } from "../../support/stores.ts";
import { pullToEnd } from "../../support/world.ts";

const NOW_MS = 1_700_000_000_000;
const KEYS = ["a", "b", "c"];
const NO_CONTEXT = new Context();

const put = ({ store }: TestStore, key: string): WireEntry =>
  store.put(key, { contentType: "", value: Buffer.from("1"), expiresAtMs: 0 }, NOW_MS).entry;
const remove = ({ store }: TestStore, key: string): WireEntry | undefined => store.remove(key, undefined, NOW_MS)?.entry;
const shownAt = ({ store }: TestStore, key: string): string =>
  store
    .read(key)
    .map(({ dot }) => formatDot(dot))
    .join();

class Reader {
  readonly values = new Map<string, string>();
  position: Position | undefined;
  resets = 0;

  /** Resolves with whether it has caught up. Without a position it lists all keys. */
  async read(side: TestStore, limit = Infinity): Promise<boolean> {
    const { store, storage: reader } = side;
    store.feed.serve();
    await side.persist();
    const view = store.feed.view!;
    const keys: string[] = [];
    const collector = {
      get hasRoom() {
        return keys.length < limit;
      },
      ...{ wants: () => true, add: (key: string) => keys.push(key), spend: () => undefined },
    };
    const rest =
      this.position && scanChanges({ view, reader, recentDeletions: store.recentDeletions, nowMs: NOW_MS, collector }, this.position);
    const isRefused = rest !== undefined && "kind" in rest;
    if (isRefused && rest.kind !== "forgotten") return false;
    if (isRefused) this.resets++;
    for (const key of rest === undefined || isRefused ? KEYS : keys) this.values.set(key, shownAt(side, key));
    const left = rest === undefined || isRefused ? "" : rest.left;
    this.position = { ...view, seen: view.seen.text, left, readMs: NOW_MS, due: undefined, listed: undefined, version: 0 };
    return left === "";
  }

  differencesFrom(side: TestStore): string[] {
    return KEYS.filter((key) => this.values.get(key) !== shownAt(side, key));
  }
}

async function openSides(count: number, storedDeletionsMax = 1_000): Promise<TestStore[]> {
  const sides = await Promise.all([..."xyz"].slice(0, count).map((name) => openTestStore(name, { storedDeletionsMax })));
  for (const { store } of sides) store.feed.want();
  return sides;
}

/** Resolves with the readers, and the keys that they have wrong in the end. */
async function playStory(seed: number): Promise<{ readonly resets: number; readonly wrong: string[] }> {
  const prng = new Prng(`story ${seed}`);
  let mayReset = seed % 4 === 0;
  const sides = await openSides(3, mayReset ? 8 : 1_000);
  const readers = [new Reader(), new Reader(), new Reader()];
  const wire: (readonly [to: number, entry: WireEntry])[] = [];
  const push = (from: number, entry: WireEntry | undefined): void => {
    for (const to of sides.keys()) if (entry !== undefined && to !== from && prng.chance(2 / 3)) wire.push([to, entry]);
  };
  for (let step = 0; step < 70; step++) {
    const [at, key, draw] = [prng.below(3), prng.pick(KEYS), prng.below(20)];
    const side = sides[at]!;
    if (draw < 4) push(at, put(side, key));
    else if (draw < 6) push(at, remove(side, key));
    else if (draw < 13)
      for (const [to, entry] of wire.splice(prng.pick([0, prng.below(wire.length)]), 1)) sides[to]!.store.merge(entry, NO_CONTEXT, NOW_MS);
    else if (draw === 13) {
      mayReset ||= side.store.context.isEmpty;
      pullToEnd(side.store, sides[(at + 1) % 3]!.store);
    } else if (draw === 14) sides[at] = await side.persist().then(side.reopen);
    else {
      const reader = prng.pick(readers);
      const { position, resets } = reader;
      await reader.read(side, prng.between(1, 3));
      if (position !== undefined && resets === reader.resets && prng.chance(0.2)) reader.position = position;
    }
    for (const [from, { store }] of sides.entries())
      for (const one of store.unsent.splice(0)) push(from, store.wireEntry(one.key, one.gone));
  }
  for (let round = 0; round < 4; round++)
    for (const by of sides) for (const from of sides) if (by !== from) pullToEnd(by.store, from.store);
  const wrong: string[] = [];
  for (const reader of readers) {
    const side = prng.pick(sides);
    wrong.push(...((await reader.read(side)) ? reader.differencesFrom(side) : ["refused"]).map((key) => `${key} in story ${seed}`));
  }
  return { resets: mayReset ? 0 : readers.reduce((sum, { resets }) => sum + resets, 0), wrong };
}

for (const [declare, stories] of [
  [test, 20],
  [longTest, 500],
] as const)
  declare(
    `in ${stories} stories every reader ends with the values of the stores, and only a tiny list of deletions or a first copy resets one`,
    async (t: ExecutionContext) => {
      const outcomes = [];
      for (let seed = 1; seed <= stories; seed++) outcomes.push(await playStory(seed));
      t.deepEqual(
        outcomes.flatMap(({ wrong }) => wrong),
        [],
      );
      t.is(outcomes.filter(({ resets }) => resets > 0).length, 0);
    },
  );

for (const ending of ["a repair", "a late push"] as const)
  test(`a reader that has seen a replaced value learns elsewhere that ${ending} has removed it`, async (t) => {
    const [stale, other] = (await openSides(2)) as [TestStore, TestStore];
    stale.store.merge(put(other, "a"), NO_CONTEXT, NOW_MS);
    const overtaken = put(other, "a");
    const later = ending === "a repair" ? [remove(other, "a")!] : [put(other, "a")];
    for (const entry of later) stale.store.merge(entry, NO_CONTEXT, NOW_MS);
    const reader = new Reader();
    await reader.read(stale);
    t.true(stale.store.context.equals(other.store.context));
    t.deepEqual(reader.differencesFrom(other), ["a"]);
    if (ending === "a repair") pullToEnd(stale.store, other.store, "delta", undefined, false);
    else stale.store.merge(overtaken, NO_CONTEXT, NOW_MS);
    pullToEnd(other.store, stale.store);
    t.true(await reader.read(other));
    t.deepEqual([reader.differencesFrom(other), reader.resets], [[], 0]);
  });

test("a deletion that a repair names after a restart needs no notice, and resets no reader", async (t) => {
  const [laptop, office] = (await openSides(2)) as [TestStore, TestStore];
  laptop.store.merge(put(office, "a"), NO_CONTEXT, NOW_MS);
  const reader = new Reader();
  await reader.read(laptop);
  remove(office, "a");
  const restarted = await office.persist().then(office.reopen);
  pullToEnd(laptop.store, restarted.store);
  t.true(await reader.read(laptop));
  t.deepEqual([reader.differencesFrom(restarted), reader.resets, laptop.store.counter], [[], 0, 0]);
});

test("a store without a feed has no row for it, and with one it keeps a bounded number of names", async (t) => {
  const side = await openTestStore("x", { storedDeletionsMax: 20 });
  const churn = async (): Promise<void> => {
    for (let round = 0; round < 200; round++) {
      put(side, "a");
      remove(side, "a");
      await side.persist();
    }
  };
  await churn();
  t.deepEqual([...rowsOf(side.storage, "f"), ...rowsOf(side.storage, DELETED)], []);
  const reader = new Reader();
  put(side, "b");
  await reader.read(side);
  remove(side, "b");
  await churn();
  t.true(...compared([...rowsOf(side.storage, DELETED)].length, "<=", 40));
  await reader.read(side);
  t.deepEqual([reader.differencesFrom(side), reader.resets], [[], 1]);
});
