/** Small copies share their memory, and none of them can take it away from the others. */
import test from "ava";
import { Memory } from "../../../lib/core/data/byte-views.ts";

test("a program that transfers the buffer of one value leaves the others, and later ones, as they are", (t) => {
  const source = new Memory(Buffer.from("onetwo"));
  // More than one shared memory holds.
  const copies = Array.from({ length: 3_000 }, () => source.copy(0, 3));
  for (const copy of [copies[0]!, copies.at(-1)!]) {
    try {
      structuredClone(copy, { transfer: [copy.buffer as ArrayBuffer] });
    } catch (error) {
      // Node.js 20 copies instead; later ones refuse, as they do for their own small buffers.
      t.is((error as Error).name, "DataCloneError");
    }
  }
  t.true(copies.every((copy) => String(copy) === "one"));
  t.is(String(source.copy(3, 3)), "two");
});
