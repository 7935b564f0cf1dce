/** A data folder is created if missing, and rejected if it is foreign, newer, or open in another process. */
import { cp, mkdir, readdir, readFile, rename, rm, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { ConcordError, type ErrorCode } from "../../../lib/core/errors.ts";
import { BALLAST_FILE } from "../../../lib/storage/ballast.ts";
import { openDiskStorage } from "../../../lib/storage/disk.ts";
import { formatOf, MARKER_FILE, openFolder, setFeatures } from "../../../lib/storage/folder.ts";
import { probeOrRemake } from "../../../lib/storage/lmdb/unfinished.ts";
import { WAL_FILE } from "../../../lib/storage/wal/wal-file.ts";
import { testWithSmallDisk, withSmallDisk } from "../../support/conditions.ts";
import { testOnLinux } from "../../support/linux.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { startChild } from "../disk.ts";
import { including } from "../../support/explained.ts";

async function refused(t: ExecutionContext, folder: string, code: ErrorCode, message: RegExp): Promise<void> {
  const error = await t.throwsAsync(openDiskStorage({ folder }), { instanceOf: ConcordError, code, message });
  t.true(error?.message.includes(folder), `names the folder: ${error?.message}`);
}

async function fillOnce(folder: string): Promise<void> {
  const storage = await openDiskStorage({ folder });
  await storage.write([{ key: "a", value: Buffer.from("1") }]);
  await storage.close();
}

test("folder: created with its parents, private to the user, and marked", async (t) => {
  const folder = join(await temporaryFolder(t), "one", "two");
  await fillOnce(folder);
  t.deepEqual((await readdir(folder)).sort(), [MARKER_FILE, WAL_FILE, "data.mdb", "lock.mdb"]);
  t.like(JSON.parse(await readFile(join(folder, MARKER_FILE), "utf8")), { name: "concord storage", format: 31 });
  t.is((await stat(folder)).mode & 0o077, 0);
  for (const name of ["data.mdb", WAL_FILE]) t.is((await stat(join(folder, name))).mode & 0o077, 0, name);
});

test("folder: concurrent creations share their parents", async (t) => {
  for (let round = 0; round < 20; round++) {
    const above = join(await temporaryFolder(t), "one", "two");
    const opened = await Promise.all(["a", "b", "c"].map((name) => openFolder(join(above, name))));
    for (const folder of opened) folder.release();
    t.is((await readdir(above)).length, 3);
  }
});

test("folder: an empty one is accepted, even with lost+found", async (t) => {
  const folder = await temporaryFolder(t);
  await mkdir(join(folder, "lost+found"));
  await writeFile(join(folder, ".gitkeep"), "");
  await fillOnce(folder);
  t.true(...including(await readdir(folder), MARKER_FILE));
});

test("folder: an interrupted creation resumes", async (t) => {
  const folder = await temporaryFolder(t);
  await writeFile(join(folder, `.${MARKER_FILE}`), "");
  await writeFile(join(folder, "data.mdb"), "");
  await fillOnce(folder);
  t.false(...including(await readdir(folder), `.${MARKER_FILE}`));
  const storage = await openDiskStorage({ folder });
  t.is(storage.get("a")?.length, 1);
  await storage.close();
});

testOnLinux("folder: a path that cannot be created or written is reported with the cause", async (t) => {
  // Not even root can create a folder in the first path; in the second, mkdir fails with ENOENT.
  await refused(
    t,
    "/sys/concord",
    "storage-failed",
    /^the user that runs this node \([\w. ]+\) may not write in .*: make that user the owner of the folder/,
  );
  await refused(t, "/proc/concord", "foreign", /cannot be created: the system does not allow folders there/);
});

test("folder: a foreign folder is rejected and left unchanged", async (t) => {
  const folder = await temporaryFolder(t);
  await writeFile(join(folder, "data.mdb"), "theirs");
  await refused(t, folder, "foreign", /holds data\.mdb and is not a Concord data folder .*: name an empty folder/);
  t.deepEqual(await readdir(folder), ["data.mdb"]);
  await writeFile(join(folder, MARKER_FILE), JSON.stringify({ name: "another program", format: 1 }));
  await refused(t, folder, "foreign", /names something else/);
  await refused(t, join(folder, "data.mdb"), "foreign", /is a file, has a file in its path, or is a broken link: name a folder/);
  await refused(t, join(folder, "data.mdb", "below"), "foreign", /is a file, has a file in its path/);
  t.is(await readFile(join(folder, "data.mdb"), "utf8"), "theirs");
});

test("folder: a newer format is rejected with both format numbers", async (t) => {
  const folder = await temporaryFolder(t);
  await writeFile(join(folder, MARKER_FILE), JSON.stringify({ name: "concord storage", format: 53 }));
  await refused(t, folder, "newer-format", /newer Concord \(storage format 53; this one reads 52 at most\): use that version/);
});

for (const marker of [
  "",
  "{",
  "null",
  "7",
  JSON.stringify({ name: "concord storage" }),
  JSON.stringify({ name: "concord storage", format: 0 }),
]) {
  test(`folder: a marker that says ${marker === "" ? "nothing" : marker} is damaged`, async (t) => {
    const folder = join(await temporaryFolder(t), "data");
    await fillOnce(folder);
    await writeFile(join(folder, MARKER_FILE), marker);
    await refused(t, folder, "damaged", /concord-format\.json .*: move the folder away; then restore a backup/);
  });
}

test("folder: one storage at a time in one process, by whatever path", async (t) => {
  const parent = await temporaryFolder(t);
  const folder = join(parent, "data");
  const storage = await openDiskStorage({ folder });
  await symlink(folder, join(parent, "link"));
  await refused(t, folder, "locked", /is already open in this process: stop that process first/);
  await t.throwsAsync(openDiskStorage({ folder: join(parent, "link") }), { code: "locked" });
  await storage.close();
  await (await openDiskStorage({ folder: join(parent, "link") })).close();
});

test("folder: a failed opening releases it", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  await fillOnce(folder);
  const marker = await readFile(join(folder, MARKER_FILE));
  await writeFile(join(folder, MARKER_FILE), "");
  await refused(t, folder, "damaged", /cannot be read/);
  await writeFile(join(folder, MARKER_FILE), marker);
  await fillOnce(folder);
  t.like(await readdir(folder), { length: 4 });
});

