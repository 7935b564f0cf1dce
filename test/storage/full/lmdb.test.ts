/** The storage contract for LMDB alone, plus short writes and page reuse. */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { openLmdbStorage } from "../../../lib/storage/lmdb/lmdb.ts";
import { testStorage } from "../../contract/storage.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { fillUnderLimit, folderEngine } from "../disk.ts";
import { compared } from "../../support/explained.ts";

testStorage(folderEngine("lmdb", "lmdb"));

test("lmdb: a short write fails the storage and keeps acknowledged writes", async (t) => {
  const report = await fillUnderLimit(t, "lmdb");
  t.like(report, { code: "storage-failed", codeAfter: "storage-failed", lost: 0, stray: 0 });
  t.true(...compared(report.acknowledged, ">", 0));
  t.regex(report.message, /^the storage in \S+data failed \(Input\/output error\): check the disk and the system log/);
});

test("lmdb: snapshots, cursors and large values do not pile up while writes go on", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  const storage = await openLmdbStorage({ folder });
  t.teardown(() => storage.close());
  const large = Buffer.alloc(50_000, 1);
  for (let round = 0; round < 300; round++) {
    const written = storage.write([
      { key: "large", value: large },
      { key: `k${round % 50}`, value: Buffer.from(String(round)) },
    ]);
    for (const { key, value } of storage.range("a", "z", 40).rows) t.true(key === "large" ? value.length === 50_000 : value.length <= 3);
    await written;
    t.is(Buffer.from(storage.get(`k${round % 50}`) ?? "").toString(), String(round));
  }
  const { size } = await stat(join(folder, "data.mdb"));
  t.true(size < 1_000_000, `pages that are free are used again: the file has ${size} bytes`);
});
