/** The free pages that we read from an LMDB file match what LMDB actually reuses. */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { Prng } from "../../lib/sim/prng.ts";
import { readFreePages } from "../../lib/storage/lmdb/free-pages.ts";
import { openLmdbStorage } from "../../lib/storage/lmdb/lmdb.ts";
import { temporaryFolder } from "../support/teardown.ts";

const sum = (runs: readonly number[]): number => runs.reduce((total, run) => total + run, 0);

for (const seed of [1, 2, 3]) {
  test(`a value reuses free pages without growing the file: seed ${seed}`, async (t) => {
    const prng = new Prng(`free ${seed}`);
    const folder = join(await temporaryFolder(t), "data");
    const path = join(folder, "data.mdb");
    const storage = await openLmdbStorage({ folder });
    const keys = Array.from({ length: 400 }, (_, i) => `key${i}`);
    const valueOf = () => Buffer.alloc(prng.chance(0.5) ? prng.below(30_000) : prng.below(300), 1);
    for (let from = 0; from < keys.length; from += 20) {
      await storage.write(keys.slice(from, from + 20).map((key) => ({ key, value: valueOf() })));
    }
    const gone = keys.filter(() => prng.chance(0.8));
    for (let from = 0; from < gone.length; from += 50)
      await storage.write(gone.slice(from, from + 50).map((key) => ({ key, value: undefined })));
    t.true(Math.max(...readFreePages(path)!.runs) < readFreePages(path)!.pages, "some are in use");
    // Freed pages become reusable two transactions later.
    await storage.write([{ key: "small", value: Buffer.alloc(1) }]);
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
