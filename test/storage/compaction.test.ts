/** Replacing the data file. Windows cannot rename an open database, so the rule is checked here through the memory maps of a Linux process. */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { openLmdbStorage } from "../../lib/storage/lmdb/lmdb.ts";
import { put, text } from "../contract/storage-engine.ts";
import { testOnLinux } from "../support/linux.ts";
import { temporaryFolder } from "../support/teardown.ts";

const never = new AbortController().signal;

/** Calls `before` ahead of every rename until the test ends. This changes a global, so the file needs its own process. */
function beforeRename(t: ExecutionContext, before: () => void): void {
  const { renameSync } = fs;
  fs.renameSync = (from, to) => {
    before();
    renameSync(from, to);
  };
  syncBuiltinESMExports();
  t.teardown(() => {
    fs.renameSync = renameSync;
    syncBuiltinESMExports();
  });
}

async function openFilled(t: ExecutionContext) {
  const folder = join(await temporaryFolder(t), "data");
  const storage = await openLmdbStorage({ folder });
  t.teardown(() => storage.close());
  await storage.write([put("key", "value")]);
  return { folder, storage };
}

testOnLinux("no database is open while the data file is renamed", async (t) => {
  const { folder, storage } = await openFilled(t);
  const isMapped = (): boolean => fs.readFileSync("/proc/self/maps", "utf8").includes(folder);
  const atRename: boolean[] = [];
  beforeRename(t, () => atRename.push(isMapped()));
  await storage.compact(never);
  t.deepEqual([atRename, isMapped()], [[false], true]);
});

test.serial("reads succeed in every iteration of the event loop during a compaction", async (t) => {
  const { storage } = await openFilled(t);
  let isDone = false;
  const compacted = storage.compact(never).finally(() => (isDone = true));
  const values = new Set<string | undefined>();
  while (!isDone) {
    values.add(text(storage.get("key")));
    await new Promise(setImmediate);
  }
  await compacted;
  t.deepEqual([...values], ["value"]);
});

test.serial("if the rename fails, the storage continues with the old file", async (t) => {
  const { storage } = await openFilled(t);
  beforeRename(t, () => {
    throw Object.assign(new Error("a virus scanner has the file open"), { code: "EPERM" });
  });
  await t.throwsAsync(storage.compact(never), { code: "EPERM" });
  await storage.write([put("later", "too")]);
  t.deepEqual([text(storage.get("key")), text(storage.get("later"))], ["value", "too"]);
});
