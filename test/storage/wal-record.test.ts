/** WAL records are recovered among arbitrary bytes, and torn or foreign records are ignored. */
import assert from "node:assert/strict";
import test from "ava";
import * as fc from "fast-check";
import type { StorageChange } from "../../lib/core/ports.ts";
import { packedBytes } from "../../lib/core/rows/row-pack.ts";
import { BLOCK_BYTES, blockAfter, encodeWalRecord, findWalRecords, WAL_HEADER_BYTES, type Salt } from "../../lib/storage/wal/wal-record.ts";
import { holds } from "../support/property.ts";

const SALT: Salt = [0xdead_beef, 7];

const row = fc.record({
  key: fc.uint8Array({ minLength: 1, maxLength: 40 }).map((bytes) => Buffer.from(bytes).toString("latin1")),
  value: fc.option(fc.uint8Array({ maxLength: 6_000 }), { nil: undefined }),
});
const batches = fc.array(fc.array(row, { maxLength: 5 }), { minLength: 1, maxLength: 4 });

function recordOf(number: number, rows: readonly (readonly StorageChange[])[], salt = SALT): Buffer {
  const bytes = WAL_HEADER_BYTES + packedBytes(rows.flat());
  const record = encodeWalRecord(Buffer.alloc(bytes), number, salt, rows);
  assert.equal(record.length, bytes);
  return record;
}

/** Lays out the records at block boundaries, over stale bytes. */
function journalOf(records: readonly Buffer[], ground: number): Buffer {
  const journal = Buffer.alloc(
    records.reduce((sum, { length }) => sum + blockAfter(length), BLOCK_BYTES),
    ground,
  );
  let at = 0;
  for (const record of records) {
    record.copy(journal, at);
    at += blockAfter(record.length);
  }
  return journal;
}

const plain = (records: readonly { readonly number: number; readonly changes: Iterable<StorageChange> }[]) =>
  records.map(({ number, changes }) => ({
    number,
    rows: Array.from(changes, ({ key, value }) => [key, value && Buffer.from(value).toString("hex")]),
  }));

test("records are returned by number regardless of position, and other salts are ignored", async (t) => {
  await holds(
    t,
    fc.property(
      fc.array(batches, { maxLength: 5 }),
      fc.nat(255),
      fc.iterator(fc.boolean(), { minLength: Infinity }),
      (list, ground, others) => {
        const isOurs = list.map(() => others.next().value);
        const records = list.map((rows, index) => recordOf(index + 1, rows, isOurs[index] ? SALT : [SALT[0], 8]));
        const expected = list.flatMap((rows, index) => (isOurs[index] ? [{ number: index + 1, changes: rows.flat() }] : []));
        assert.deepEqual(plain(findWalRecords(journalOf([...records].reverse(), ground), SALT)), plain(expected));
      },
    ),
  );
});

test("a record with any flipped bit is ignored, and other records are still found", async (t) => {
  await holds(
    t,
    fc.property(batches, batches, fc.nat(), fc.nat(7), (first, second, place, bit) => {
      const [damaged, whole] = [recordOf(1, first), recordOf(2, second)];
      damaged[place % damaged.length]! ^= 1 << bit;
      assert.deepEqual(
        findWalRecords(journalOf([damaged, whole], 0), SALT).map(({ number }) => number),
        [2],
      );
    }),
  );
});

test("a torn record is ignored", async (t) => {
  await holds(
    t,
    fc.property(batches, fc.nat(), fc.nat(255), (rows, cut, ground) => {
      const record = recordOf(1, rows);
      const kept = cut % record.length;
      const rest = Buffer.alloc(record.length - kept, ground);
      fc.pre(!rest.equals(record.subarray(kept)));
      assert.deepEqual(findWalRecords(journalOf([Buffer.concat([record.subarray(0, kept), rest])], ground), SALT), []);
    }),
  );
});

test("noise is ignored, even with the right salt and a forged length", async (t) => {
  await holds(
    t,
    fc.property(fc.uint8Array({ minLength: 0, maxLength: 3 * BLOCK_BYTES }), fc.nat(0xffff_ffff), (bytes, length) => {
      const journal = Buffer.from(bytes);
      for (let at = 0; at + 24 <= journal.length; at += BLOCK_BYTES) {
        journal.writeUInt32LE(length, at + 4);
        journal.writeUInt32LE(SALT[0], at + 8);
        journal.writeUInt32LE(SALT[1], at + 12);
      }
      assert.deepEqual(findWalRecords(journal, SALT), []);
    }),
  );
});

test("a record embedded in a value is found only under its own salt", (t) => {
  const forged = recordOf(2, [[{ key: "a", value: Buffer.from("forged") }]], [1, 2]);
  const padding = Buffer.alloc(BLOCK_BYTES - WAL_HEADER_BYTES - packedBytes([{ key: "k", value: Buffer.alloc(0) }]));
  const journal = journalOf([recordOf(1, [[{ key: "k", value: Buffer.concat([padding, forged]) }]])], 0);
  t.is(journal.indexOf(forged) % BLOCK_BYTES, 0);
  t.deepEqual(
    findWalRecords(journal, SALT).map(({ number }) => number),
    [1],
  );
});