test("folder: locked by another process, whose id is reported, until that process is killed", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  const holder = startChild(t, "hold", folder);
  t.deepEqual(await holder.next(), { open: true });
  for (let attempt = 0; attempt < 3; attempt++) {
    await refused(t, folder, "locked", new RegExp(`is already open in process ${holder.process.pid}: stop that process first, or give`));
  }
  await holder.kill();
  await fillOnce(folder);
  t.true(...including(await readdir(folder), "data.mdb"));
});

test("folder: stays locked during writes, and is released on close", async (t) => {
  const folder = join(await temporaryFolder(t), "data");
  const storage = await openDiskStorage({ folder });
  let writing = true;
  const writes = (async () => {
    for (let number = 0; writing; number++) await storage.write([{ key: "a", value: Buffer.from(String(number)) }]);
  })();
  for (let attempt = 0; attempt < 3; attempt++) {
    const line = await startChild(t, "hold", folder).next();
    t.like(line, { refused: "locked" });
    t.true(line !== undefined && "message" in line && line.message.includes(`process ${process.pid}`), JSON.stringify(line));
  }
  writing = false;
  await writes;
  await storage.close();
  t.deepEqual(await startChild(t, "hold", folder).next(), { open: true });
});

test("folder: at most one of several concurrent processes opens it", async (t) => {
  for (const fresh of [true, false]) {
    const folder = join(await temporaryFolder(t), "data");
    if (!fresh) await fillOnce(folder);
    const children = Array.from({ length: 3 }, () => startChild(t, "hold", folder));
    const lines = await Promise.all(children.map((child) => child.next()));
    t.true(lines.filter((line) => line !== undefined && "open" in line).length <= 1, JSON.stringify(lines));
    for (const line of lines)
      t.true(line !== undefined && ("open" in line || ("refused" in line && line.refused === "locked")), JSON.stringify(line));
    await Promise.all(children.map((child) => child.kill()));
    await fillOnce(folder);
  }
});

