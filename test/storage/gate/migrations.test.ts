/** Old layouts are converted by a start, a restore and a rescue, whatever interrupts the conversion. */
import { readdirSync } from "node:fs";
import { cp, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { contextAt, ENTRY, UNCHECKED } from "../../../lib/core/data/layout.ts";
import type { Storage } from "../../../lib/core/ports.ts";
import { loadContext } from "../../../lib/core/rows/context-rows.ts";
import { backupOf } from "../../../lib/storage/backup/backup.ts";
import { withCopies } from "../../../lib/storage/backup/online-copy.ts";
import { rescueFolder } from "../../../lib/storage/backup/rescue.ts";
import { restoreBackup } from "../../../lib/storage/backup/restore.ts";
import { BALLAST_FILE } from "../../../lib/storage/ballast.ts";
import { openDiskStorage } from "../../../lib/storage/disk.ts";
import { migratedOf, setFeatures, setMigrated } from "../../../lib/storage/folder.ts";
import { ORIGIN_PREFIXES } from "../../../lib/storage/row-format/origins.ts";
import { openLmdbFile } from "../../../lib/storage/lmdb/lmdb.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { remove } from "../../contract/storage-engine.ts";
import { testWithSmallDisk, withSmallDisk } from "../../support/conditions.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { needTool } from "../../torture/tools.ts";
import { startChild, tamper } from "../disk.ts";
import { forgetMigrations, linesIn, OLD_KEYS, oldStore, writeOldFolder } from "../old-folder.ts";

needTool("strace");

const MIB = 2 ** 20;
const stopping = new AbortController().signal;

async function inFolder<T>(folder: string, read: (storage: Storage) => T, lines: string[] = []): Promise<T> {
  const storage = await openDiskStorage({ folder, log: { write: (_, text) => void lines.push(text) } });
  try {
    return read(storage);
  } finally {
    await storage.close();
  }
}

/** Thousands of lines would take `deepEqual` seconds, and drown the difference. */
function holds(t: ExecutionContext, lines: readonly string[], expected: readonly string[], message?: string): void {
  const [found, wanted] = [new Set(lines), new Set(expected)];
  const differences = [lines.filter((line) => !wanted.has(line)), expected.filter((line) => !found.has(line))];
  t.deepEqual(
    differences.map((some) => some.slice(0, 3).map((line) => line.slice(0, 100))),
    [[], []],
    message,
  );
}

test("a start converts every old layout, and a repetition changes nothing", async (t) => {
  const folder = await temporaryFolder(t);
  const expected = await writeOldFolder(folder);
  const log: string[] = [];
  holds(t, await inFolder(folder, linesIn, log), expected);
  await forgetMigrations(folder);
  holds(t, await inFolder(folder, linesIn, log), expected);
  t.deepEqual(log, ["converting the data file of an old release, before the node starts"]);
});

test("a restored voter that has not joined a history keeps its mark", async (t) => {
  const folder = await temporaryFolder(t);
  const expected = await writeOldFolder(folder, { hasOneHistory: false });
  holds(t, await inFolder(folder, linesIn), expected);
});

test("the marker keeps its count when the format changes, and loses what a later release has added", async (t) => {
  const folder = await temporaryFolder(t);
  await inFolder(folder, linesIn);
  const count = await migratedOf(folder);
  await setFeatures(folder, { hasVoters: true });
  t.deepEqual([count > 0, await migratedOf(folder)], [true, count]);
  await setMigrated(folder, count + 1);
  await inFolder(folder, linesIn);
  t.is(await migratedOf(folder), count);
});

test("a restore converts the rows of an old backup", async (t) => {
  const { old, today } = await oldStore();
  const [source, model, folder] = [createMemoryStorage(), createMemoryStorage(), await temporaryFolder(t)];
  await Promise.all([source.write(old), model.write(today)]);
  const input = backupOf({ storage: withCopies(source), name: "old", nowMs: 1, stopping, heal: () => Promise.resolve() });
  t.like(await restoreBackup({ file: "old", input, folder, stopping }), { rows: old.length, keys: OLD_KEYS });
  t.not(await migratedOf(folder), 0);
  holds(t, await inFolder(folder, linesIn), linesIn(model));
});

test("a damaged record stops the conversion of the index, and the advised rescue converts all the rest", async (t) => {
  const [from, folder] = [await temporaryFolder(t), await temporaryFolder(t)];
  const expected = await writeOldFolder(from);
  await tamper(from, `${ENTRY}key 77`, (record) => record.fill(0, 10, 20));
  await t.throwsAsync(openDiskStorage({ folder: from }), { code: "damaged", message: /key 77.*concord restore MOVED_FOLDER/ });
  t.deepEqual((await rescueFolder({ from, folder, stopping })).lost, new Set(["key 77"]));
  const keyOf = (line: string): string => Buffer.from(line.split(" ")[0]!, "hex").toString("latin1");
  const lines = (await inFolder(folder, linesIn)).filter((line) => ![UNCHECKED, `P\xff${UNCHECKED}`].includes(keyOf(line)));
  holds(
    t,
    lines,
    expected.filter((line) => keyOf(line) !== `${ENTRY}key 77`),
  );
});

test("a rescue converts a file that has lost an origin, and names its keys", async (t) => {
  const [from, folder] = [await temporaryFolder(t), await temporaryFolder(t)];
  await writeOldFolder(from);
  const file = await openLmdbFile(from, { areChecked: () => true });
  await file.write(ORIGIN_PREFIXES.flatMap((prefix) => file.range(prefix, `${prefix}\xff\xff`, 10).rows.map(({ key }) => remove(key))));
  await file.close();
  const { lost } = await rescueFolder({ from, folder, stopping });
  t.deepEqual([lost.has("key 1"), lost.has("key 2")], [true, false]);
});

test("a damaged context is left to the store's rebuild", async (t) => {
  const folder = await temporaryFolder(t);
  const source = createMemoryStorage();
  await source.write((await oldStore()).old);
  const [writer] = loadContext(source).incarnations();
  await writeOldFolder(folder, { hasOldIndex: false });
  await tamper(folder, contextAt(writer!), (record) => record.fill(0, 0, 4));
  await t.throwsAsync(
    inFolder(folder, (storage) => loadContext(storage)),
    { code: "damaged" },
  );
  t.not(await migratedOf(folder), 0);
});

test.serial("a kill before any sync or rename loses nothing, and the next start converts the rest", async (t) => {
  const [old, folder] = [await temporaryFolder(t), join(await temporaryFolder(t), "data")];
  const expected = await writeOldFolder(old);
  const states = new Set<string>();
  for (const calls of ["fdatasync", "fsync", "?rename,?renameat,?renameat2"]) {
    for (let when = 1; ; when++) {
      await rm(folder, { recursive: true, force: true });
      await cp(old, folder, { recursive: true });
      // strace counts the calls of each thread, so all must come from one.
      const strace = ["strace", "-f", "-o", "/dev/null", "-e", `trace=${calls}`, "-e", `inject=${calls}:signal=KILL:when=${when}`];
      const child = startChild(t, "open", folder, "disk", ["env", "UV_THREADPOOL_SIZE=1", ...strace]);
      const said = await child.next();
      await child.next();
      if (said !== undefined) break;
      states.add(await stateOf(folder));
      holds(t, await inFolder(folder, linesIn), expected, `${calls} ${when}`);
      t.false(readdirSync(folder).includes(".concord-compaction"));
    }
  }
  // One before the first batch, one after each (the index, the WAL's mark, two contexts, the restore's mark, two totals), and the end.
  t.is(states.size, 9, [...states].join("; "));
});

async function stateOf(folder: string): Promise<string> {
  const file = await openLmdbFile(folder, { areChecked: () => true });
  const { rows } = file.range("\0", "\xff\xff", 100_000);
  await file.close();
  return `${rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0)} bytes, ${await migratedOf(folder)} migrations`;
}

/** Opens a copy of the folder on a disk that has this much room left, and copies the result back. Resolves with the refusal, if any. */
async function openWithRoom(t: ExecutionContext, folder: string, bytes: number): Promise<string | undefined> {
  const disk = await temporaryFolder(t);
  const fill = `cp -a "$FOLDER" "$0/data"; head -c ${bytes} /dev/zero > "$0/room"; cat /dev/zero > "$0/filler"; rm "$0/room"`;
  const script = `${fill}; "$@"; rm -r "$FOLDER"; cp -a "$0/data" "$FOLDER"`;
  const wrapper = [...withSmallDisk(disk, 32 * MIB), "env", `FOLDER=${folder}`, "sh", "-c", script, disk];
  const child = startChild(t, "open", join(disk, "data"), "disk", wrapper);
  const said = (await child.next())!;
  t.is(await child.next(), undefined);
  return "refused" in said ? `${said.refused}: ${said.message}` : undefined;
}

testWithSmallDisk("without room for a second data file, the start says how much it needs, and that is enough", async (t) => {
  const folder = await temporaryFolder(t);
  const expected = await writeOldFolder(folder);
  const before = await readFile(join(folder, "data.mdb"));
  const refusal = await openWithRoom(t, folder, MIB);
  const needed = /^disk-full: .* converted once, and compaction needs (\d+) MiB of free space/.exec(refusal ?? "")?.[1];
  t.truthy(needed, refusal);
  t.true(before.equals(await readFile(join(folder, "data.mdb"))));
  t.is(await openWithRoom(t, folder, Number(needed) * MIB), undefined);
  holds(t, await inFolder(folder, linesIn), expected);
});

testWithSmallDisk("on a full disk the other migrations use the ballast, and without one they wait for room", async (t) => {
  for (const hasBallast of [true, false]) {
    const folder = await temporaryFolder(t);
    const expected = await writeOldFolder(folder, { hasOldIndex: false });
    if (hasBallast) await writeFile(join(folder, BALLAST_FILE), Buffer.alloc(4 * MIB, 1));
    t.is((await openWithRoom(t, folder, 0))?.split(":")[0], hasBallast ? undefined : "disk-full");
    holds(t, await inFolder(folder, linesIn), expected);
  }
});
