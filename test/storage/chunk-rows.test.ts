/** Every row that version 0.8.0 would take for damage is found, in a batch and in a storage. */
import test from "ava";
import { Context } from "../../lib/core/data/context.ts";
import { POINT } from "../../lib/core/data/layout.ts";
import { prefixOf } from "../../lib/core/partitions/partition-rows.ts";
import { rowsOfContext } from "../../lib/core/rows/context-rows.ts";
import { RowPack } from "../../lib/core/rows/row-pack.ts";
import { hasChunkRow, holdsChunkRows } from "../../lib/storage/chunk-rows.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { someOf } from "../support/explained.ts";

const PLACES = { "a store": "", "a point": POINT, "the last partition": prefixOf(255) };

for (const [place, prefix] of Object.entries(PLACES))
  test(`in ${place}, a writer with 17 ranges has chunk rows, and one with 16 has none`, async (t) => {
    for (const ranges of [16, 17]) {
      const context = Context.of(Array.from({ length: ranges }, (_, n) => ({ incarnation: "aaaaaaaa", counter: 2 * n + 1 })));
      const rows = rowsOfContext(context).map(({ key, value }) => ({ key: prefix + key, value }));
      const storage = createMemoryStorage();
      await storage.write(rows);
      const isChunked = ranges === 17;
      t.deepEqual([hasChunkRow(rows), hasChunkRow(RowPack.of(rows)), holdsChunkRows(storage)], [isChunked, isChunked, isChunked]);
      const removals = rows.map(({ key }) => ({ key, value: undefined }));
      t.false(...someOf([removals, RowPack.of(removals)], hasChunkRow));
    }
  });