test("folder: a process without the lock leaves the draft alone, which another may be about to rename", async (t) => {
  const folder = await temporaryFolder(t);
  const draft = join(folder, `.${MARKER_FILE}`);
  await writeFile(draft, "of the other process");
  (await openFolder(folder)).release();
  t.is(await readFile(draft, "utf8"), "of the other process");
});

test("folder: a process that found it empty keeps the format and the data file of one that was faster", async (t) => {
  const [folder, faster] = [await temporaryFolder(t), await temporaryFolder(t)];
  const slower = await openFolder(folder);
  t.teardown(() => slower.release());
  await fillOnce(faster);
  await setFeatures(faster, { hasVoters: true });
  await cp(faster, folder, { recursive: true });
  await slower.markAsOurs();
  t.is(await formatOf(folder), 32);
  await writeFile(join(folder, "data.mdb"), Buffer.alloc(8_192));
  await t.throwsAsync(probeOrRemake(folder, slower.fresh), { code: "damaged" });
  t.true(...including(await readdir(folder), "data.mdb"));
});

testWithSmallDisk("folder: a first opening on a disk with a few free blocks is refused, and does not crash", async (t) => {
  for (const kib of [4, 8, 12, 64, 68]) {
    const disk = await temporaryFolder(t);
    const child = startChild(t, "hold", join(disk, "data"), "disk", withSmallDisk(disk, kib * 1024));
    t.like(await child.next(), { refused: "disk-full" }, `${kib} KiB`);
  }
});

testWithSmallDisk("folder: one without its lock file on a full disk is not damaged, and opens if it has a ballast", async (t) => {
  const source = await temporaryFolder(t);
  await fillOnce(source);
  await rm(join(source, "lock.mdb"));
  for (const [ballastBytes, expected] of [
    [0, { refused: "disk-full" }],
    [4 * 1024 * 1024, { open: true }],
  ] as const) {
    await writeFile(join(source, BALLAST_FILE), Buffer.alloc(ballastBytes, 1));
    const disk = await temporaryFolder(t);
    const copyAndFill = ["sh", "-c", 'cp -r "$0" "$1/data"; cat /dev/zero >"$1/other"; shift; exec "$@"', source, disk];
    const child = startChild(t, "hold", join(disk, "data"), "disk", [...withSmallDisk(disk, 8 * 1024 * 1024), ...copyAndFill]);
    t.like(await child.next(), expected);
  }
});

test("an unreadable data file is recreated only if the folder has no marker yet", async (t) => {
  const folder = await temporaryFolder(t);
  await (await openDiskStorage({ folder })).close();
  await rename(join(folder, MARKER_FILE), join(folder, `.${MARKER_FILE}`));
  for (const content of [Buffer.alloc(8_192), Buffer.alloc(4_096, 7), Buffer.from("half a page")]) {
    await writeFile(join(folder, "data.mdb"), content);
    const storage = await openDiskStorage({ folder });
    await storage.write([{ key: "k", value: Buffer.from("v") }]);
    await storage.close();
    await rename(join(folder, MARKER_FILE), join(folder, `.${MARKER_FILE}`));
  }
  await rename(join(folder, `.${MARKER_FILE}`), join(folder, MARKER_FILE));
  await writeFile(join(folder, "data.mdb"), Buffer.alloc(8_192));
  await refused(t, folder, "damaged", /is damaged/);
  t.deepEqual(await readFile(join(folder, "data.mdb")), Buffer.alloc(8_192));
});
