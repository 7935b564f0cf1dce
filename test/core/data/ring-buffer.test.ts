/** The ring buffer keeps the newest items in order, and returns evicted ones. */
import test from "ava";
import { Ring } from "../../../lib/core/data/ring-buffer.ts";

test("the newest items are kept, oldest first, and evicted items are returned", (t) => {
  const ring = new Ring<number>(3);
  t.deepEqual([...ring], []);
  t.deepEqual(
    [1, 2, 3, 4, 5].map((item) => ring.add(item)),
    [undefined, undefined, undefined, 1, 2],
  );
  t.deepEqual([[...ring], ring.size], [[3, 4, 5], 3]);
});

test("a ring of capacity 0 keeps nothing", (t) => {
  const ring = new Ring<string>(0);
  t.is(ring.add("a"), "a");
  t.deepEqual([...ring], []);
});
