import test from "ava";
import { keyToBytes } from "../../../lib/core/data/layout.ts";
import { inDatabase, membersPrefix } from "../../../lib/core/data/reserved-keys.ts";
import { isPartitionCount, partitionOf, partitionOfSlot, slotOf, slotsOf } from "../../../lib/core/partitions/slots.ts";

test("slots are those of Redis Cluster", (t) => {
  t.deepEqual(["123456789", "foo", "bar", "somekey", "foo{hash_tag}"].map(slotOf), [0x31c3, 12182, 5061, 11058, 2515]);
});

test("only the first tag counts, and an empty one does not", (t) => {
  t.is(slotOf("foo{bar}{zap}"), slotOf("bar"));
  t.is(slotOf("foo{{bar}}zap"), slotOf("{bar"));
  t.not(slotOf("foo{}{bar}"), slotOf("bar"));
  t.not(slotOf("foo{}"), slotOf("bar{}"));
});

test("the members of a collection, and the same key in another database, are in the key's partition", (t) => {
  for (const key of ["foo", "bar", "cart:{7}"])
    for (const stored of [key, keyToBytes(inDatabase(3, key))])
      for (const entry of [stored, `${membersPrefix(stored)}h{other}`]) t.is(partitionOf(entry, 256), slotOf(key) >> 6);
});

test("partitions are consecutive ranges of slots", (t) => {
  t.deepEqual(slotsOf(63, 64), { first: 16_128, last: 16_383 });
  t.deepEqual(
    [0, 255, 256, 16_383].map((slot) => partitionOfSlot(slot, 64)),
    [0, 0, 1, 63],
  );
  t.deepEqual([0, 1, 3, 64, 256, 512, 1.5].filter(isPartitionCount), [1, 64, 256]);
});
