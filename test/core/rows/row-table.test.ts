/** The row table compared with a Map that gets the same operations. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { RowPack } from "../../../lib/core/rows/row-pack.ts";
import { RowTable } from "../../../lib/core/rows/row-table.ts";
import { hexOf } from "../../support/bytes.ts";
import { holds } from "../../support/property.ts";
import { everyOf } from "../../support/explained.ts";

const key = fc
  .tuple(fc.constantFrom("", "abc", "k".repeat(1_000)), fc.string({ unit: fc.constantFrom("\0", "\xff"), minLength: 1, maxLength: 3 }))
  .map((parts) => parts.join(""));
/** Few distinct lengths, so that many values are overwritten in place. */
const value = fc
  .tuple(fc.constantFrom(0, 3, 5, 6, 150, 5_000), fc.nat(255))
  .map(([length, byte]) => Buffer.alloc(length, Buffer.of(byte, 1, 2)));
const row = fc.record({ key, value: fc.option(value, { nil: undefined }) });
const step = fc.tuple(fc.constantFrom("set", "set", "setRow", "setRow", "forget", "clear"), fc.array(row));

test("the table matches a Map, and returned values are unaffected by later writes", async (t) => {
  await holds(
    t,
    fc.property(fc.array(step, { maxLength: 15, size: "max" }), (steps) => {
      const table = new RowTable();
      const model = new Map<string, Buffer | null>();
      const named = new Set<string>();
      const handedOut: [unknown, unknown][] = [];
      for (const [what, rows] of steps) {
        if (what === "clear") for (const one of [table, model, named]) one.clear();
        for (const one of what === "clear" ? [] : rows) {
          const pack = RowPack.of([one]);
          if (what === "set") table.set(one.key, one.value);
          if (what === "setRow") table.setRow(pack, 0, table.findRow(pack, 0));
          if (what === "forget") {
            table.forget(table.find(one.key));
            model.delete(one.key);
          } else {
            model.set(one.key, one.value ?? null);
            named.add(one.key);
          }
        }
        for (const name of [...named, "other"]) handedOut.push([table.get(name), model.get(name)]);
        const pack = table.toPack();
        assert.deepEqual([table.size, pack.length, table.keys()], [model.size, model.size, [...named]]);
        assert.deepEqual(new Map(Array.from(pack, (one) => [one.key, one.value ?? null])), model);
        const anew = RowPack.of([...pack]);
        assert.equal(hexOf(pack.memory.view(0, pack.end)), hexOf(anew.memory.view(0, anew.end)), "no flag reaches the write-ahead log");
      }
      for (const [got, expected] of handedOut) assert.deepEqual(got, expected);
    }),
  );
});

test("keys with colliding hashes stay distinct", (t) => {
  const table = new RowTable();
  const keys = Array.from({ length: 250_000 }, (_, i) => `${i} ${(i * 7_919) % 1_000_003}`.padEnd(14));
  for (const name of keys) table.set(name, undefined);
  t.is(table.size, keys.length);
  t.true(...everyOf(keys, (name) => table.rows.keyOf(table.find(name)) === name));
});

test("a key that is not a byte string is rejected, and not mistaken for another", (t) => {
  const table = new RowTable();
  table.set("a", "1");
  for (let i = 0; i < 2; i++) t.throws(() => table.get("\u0161"), { message: /one byte per character/ });
  t.is(String(table.get("a")), "1");
});
