/** Flushing by path: a file is opened for writing, as Windows requires, and its errors are reported. */
import { execFileSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { syncFile, syncFolder } from "../../../lib/storage/fsync.ts";
import { temporaryFolder } from "../../support/teardown.ts";

test("a file and its folder can be flushed, and a missing one is an error", async (t) => {
  const folder = await temporaryFolder(t);
  await writeFile(join(folder, "file"), "x");
  await t.notThrowsAsync(Promise.all([syncFile(join(folder, "file")), syncFolder(folder)]));
  await t.throwsAsync(syncFile(join(folder, "missing")), { code: "ENOENT" });
  await t.throwsAsync(syncFolder(join(folder, "missing")), { code: "ENOENT" });
});

test("syncFile opens for writing", async (t) => {
  // A folder can be opened for reading, but not for writing.
  await t.throwsAsync(syncFile(await temporaryFolder(t)), { code: "EISDIR" });
});

test("syncFile reports a failed flush", async (t) => {
  const pipe = join(await temporaryFolder(t), "pipe");
  execFileSync("mkfifo", [pipe]);
  await t.throwsAsync(syncFile(pipe), { message: /fsync/ });
});
