/** The overlay compared with a model: gets and range reads see pending changes on top of the durable rows. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { Overlay } from "../../../lib/core/rows/overlay.ts";
import type { StorageReader } from "../../../lib/core/ports.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { holds } from "../../support/property.ts";

/** Few keys, so that changes replace rows and fall between and beyond them. */
const key = fc.string({ unit: fc.constantFrom("a", "b", "\xff"), minLength: 1, maxLength: 3 });
const value = fc.constantFrom("1", "2", "");
const change = fc.tuple(key, fc.option(value, { nil: undefined }));

/** A reader of durable rows that needs no asynchronous write. */
function readerOf(rows: ReadonlyMap<string, string>): StorageReader {
  return {
    get: (name) => (rows.has(name) ? Buffer.from(rows.get(name)!) : undefined),
    range(from, to, limit) {
      const within = [...rows.keys()].filter((name) => name >= from && name < to).sort();
      return {
        rows: within.slice(0, limit).map((name) => ({ key: name, value: Buffer.from(rows.get(name)!) })),
        more: within.length > limit,
      };
    },
  };
}

const shown = (bytes: Uint8Array | undefined): string | undefined => (bytes === undefined ? undefined : Buffer.from(bytes).toString());

test("get and range return the durable rows with the changes applied", async (t) => {
  await holds(
    t,
    fc.property(
      fc.array(fc.tuple(key, value), { maxLength: 12 }),
      fc.array(change, { maxLength: 12 }),
      fc.array(fc.tuple(key, key, fc.integer({ min: 1, max: 6 })), { minLength: 1, maxLength: 5 }),
      (durable, changes, ranges) => {
        const model = new Map(durable);
        const overlay = new Overlay(readerOf(new Map(durable)));
        for (const [i, [name, text]] of changes.entries()) {
          overlay.set(name, text === undefined ? undefined : Buffer.from(text));
          if (text === undefined) model.delete(name);
          else model.set(name, text);
          // Also read between changes, to check that a change invalidates the sorted keys.
          const [from, to, limit] = ranges[i % ranges.length]!;
          const page = overlay.range(from, to, limit);
          const expected = [...model].filter(([one]) => one >= from && one < to).sort(([a], [b]) => (a < b ? -1 : 1));
          assert.deepEqual(
            page.rows.map((row) => [row.key, shown(row.value)]),
            expected.slice(0, limit),
          );
          assert.equal(page.more, expected.length > limit);
        }
        for (const name of ["a", "b", "\xff", "ab"]) assert.equal(shown(overlay.get(name)), model.get(name));
      },
    ),
    { numRuns: 500 },
  );
});

test("paging through a range returns every row once", async (t) => {
  await holds(
    t,
    fc.property(
      fc.array(fc.tuple(key, value), { maxLength: 20 }),
      fc.array(change, { maxLength: 20 }),
      fc.integer({ min: 1, max: 4 }),
      (durable, changes, limit) => {
        const model = new Map(durable);
        const overlay = new Overlay(readerOf(new Map(durable)));
        for (const [name, text] of changes) {
          overlay.set(name, text === undefined ? undefined : Buffer.from(text));
          if (text === undefined) model.delete(name);
          else model.set(name, text);
        }
        const walked: string[] = [];
        for (let from = "a", more = true; more;) {
          const page = overlay.range(from, "\xff\xff\xff\xff", limit);
          walked.push(...page.rows.map((row) => row.key));
          from = `${page.rows.at(-1)?.key ?? from}\0`;
          more = page.more;
        }
        assert.deepEqual(walked, [...model.keys()].sort());
      },
    ),
  );
});

test("take returns the last change of each key, and markDurable clears them", async (t) => {
  const storage = createMemoryStorage();
  await storage.write([{ key: "gone", value: Buffer.from("0") }]);
  const overlay = new Overlay(storage);
  overlay.set("k", Buffer.from("1"));
  overlay.set("gone", undefined);
  overlay.set("k", Buffer.from("2"));
  t.is(storage.get("k"), undefined, "the storage does not show pending changes");
  const batch = [...overlay.take()];
  t.deepEqual(
    batch.map((one) => [one.key, shown(one.value)]),
    [
      ["k", "2"],
      ["gone", undefined],
    ],
  );
  t.is(shown(overlay.get("k")), "2", "the overlay shows the write until it is durable");
  await storage.write(batch);
  overlay.markDurable();
  t.deepEqual([shown(overlay.get("k")), overlay.get("gone")], ["2", undefined]);
});

test("the next batch accumulates on top of the batch in flight", async (t) => {
  const storage = createMemoryStorage();
  const overlay = new Overlay(storage);
  for (const one of ["a", "b", "c"]) overlay.set(one, Buffer.from("1"));
  const first = overlay.take();
  overlay.set("b", Buffer.from("2"));
  overlay.set("c", undefined);
  overlay.set("d", Buffer.from("2"));
  const rows = () => overlay.range("a", "z", 10).rows.map((row) => `${row.key} ${shown(row.value)}`);
  t.deepEqual(rows(), ["a 1", "b 2", "d 2"]);
  t.throws(() => overlay.take(), { message: /only one batch may be in flight/ });
  await storage.write(first);
  overlay.markDurable();
  t.deepEqual([rows(), shown(overlay.get("b")), overlay.get("c")], [["a 1", "b 2", "d 2"], "2", undefined]);
  await storage.write(overlay.take());
  overlay.markDurable();
  t.deepEqual(rows(), ["a 1", "b 2", "d 2"]);
});

test("large values are read and batched like small ones", async (t) => {
  const anySize = fc.oneof(
    value,
    value.map((text) => text.padEnd(9_000)),
  );
  const step = fc.oneof(
    fc.record({ do: fc.constant("change" as const), name: key, text: fc.option(anySize, { nil: undefined }) }),
    fc.record({ do: fc.constant("look" as const), name: key }),
    fc.record({ do: fc.constant("page" as const), name: key }),
    fc.record({ do: fc.constant("take" as const) }),
  );
  await holds(
    t,
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const durable = new Map<string, string>();
      const overlay = new Overlay(readerOf(durable));
      const model = new Map<string, string>();
      let changed = new Set<string>();
      for (const each of steps) {
        if (each.do === "change") {
          const bytes = each.text === undefined ? undefined : Buffer.from(each.text);
          overlay.set(each.name, bytes);
          changed.add(each.name);
          if (each.text === undefined) model.delete(each.name);
          else model.set(each.name, each.text);
        } else if (each.do === "look") assert.equal(shown(overlay.get(each.name)), model.get(each.name));
        else if (each.do === "page") {
          const expected = [...model].filter(([one]) => one >= each.name).sort(([a], [b]) => (a < b ? -1 : 1));
          assert.deepEqual(
            overlay.range(each.name, "\xff\xff\xff\xff", 100).rows.map((row) => [row.key, shown(row.value)]),
            expected,
          );
        } else {
          const batch = [...overlay.take()];
          assert.deepEqual(new Set(batch.map((row) => row.key)), changed);
          assert.equal(batch.length, changed.size);
          // The batch in flight is still visible, and newer changes override it.
          for (const name of ["a", "b"]) assert.equal(shown(overlay.get(name)), model.get(name));
          for (const row of batch) {
            if (row.value === undefined) durable.delete(row.key);
            else durable.set(row.key, shown(row.value)!);
          }
          overlay.markDurable();
          changed = new Set();
        }
      }
    }),
    { numRuns: 1000 },
  );
});
