/** The free pages that we read from an LMDB file match what LMDB actually reuses. */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { Prng } from "../../lib/sim/prng.ts";
import { readFreePages } from "../../lib/storage/lmdb/free-pages.ts";
import { createAdmission } from "../../lib/storage/lmdb/free-space.ts";
import { openLmdbStorage } from "../../lib/storage/lmdb/lmdb.ts";
import { temporaryFolder } from "../support/teardown.ts";

const sum = (runs: readonly number[]): number => runs.reduce((total, run) => total + run, 0);

/** A file in which four of five keys have been deleted. `putRows` and `deleteRows` are the sizes of its batches. */
async function fragmented(t: ExecutionContext, seed: number, count: number, putRows: number, deleteRows: number) {
  const prng = new Prng(`free ${seed}`);
  const folder = join(await temporaryFolder(t), "data");
  const path = join(folder, "data.mdb");
  const storage = await openLmdbStorage({ folder });
  const keys = Array.from({ length: count }, (_, i) => `key${i}`);
  const valueOf = () => Buffer.alloc(prng.chance(0.5) ? prng.below(30_000) : prng.below(300), 1);
  for (let from = 0; from < keys.length; from += putRows)
    await storage.write(keys.slice(from, from + putRows).map((key) => ({ key, value: valueOf() })));
  const gone = keys.filter(() => prng.chance(0.8));
  for (let from = 0; from < gone.length; from += deleteRows)
    await storage.write(gone.slice(from, from + deleteRows).map((key) => ({ key, value: undefined })));
  t.true(Math.max(...readFreePages(path)!.runs) < readFreePages(path)!.pages, "some are in use");
  // Freed pages become reusable two transactions later.
  await storage.write([{ key: "small", value: Buffer.alloc(1) }]);
  return { storage, path };
}

// With pages of 4 kB, LMDB splits the largest run of these seeds.
for (const seed of [5, 6])
  for (const others of [0, 100])
    test(`the largest value that a full disk admits does not grow the file: seed ${seed}, ${others} other changes`, async (t) => {
      const { storage, path } = await fragmented(t, seed, 2_000, 100, 250);
      const { runs, pages, pageBytes } = readFreePages(path)!;
      const fits = createAdmission(path, 0, () => 0);
      let admitted = Math.max(...runs);
      while (admitted > 0 && !fits(admitted * pageBytes, 0)) admitted--;
      t.true(admitted + 1 >= runs.toSorted((a, b) => b - a)[4]!, "only the four largest runs are in doubt");
      const small = Array.from({ length: others }, (_, i) => ({ key: `key${20 * i}`, value: Buffer.alloc(100) }));
      await storage.write([...small, { key: "large", value: Buffer.alloc(admitted * pageBytes, 2) }]);
      t.is(readFreePages(path)!.pages, pages);
      await storage.close();
    });

for (const seed of [1, 2, 3]) {
  test(`a value reuses free pages without growing the file: seed ${seed}`, async (t) => {
    const { storage, path } = await fragmented(t, seed, 400, 20, 50);
    const { runs, pages, pageBytes } = readFreePages(path)!;
    // LMDB first copies the root and a leaf, and may take each of the two pages from the middle of a run.
    const [largest = 0, , third = 0] = runs.toSorted((a, b) => b - a);
    t.true(third > 10, `${third} of ${pages} pages`);
    const { size } = await stat(path);
    await storage.write([{ key: "large", value: Buffer.alloc((third - 1) * pageBytes, 2) }]);
    t.is((await stat(path)).size, size);
    t.is(readFreePages(path)!.pages, pages);
    t.true(sum(readFreePages(path)!.runs) < sum(runs) - third / 2, "it lies there");
    await storage.write([{ key: "larger", value: Buffer.alloc((largest + 5) * pageBytes, 2) }]);
    t.true((await stat(path)).size > size, "for more than the largest piece the file grows");
    t.is(storage.get("large")?.length, (third - 1) * pageBytes);
    await storage.close();
  });
}
