/** Room on the disk, asked for before a batch: of a disk that is gone, too. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { checkFreeSpace, hasFreeSpace, roomFor } from "../../lib/storage/lmdb/free-space.ts";
import { temporaryFolder } from "../e2e/support.ts";

test("whoever only asks whether there is room is never thrown at; the write is, when the disk is gone", async (t) => {
  const folder = await temporaryFolder(t);
  const here = join(folder, "data.mdb");
  t.true(hasFreeSpace(here, 1, 1));
  t.notThrows(() => checkFreeSpace(here, 1, 1));
  const gone = join(folder, "gone", "data.mdb");
  t.true(hasFreeSpace(gone, 1, 1));
  t.throws(() => checkFreeSpace(gone, 1, 1), { code: "ENOENT" });
});

test("the disk is asked once in a moment, and what is let in meanwhile counts", async (t) => {
  const file = join(await temporaryFolder(t), "data.mdb");
  await writeFile(file, new Uint8Array(65_536));
  let [free, asked, nowMs] = [1_000, 0, 0];
  const askFree = () => (asked++, free);
  const hasRoom = roomFor(file, 200, askFree, () => nowMs);
  t.true(hasRoom(100, 0));
  t.true(hasRoom(100, 0));
  t.is(asked, 1);
  free = 300;
  t.true(hasRoom(100, 0), "nobody has looked yet");
  nowMs = 1_000;
  t.false(hasRoom(100, 0));
  free = 1_000;
  t.true(hasRoom(100, 0), "a refusal always looks again");
  t.is(asked, 3);
  for (let i = 0; i < 10; i++) hasRoom(100, 0);
  t.is(asked, 5, "as soon as what was let in may have filled it");
});
