/** Small copies share a pool, and no copy can detach it from the others. */
import test from "ava";
import { Memory } from "../../../lib/core/data/byte-views.ts";
import { everyOf } from "../../support/explained.ts";

test("transferring one value's buffer leaves earlier and later values intact", (t) => {
  const source = new Memory(Buffer.from("onetwo"));
  // More than one pool holds.
  const copies = Array.from({ length: 3_000 }, () => source.copy(0, 3));
  for (const copy of [copies[0]!, copies.at(-1)!]) {
    try {
      structuredClone(copy, { transfer: [copy.buffer as ArrayBuffer] });
    } catch (error) {
      // Node.js 20 copies instead. Later versions throw, as they do for their own pooled buffers.
      t.is((error as Error).name, "DataCloneError");
    }
  }
  t.true(...everyOf(copies, (copy) => String(copy) === "one"));
  t.is(String(source.copy(3, 3)), "two");
});
