/** Which entry a full map forgets. */
import test from "ava";
import { BoundedMap } from "../../lib/core/bounded-map.ts";

test("a full map forgets its oldest key, and only `renew` makes a key newer", (t) => {
  const map = new BoundedMap<string, number>(2);
  map.set("a", 1).set("b", 2).set("a", 3).set("c", 4);
  t.deepEqual([...map.keys()], ["b", "c"]);
  map.renew("b", 5);
  map.set("d", 6);
  t.deepEqual(Object.fromEntries(map), { b: 5, d: 6 });
});
