/** With one history, every copy hides what a deletion in steps has seen, whatever the order in which its entries arrive or are undone. */
import test from "ava";
import * as fc from "fast-check";
import { intentKey, memberKey } from "../../../../lib/core/collections/entries.ts";
import { rebuildDerived } from "../../../../lib/core/collections/rebuild.ts";
import { CLEARING } from "../../../../lib/core/collections/rows.ts";
import { CollectionWriter, type ChangedEntry } from "../../../../lib/core/collections/writer.ts";
import { CollectionView } from "../../../../lib/core/collections/view.ts";
import { Context } from "../../../../lib/core/data/context.ts";
import { HISTORY, POINT, UNDO } from "../../../../lib/core/data/layout.ts";
import type { Store } from "../../../../lib/core/store/store.ts";
import { holds } from "../../../support/property.ts";
import { damage, inconsistencies, openTestStore, rowsOf, type TestStore } from "../../../support/stores.ts";
import { compared } from "../../../support/explained.ts";

const NOW = 1_000_000;
const MEMBER = { contentType: "text/plain", value: Buffer.alloc(0), expiresAtMs: 0, isStored: true };

const numbers = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at);

function add(store: Store, members: readonly number[]): ChangedEntry[] {
  return members.map((member) => store.put(memberKey("s", "set", String(member)), MEMBER, NOW).entry);
}

function withWriter(store: Store, work: (writer: CollectionWriter) => unknown): ChangedEntry[] {
  const writer = new CollectionWriter(store, "s", NOW);
  work(writer);
  return writer.entries;
}

const hide = (store: Store) => withWriter(store, (writer) => writer.clear(true));
const step = (store: Store) => withWriter(store, (writer) => writer.continueClearing());

/** Fails unless the count agrees with the members. */
function membersIn(store: Store): number[] {
  const { source } = store.stateOf("s", NOW);
  const members = source === undefined ? [] : Array.from(new CollectionView(source).members(), ({ name }) => Number(String(name)));
  if (members.length !== (source?.count ?? 0)) throw new Error(`${members.length} members count as ${source?.count}`);
  return members.sort((a, b) => a - b);
}

async function finish({ store, persist }: TestStore): Promise<void> {
  while (new CollectionWriter(store, "s", NOW).continueClearing()) await persist();
  await persist();
}

async function createPair(members: readonly number[]) {
  const [primary, follower] = [await openTestStore("a", { history: "keep" }), await openTestStore("b", { history: "keep" })];
  let position = 0;
  primary.store.lineage.join("history1");
  primary.store.history!.lead(() => ({ term: 1, id: "aaaaaaaa", position: ++position }));
  const push = (entries: readonly ChangedEntry[]): void => {
    for (const { key, gone } of entries) follower.store.merge(primary.store.wireEntry(key, gone), primary.store.context, NOW);
  };
  const confirm = (): Promise<unknown> => {
    follower.store.history!.take(primary.store.history!.point!);
    return follower.persist();
  };
  push(add(primary.store, members));
  await confirm();
  return { primary, follower, push, confirm };
}

const anyChange = fc.oneof(fc.uniqueArray(fc.nat(8), { maxLength: 4 }), fc.constant("hide" as const), fc.constant("step" as const));
const anyPush = fc.record({
  changes: fc.array(anyChange, { maxLength: 4 }),
  order: fc.iterator(fc.nat(), { minLength: Infinity }),
  undoneAfter: fc.option(fc.nat(12)),
});

test("a follower shows the primary's members at each point and after each undo, and can finish the deletion", async (t) => {
  const property = fc.asyncProperty(fc.array(anyPush, { maxLength: 6 }), async (pushes) => {
    const { primary, follower, push, confirm } = await createPair(numbers(0, 6));
    let expected = numbers(0, 6);
    for (const { changes, order, undoneAfter } of pushes) {
      const before = expected;
      const entries = changes.flatMap((change) => {
        if (change === "step") return step(primary.store);
        expected = change === "hide" ? [] : [...new Set([...expected, ...change])].sort((a, b) => a - b);
        return change === "hide" ? hide(primary.store) : add(primary.store, change);
      });
      const shuffled = entries.map((entry) => ({ entry, at: order.next().value as number })).sort((a, b) => a.at - b.at);
      if (undoneAfter !== null) {
        push(shuffled.slice(0, undoneAfter).map(({ entry }) => entry));
        while (follower.store.history!.isTorn) follower.store.history!.undoSome(2);
        t.deepEqual(membersIn(follower.store), before);
      }
      push(shuffled.map(({ entry }) => entry));
      await confirm();
      t.deepEqual([membersIn(primary.store), membersIn(follower.store), follower.store.history!.isTorn], [expected, expected, false]);
      t.is(follower.store.collections.summaryOf("s")?.sum, primary.store.collections.summaryOf("s")?.sum);
    }
    await finish(follower);
    t.deepEqual([membersIn(follower.store), follower.store.count, inconsistencies(follower.store)], [expected, expected.length, []]);
  });
  await holds(t, property, { numRuns: 400 });
});

