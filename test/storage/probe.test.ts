/** Truncated, zeroed or overwritten data files give a helpful error instead of a crash. */
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { ConcordError } from "../../lib/core/errors.ts";
import { pageBytesOf } from "../../lib/storage/lmdb/free-pages.ts";
import { openLmdbStorage } from "../../lib/storage/lmdb/lmdb.ts";
import { hexOf } from "../support/bytes.ts";
import { temporaryFolder } from "../support/teardown.ts";

const WAY_OUT =
  /^the data in \S+ is damaged \(.+\): move the folder away; then restore a backup \(concord restore FILE --data=\S+\), or start again/;

const zeros = (file: Buffer, from: number, to: number): Buffer => Buffer.from(file).fill(0, from, to);

const damages: Readonly<Record<string, (file: Buffer, pageBytes: number) => Buffer | undefined>> = {
  "is missing": () => undefined,
  "is empty": () => Buffer.alloc(0),
  "has 100 bytes": (file) => file.subarray(0, 100),
  "has one page": (file, pageBytes) => file.subarray(0, pageBytes),
  "has its two meta pages": (file, pageBytes) => file.subarray(0, 2 * pageBytes),
  "is cut in half": (file) => file.subarray(0, file.length / 2),
  "is all zeros": (file) => zeros(file, 0, file.length),
  "has lost its first meta page": (file, pageBytes) => zeros(file, 0, pageBytes),
  "has lost its second meta page": (file, pageBytes) => zeros(file, pageBytes, 2 * pageBytes),
  "has a text for its second meta page": (file, pageBytes) => Buffer.from(file).fill("this is not a page ", pageBytes, 2 * pageBytes),
  "claims petabytes in its meta pages": (file, pageBytes) =>
    Buffer.from(file)
      .fill(1, 149, 150)
      .fill(1, pageBytes + 149, pageBytes + 150),
  "has zeros for data": (file, pageBytes) => zeros(file, 2 * pageBytes, file.length),
  "has another text for data": (file, pageBytes) => Buffer.from(file).fill("this is not a page ", 2 * pageBytes),
  "is a text": () => Buffer.from("nothing to see here\n".repeat(1_000)),
};

for (const [what, damage] of Object.entries(damages)) {
  test(`probe: a data file that ${what}`, async (t) => {
    const folder = join(await temporaryFolder(t), "data");
    const path = join(folder, "data.mdb");
    const storage = await openLmdbStorage({ folder });
    for (let batch = 0; batch < 20; batch++) {
      await storage.write(Array.from({ length: 100 }, (_, row) => ({ key: `${batch} ${row}`, value: Buffer.alloc(row * 5, batch) })));
    }
    await storage.close();
    const damaged = damage(await readFile(path), pageBytesOf(path));
    if (damaged === undefined) await rm(path);
    else await writeFile(path, damaged);

    await t.throwsAsync(openLmdbStorage({ folder }), { instanceOf: ConcordError, code: "damaged", message: WAY_OUT });
    t.true(hexOf(damaged) === hexOf(await readFile(path).catch(() => undefined)), "the evidence is left as it is");
  });
}

test("probe: a healthy file is opened, however it was filled", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  for (let round = 0; round < 5; round++) {
    const storage = await openLmdbStorage({ folder });
    for (let batch = 0; batch < 10; batch++) {
      const value = (row: number): Buffer | undefined => ((row + round) % 3 === 0 ? undefined : Buffer.alloc(row * 131 * round));
      await storage.write(Array.from({ length: 60 }, (_, row) => ({ key: `${row}`, value: value(row) })));
    }
    await storage.close();
  }
  const storage = await openLmdbStorage({ folder });
  t.is(storage.range("", "\xff", 100).rows.length, 40);
  await storage.close();
});
