/** Scheduled backups and automatic compaction, driven by a fake clock. */
import { readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test from "ava";
import { markAt } from "../../lib/core/data/layout.ts";
import type { Now } from "../../lib/core/ports.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import { backupNames, backupProblems, createBackups } from "../../lib/server/maintenance/backups.ts";
import { createCompactions } from "../../lib/server/maintenance/compactions.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { piecesIn } from "../../lib/storage/backup/backup-format.ts";
import { withCopies } from "../../lib/storage/backup/online-copy.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

const HOUR_MS = 3_600_000;
const MIB = 2 ** 20;

/** A fake clock that starts at midnight, and a log. */
function createFixture() {
  const startMs = Date.UTC(2026, 0, 2);
  const now = { wallMs: startMs, monotonicMs: 5 };
  const lines: string[] = [];
  return {
    lines,
    pass: (ms: number): void => void ((now.wallMs += ms), (now.monotonicMs += ms)),
    common: {
      clock: { now: (): Now => ({ ...now }) },
      log: { write: (_: string, line: string) => void lines.push(line) },
      stopping: new AbortController().signal,
      completeness: { causesOf: (): string[] => [] },
      hasCaughtUp: () => true,
    },
  };
}

test("a node makes a backup when one is due, also after a restart, and keeps the newest", async (t) => {
  const folder = join(await temporaryFolder(t), "backups");
  const { common, lines, pass } = createFixture();
  const options = { ...common, storage: withCopies(createMemoryStorage()), name: "n:1", heal: async () => undefined };
  const start = () => createBackups({ ...options, plan: { folder, everyMs: 24 * HOUR_MS, keep: 2 } });
  let backups = start();
  const tick = async (): Promise<string[]> => {
    // The first tick after startup only determines when the next backup is due.
    for (let i = 0; i < 2; i++) {
      backups.onTick();
      await waitFor("the backup to end", () => backups.view()?.running === false);
    }
    return readdir(folder).catch(() => []);
  };
  t.deepEqual(await tick(), ["n-1-2026-01-02T00-00-00Z.backup"]);
  t.like(backups.view(), { folder, keep: 2, last: { atMs: Date.UTC(2026, 0, 2) } });
  pass(23 * HOUR_MS);
  t.is((await tick()).length, 1);
  backups = start();
  t.is((await tick()).length, 1);
  pass(HOUR_MS);
  await writeFile(join(folder, "mine.txt"), "");
  // A draft left by a killed node. In a container, every run has the same process id.
  await writeFile(join(folder, `.n-1-2026-01-02T12-00-00Z.backup.unfinished-${process.pid}`), "");
  t.deepEqual((await tick()).length, 3);
  pass(24 * HOUR_MS);
  t.deepEqual(await tick(), ["mine.txt", "n-1-2026-01-03T00-00-00Z.backup", "n-1-2026-01-04T00-00-00Z.backup"]);
  t.deepEqual(lines, []);
});

test("backups that a wrong clock has dated in the future are named, and neither delay nor displace new ones", async (t) => {
  const folder = await temporaryFolder(t);
  const { common, pass } = createFixture();
  const future = ["n-2027-01-01T00-00-00Z.backup", "n-2027-01-02T00-00-00Z.backup"];
  for (const name of ["n-2025-12-30T00-00-00Z.backup", "n-2025-12-31T00-00-00Z.backup", ...future]) await writeFile(join(folder, name), "");
  const options = { ...common, storage: withCopies(createMemoryStorage()), name: "n", heal: async () => undefined };
  const backups = createBackups({ ...options, plan: { folder, everyMs: 24 * HOUR_MS, keep: 2 } });
  const tick = async (): Promise<void> => {
    backups.onTick();
    await waitFor("the backup to end", () => backups.view()?.running === false);
  };
  await tick();
  t.is(backups.view()?.newestMs, Date.UTC(2025, 11, 31), "the metric's time comes from the files");
  await tick();
  pass(24 * HOUR_MS);
  await tick();
  t.deepEqual(await readdir(folder), ["n-2026-01-02T00-00-00Z.backup", "n-2026-01-03T00-00-00Z.backup", ...future]);
  t.regex(backupProblems(backups.view()!).join(), /dated in the future.*n-2027-01-01T00-00-00Z.backup, n-2027-01-02/);
  for (const name of future) await rm(join(folder, name));
  await waitFor("the report to end", () => (backups.onTick(), backupProblems(backups.view()!).length === 0));
});

test("a failed backup is reported, deletes no older backup, and is retried", async (t) => {
  const home = await temporaryFolder(t);
  const folder = join(home, "backups");
  const { common, lines, pass } = createFixture();
  const options = { ...common, storage: withCopies(createMemoryStorage()), name: "n1", heal: async () => undefined };
  await writeFile(folder, "");
  const backups = createBackups({ ...options, plan: { folder, everyMs: HOUR_MS, keep: 1 } });
  const tick = async (): Promise<void> => {
    backups.onTick();
    await waitFor("the backup to end", () => backups.view()?.running === false);
  };
  await tick();
  await tick();
  t.regex(backups.view()?.failed?.why ?? "", /backups.* cannot be written/);
  t.regex(lines.join(), /^backup failed: \S+backups\S* cannot be written: /);
  await rm(folder);
  await tick();
  t.truthy(backups.view()?.failed);
  pass(10 * 60_000);
  await tick();
  t.is(backups.view()?.failed, undefined);
  t.is((await readdir(folder)).length, 1);
});

test("a backup waits for a partial copy, is reported when it is overdue, and runs as soon as it can", async (t) => {
  const folder = await temporaryFolder(t);
  const { common, pass } = createFixture();
  let why: string | undefined = "it is filling";
  const options = { ...common, storage: withCopies(createMemoryStorage()), name: "n1", heal: async () => undefined };
  const backups = createBackups({
    ...options,
    completeness: { causesOf: () => (why === undefined ? [] : [why]) },
    plan: { folder, everyMs: 24 * HOUR_MS, keep: 1 },
  });
  const tick = async (): Promise<unknown[]> => {
    backups.onTick();
    await waitFor("the backup to end", () => backups.view()?.running === false);
    return [(await readdir(folder)).length, ...backupProblems(backups.view()!)];
  };
  await tick();
  t.deepEqual(await tick(), [0]);
  pass(10 * 60_000);
  t.deepEqual(await tick(), [0, `the backup into ${folder} is overdue, because it is filling`]);
  why = undefined;
  t.deepEqual(await tick(), [1]);
});

test("a backup of a copy that becomes incomplete meanwhile sends the reason instead of its end", async (t) => {
  const storage = withCopies(createMemoryStorage());
  await storage.write(Array.from({ length: 5_000 }, (_, at) => ({ key: `key ${at}`, value: Buffer.from("1") })));
  const { common, lines } = createFixture();
  const causes: string[] = [];
  const completeness = { causesOf: () => causes };
  const backups = createBackups({ ...common, completeness, storage, name: "n1", heal: async () => undefined, plan: undefined });
  const { body } = await backups.stream();
  causes.push("it has dropped its point");
  await t.throwsAsync(
    async () => {
      for await (const piece of piecesIn(body)) t.truthy(piece);
    },
    { code: "storage-failed", message: /because it has dropped its point/ },
  );
  t.regex(lines.join(), /^backup failed: .* it has dropped its point/);
});

test("no older backup is deleted while the new one lacks keys that the disk has lost", async (t) => {
  const folder = await temporaryFolder(t);
  const { common, pass } = createFixture();
  const storage = withCopies(createMemoryStorage());
  const backups = createBackups({
    ...common,
    storage,
    name: "n1",
    heal: async () => undefined,
    plan: { folder, everyMs: HOUR_MS, keep: 1 },
  });
  const next = async (): Promise<number> => {
    pass(HOUR_MS);
    backups.onTick();
    await waitFor("the backup to end", () => backups.view()?.running === false);
    return (await readdir(folder)).length;
  };
  await next();
  t.is(await next(), 1);
  await storage.write([{ key: markAt("k"), value: Uint8Array.of(1) }]);
  t.deepEqual([await next(), await next()], [2, 3]);
  t.regex(backupProblems(backups.view()!).join(), /lacks keys that the disk has lost \(1\)/);
  await storage.write([{ key: markAt("k"), value: undefined }]);
  t.is(await next(), 1);
});

test("a backup's name contains the node and the time", (t) => {
  const names = backupNames("node1");
  const ms = Date.UTC(2026, 11, 22, 3, 4, 5);
  t.is(names.nameAt(ms + 999), "node1-2026-12-22T03-04-05Z.backup");
  t.is(names.timeOf(names.nameAt(ms)), ms);
  for (const other of [
    "node10-2026-12-22T03-04-05Z.backup",
    "node1-2026-12-22T03-04-05Z.backup.gz",
    "node1-2026-13-22T03-04-05Z.backup",
    "node1-.backup",
  ])
    t.is(names.timeOf(other), undefined, other);
  t.is(backupNames("node1-2026").timeOf(names.nameAt(ms)), undefined);
});

test("a large, mostly empty file is compacted automatically, with a delay after a failure", async (t) => {
  const { common, lines, pass } = createFixture();
  let [bytes, freeBytes, failure]: [number, number, Error | undefined] = [63 * MIB, 60 * MIB, undefined];
  let writtenRows = 0;
  const calls: string[] = [];
  const disk = {
    usage: () => ({ rows: 0, bytes, freeBytes, writtenRows }),
    async compact() {
      calls.push("compact");
      if (failure !== undefined) throw failure;
      const bytesBefore = bytes;
      [bytes, freeBytes] = [bytes - freeBytes, 0];
      return { bytesBefore, bytesAfter: bytes };
    },
  };
  const compactions = createCompactions({ ...common, disk, rest: async () => undefined, scrub: () => void calls.push("scrub") });
  const tick = async (ms: number): Promise<string[]> => {
    pass(ms);
    compactions.onTick();
    await waitFor("the compaction to end", () => compactions.view()?.running === undefined);
    return calls.splice(0);
  };
  t.deepEqual(await tick(HOUR_MS), [], "the file is too small");
  bytes = 100 * MIB;
  writtenRows = 100_000;
  t.deepEqual(await tick(HOUR_MS), [], "recent writes are reusing the empty pages");
  writtenRows += 100;
  failure = new ConcordError("damaged", "a record is damaged");
  t.deepEqual(await tick(HOUR_MS), ["compact", "scrub"]);
  t.like(compactions.view(), { last: { number: 1, why: "a record is damaged" } });
  failure = undefined;
  t.deepEqual(await tick(HOUR_MS / 2), []);
  t.deepEqual(await tick(HOUR_MS), ["compact"]);
  t.like(compactions.view(), { fileBytes: 40 * MIB, emptyBytes: 0, last: { number: 2, bytesBefore: 100 * MIB, bytesAfter: 40 * MIB } });
  freeBytes = 20 * MIB;
  bytes = 90 * MIB;
  t.deepEqual(await tick(HOUR_MS), [], "most of the file is in use");
  t.deepEqual(lines, ["could not compact the data file: a record is damaged", "compacted the data file: 100.0 MiB before, 40.0 MiB now"]);
  t.throws(() => createCompactions({ ...common, disk: undefined, rest: async () => undefined, scrub: () => undefined }).begin(), {
    message: /in memory/,
  });
});

test("a scheduled backup whose copy becomes incomplete meanwhile has not failed, and runs as soon as it can", async (t) => {
  const folder = await temporaryFolder(t);
  const { common, lines } = createFixture();
  const causes: string[] = [];
  const options = { ...common, storage: withCopies(createMemoryStorage()), name: "n1", heal: async () => undefined };
  const backups = createBackups({ ...options, completeness: { causesOf: () => causes }, plan: { folder, everyMs: HOUR_MS, keep: 1 } });
  const tick = async (meanwhile?: () => unknown): Promise<unknown[]> => {
    backups.onTick();
    meanwhile?.();
    await waitFor("the backup to end", () => backups.view()?.running === false);
    return [(await readdir(folder)).length, ...backupProblems(backups.view()!), ...lines];
  };
  await tick();
  t.deepEqual(await tick(() => causes.push("it is filling")), [0]);
  causes.pop();
  t.deepEqual(await tick(), [1]);
});
