/** A scrub finds every inconsistency between a store and its entries, and reports none because of concurrent writes. */
import test from "ava";
import * as fc from "fast-check";
import assert from "node:assert/strict";
import { Scrub } from "../../../lib/core/store/scrub.ts";
import type { ScrubFinding } from "../../../lib/core/store/scrub-findings.ts";
import { encodeSiblings } from "../../../lib/core/data/codec.ts";
import { contextAt, entryAt, indexAt, META } from "../../../lib/core/data/layout.ts";
import type { StorageChange } from "../../../lib/core/ports.ts";
import { START_MS } from "../../support/deterministic.ts";
import { holds } from "../../support/property.ts";
import { json, openTestStore, type TestStore } from "../../support/stores.ts";
import { openStore } from "../../../lib/core/store/store-open.ts";
import { Store } from "../../../lib/core/store/store.ts";
import { loadContext } from "../../../lib/core/rows/context-rows.ts";
import { decodeMeta } from "../../../lib/core/rows/store-records.ts";

const NOW = START_MS;
/** Enough for three slices. */
const KEYS = 1500;

const nameOf = (n: number): string => `key${String(n).padStart(4, "0")}`;

async function createFilled(keys: number): Promise<TestStore> {
  const side = await openTestStore("a");
  for (let n = 0; n < keys; n++) side.store.put(nameOf(n), json(`${n}`), NOW);
  await side.persist();
  return side;
}

function problemOf(scrub: Scrub): string | undefined {
  for (;;) {
    const step = scrub.step();
    if (step.done) return problemIn(step.finding);
  }
}

function problemIn(finding: ScrubFinding): string | undefined {
  return finding.kind === "sound" ? undefined : `${finding.kind}: ${finding.problem}`;
}

test("a scrub finds nothing wrong while writes, deletions and batches go on", async (t) => {
  const side = await createFilled(KEYS);
  const { store } = side;
  const change = fc.record({
    put: fc.boolean(),
    key: fc.nat({ max: KEYS + 50 }),
    page: fc.nat({ max: 3 }),
    blind: fc.boolean(),
    persist: fc.boolean(),
  });
  await holds(
    t,
    fc.asyncProperty(fc.array(change, { maxLength: 20, size: "max" }), async (changes) => {
      const scrub = new Scrub(store);
      for (let page = 0; ; page++) {
        for (const one of changes.filter((other) => other.page === page)) {
          if (one.put) store.put(nameOf(one.key), json("0", one.blind ? { observed: [] } : {}), NOW);
          else store.remove(nameOf(one.key), undefined, NOW);
          if (one.persist) await side.persist();
        }
        const step = scrub.step();
        if (!step.done) continue;
        assert.deepEqual(step.finding, { kind: "sound" });
        break;
      }
      assert.deepEqual(new Scrub(store).runToEnd(), { kind: "sound" });
    }),
    { numRuns: 40 },
  );
});

/** Changes made directly to the storage, and the problem that the scrub must report. */
const damages: Record<string, readonly [damage: (side: TestStore) => StorageChange[], problem: RegExp]> = {
  "an entry is missing": [() => [{ key: entryAt("key0007"), value: undefined }], /^damaged: 1 values are lost/],
  "a value was altered": [
    ({ store }) => [{ key: entryAt("key0007"), value: encodeSiblings([{ ...store.read("key0007")[0]!, value: Buffer.from("1") }]) }],
    /^damaged: 1 records are damaged, 1 values are lost$/,
  ],
  "a live dot is missing in the index": [
    ({ store }) => [{ key: indexAt(store.incarnation!, 8), value: undefined }],
    /^damaged: 1 rows of the index are missing$/,
  ],
  "an entry has an older dot": [
    ({ store }) => {
      const sibling = store.read("key0007")[0]!;
      return [{ key: entryAt("key0007"), value: encodeSiblings([{ ...sibling, dot: { ...sibling.dot, counter: 7 } }]) }];
    },
    /^broken: the dots do not sum up/,
  ],
};

for (const [what, [damage, problem]] of Object.entries(damages)) {
  test(`a scrub detects that ${what}`, async (t) => {
    const side = await createFilled(10);
    await side.storage.write(damage(side));
    t.regex(problemOf(new Scrub(side.store)) ?? "nothing", problem);
  });
}

test("a scrub detects a live dot that is not in the context, and a wrong key count", async (t) => {
  const side = await createFilled(10);
  await side.storage.write([{ key: contextAt(side.store.incarnation!), value: Buffer.from([1, 0, 6]) }]);
  const meta = decodeMeta(side.storage.get(META)!);
  const forgetful = new Store(side.storage, side.store.options, meta, loadContext(side.storage));
  t.regex(problemOf(new Scrub(forgetful)) ?? "nothing", /^broken: the context does not know a live dot of "key0007"$/);
  const miscounted = new Store(side.storage, side.store.options, { ...meta, keyCount: 9 }, side.store.context);
  t.is(problemIn(new Scrub(miscounted).runToEnd()), "damaged: the keys were miscounted");
});

test("a finished or stopped scrub stops listening", async (t) => {
  const { store } = await createFilled(KEYS);
  const done = new Scrub(store);
  t.is(problemOf(done), undefined);
  const stopped = new Scrub(store);
  stopped.step();
  stopped.stop();
  store.put(nameOf(0), json("0"), NOW);
  t.regex(problemOf(stopped) ?? "nothing", /the dots do not sum up/, "its totals lack the later changes");
});

test("opening a store runs the same scrub", async (t) => {
  const side = await createFilled(10);
  await side.storage.write([{ key: entryAt("key0007"), value: undefined }]);
  t.like(await openStore(side.storage, side.store.options), { rebuilt: undefined, healed: "1 values are lost" });
});