test("a node whose own steps are undone removes those members again", async (t) => {
  const { primary, follower, push, confirm } = await createPair(numbers(0, 2_500));
  push(hide(primary.store));
  await confirm();
  step(follower.store);
  while (follower.store.history!.isTorn) follower.store.history!.undoSome(1_000);
  await finish(follower);
  t.is(follower.store.count, 0);
});

test("a deletion that began outside a history gets an intent, which spares later members", async (t) => {
  const [{ store }, { store: other }] = [await openTestStore("a"), await openTestStore("b", { history: "keep" })];
  const entries = [...add(store, [1, 2]), ...hide(store), ...add(store, [3])];
  t.deepEqual(store.read(intentKey("s")), []);
  store.keepHistory();
  entries.push(...withWriter(store, (writer) => writer.announceClearing()));
  for (const { key, gone } of entries) other.merge(store.wireEntry(key, gone), store.context, NOW);
  t.deepEqual([membersIn(store), membersIn(other)], [[3], [3]]);
});

test("a rebuild restores the row of an intent", async (t) => {
  const { primary, follower, push, confirm } = await createPair([1, 2]);
  push([...hide(primary.store), ...add(primary.store, [3])]);
  await confirm();
  damage(follower.storage, `${CLEARING}s`);
  const { store } = await follower.reopen();
  Array.from(rebuildDerived(store.collections));
  t.deepEqual(membersIn(store), [3]);
});

test("a store that leaves its history returns to its point, finishes the deletions, and keeps no row of it", async (t) => {
  for (const history of [undefined, "keep-id"] as const) {
    const { primary, follower, push, confirm } = await createPair(numbers(0, 2_500));
    push([...hide(primary.store), ...add(primary.store, [3])]);
    await confirm();
    push(add(primary.store, [4]));
    await follower.persist();
    const { store, storage } = await openTestStore("b", { storage: follower.storage, history });
    const rows = [HISTORY, POINT, UNDO, CLEARING].flatMap((kind) => Array.from(rowsOf(storage, kind), ([key]) => key));
    t.deepEqual([membersIn(store), store.count, store.history, rows], [[3], 1, undefined, history === undefined ? [] : [HISTORY]]);
  }
});

test("a torn copy that an older version has changed is not undone", async (t) => {
  const { primary, follower, push } = await createPair([1]);
  push(add(primary.store, [2]));
  await follower.persist();
  follower.store.history = undefined;
  add(follower.store, [3]);
  await follower.persist();
  t.deepEqual(membersIn((await openTestStore("b", { storage: follower.storage })).store), [1, 2, 3]);
});

for (const history of [undefined, "keep"] as const)
  test(`beside very many gaps, a deletion stores only its members' dots, and hides them all (history: ${history})`, async (t) => {
    const [side, { store: writer }] = [await openTestStore("a", { history }), await openTestStore("b")];
    const { store } = side;
    // The members' dots lie behind the gaps, where no lower bound of the context would reach.
    const { incarnation } = writer.put("k", MEMBER, NOW).dot;
    for (let n = 0; n < 140_000; n++) writer.remove("k", [{ incarnation: "unknown!", counter: n + 1 }], NOW);
    store.joinContext(Context.of(numbers(1, 70_000).map((n) => ({ incarnation, counter: 2 * n }))));
    const [early, late] = [add(writer, numbers(1, 6)), add(writer, [6])];
    for (const { key } of early) store.merge(writer.wireEntry(key, []), writer.context, NOW);
    hide(store);
    t.true(...compared(store.collections.clearingOf("s")!.seen.rangeCount, "<=", 2));
    t.deepEqual(membersIn(store), []);
    store.merge(writer.wireEntry(late[0]!.key, []), writer.context, NOW);
    await finish(side);
    t.deepEqual(membersIn(store), [6]);
  });

for (const [members, gaps] of [
  [3_000, 1_000],
  [5, 1_000],
] as const)
  test(`a deletion of ${members} members beside ${gaps} gaps stores no more gaps than members, and reads them once a step`, async (t) => {
    const side = await openTestStore("a");
    const { store, storage } = side;
    store.joinContext(Context.of(numbers(0, gaps + 1).map((n) => ({ incarnation: "rebuilt!", counter: 2 * n + 1 }))));
    add(store, numbers(0, members));
    hide(store);
    t.true(...compared(store.collections.clearingOf("s")!.seen.exceptionCount, "<=", members));
    await side.persist();
    const get = storage.get.bind(storage);
    let reads = 0;
    storage.get = (key) => {
      if (key === `${CLEARING}s`) reads++;
      return get(key);
    };
    await finish(side);
    t.deepEqual([membersIn(store), store.count], [[], 0]);
    t.true(...compared(reads, "<=", 2 + Math.ceil(members / 1_024)));
  });
