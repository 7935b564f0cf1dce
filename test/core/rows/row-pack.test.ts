import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import { RowPack } from "../../../lib/core/rows/row-pack.ts";
import { holds } from "../../support/property.ts";

const key = fc.string({ unit: fc.constantFrom("a", "b", "\xff", "\0"), minLength: 1, maxLength: 6 });
const value = fc.oneof(fc.uint8Array({ maxLength: 20 }), fc.uint8Array({ minLength: 5_000, maxLength: 9_000 }));

test("rows round-trip in insertion order, and compare by key", async (t) => {
  await holds(
    t,
    fc.property(fc.uniqueArray(fc.tuple(key, value, fc.boolean()), { selector: ([name]) => name, maxLength: 20 }), (rows) => {
      const pack = new RowPack();
      for (const [name, bytes, asChars] of rows) pack.add(name, asChars ? Buffer.from(bytes).toString("latin1") : bytes);
      const expected = rows.map(([name, bytes]) => [name, Buffer.from(bytes).toString("hex")]);
      assert.deepEqual(
        Array.from(pack, (row) => [row.key, Buffer.from(row.value!).toString("hex")]),
        expected,
      );
      assert.equal(pack.length, rows.length);
      assert.equal(
        pack.contentBytes,
        rows.reduce((sum, [name, bytes]) => sum + name.length + bytes.length, 0),
      );
      const places: number[] = [];
      for (let row = 0; row < pack.end; row = pack.after(row)) places.push(row);
      assert.deepEqual(
        places.sort((one, other) => pack.compare(one, other)).map((row) => pack.keyOf(row)),
        rows.map(([name]) => name).sort(),
      );
    }),
  );
});
