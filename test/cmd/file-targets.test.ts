/** The file commands with streams, links and modes, and the age of an export. Real pipes: files.test.ts. */
import { chmod, chown, link, lstat, readdir, readFile, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { exportCommand } from "../../cmd/commands/files/export.ts";
import { importCommand } from "../../cmd/commands/files/import.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { aged } from "../../lib/client/formats/ageing.ts";
import { startTestNode } from "../support/nodes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { runCommand, runWithStreams } from "./terminal.ts";

async function start(t: ExecutionContext) {
  const [node, home] = [await startTestNode(t), await temporaryFolder(t)];
  await node.kv.write(["a", "b"].map((key) => ({ key, value: Buffer.from("1") })));
  return { node, home, at: `--node=${node.url}` };
}

test("a damaged stream restores nothing, and a terminal is refused", async (t) => {
  const [{ home, at }, other] = [await start(t), await startTestNode(t)];
  const { bytes } = await runWithStreams(backup, ["-", at]);
  for (const into of [`--data=${join(home, "data")}`, `--node=${other.url}`]) {
    t.regex((await runCommand(restore, ["-", into], { stdin: bytes.subarray(0, -1) })).failure, /^standard input is damaged/);
    t.regex((await runCommand(restore, ["-", into])).failure, /is a terminal/);
  }
  t.deepEqual([await readdir(home), other.kv.status().keys], [[], 0]);
  t.regex((await runCommand(restore, ["-", `--node=${other.url}`], { stdin: bytes })).stdout, /^2 keys restored/);
  t.regex((await runCommand(backup, ["-", at], { isTTY: true })).failure, /is a terminal/);
});

test("a written file keeps its owner, its mode and its links", async (t) => {
  const { home, at } = await start(t);
  const path = (name: string): string => join(home, name);
  const exportTo = async (name: string) => (await runCommand(exportCommand, ["--format=env", `--out=${path(name)}`, at])).exitCode;
  for (const name of ["app.env", "shared"]) await writeFile(path(name), "an older and longer content");
  await chmod(path("app.env"), 0o640);
  if (process.getuid?.() === 0) await chown(path("app.env"), 1234, 5678);
  const { uid, gid, mode } = await stat(path("app.env"));
  await link(path("shared"), path("hard"));
  const links = { link: "app.env", dangling: "new", latest: "monday", loop: "loop" };
  for (const [name, target] of Object.entries(links)) await symlink(target, path(name));
  t.deepEqual([await exportTo("link"), await exportTo("hard"), await exportTo("dangling"), await exportTo("loop")], [0, 0, 0, 2]);
  t.is((await runCommand(backup, [path("latest"), at])).exitCode, 0);
  t.like(await stat(path("app.env")), { uid, gid, mode });
  for (const name of ["app.env", "shared", "new"]) t.is(await readFile(path(name), "utf8"), "a=1\nb=1\n");
  for (const name of Object.keys(links)) t.true((await lstat(path(name))).isSymbolicLink());
  t.deepEqual(await readdir(home), ["app.env", "dangling", "hard", "latest", "link", "loop", "monday", "new", "shared"]);
});

test("a key that has expired since the export is not imported", async (t) => {
  const [{ node, at }, other] = [await start(t), await startTestNode(t)];
  await node.command("SET brief 1 EX 3600");
  await node.command("SET long 1 EX 86400");
  const exported = (await runCommand(exportCommand, [at])).stdout;
  const [, ended = ""] = /"ended":"(.*?)"/.exec(exported) ?? [];
  const stdin = exported.replace(ended, new Date(Date.parse(ended) - 2 * 3_600_000).toISOString());
  t.regex((await runCommand(importCommand, ["-", `--node=${other.url}`], { stdin })).stdout, /expired since the export.*\(1\)\n3 new/);
  t.is(other.kv.get("brief"), undefined);
  t.is(Math.round(other.kv.get("long")!.expiresInMs! / 3_600_000), 22);
});

test("siblings and fields expire one by one, and a value that only looks like a TTL stays", (t) => {
  const after5s = (fields: string) => (aged({ line: 1, key: "k", fields }, 5_000) as { fields: string } | undefined)?.fields;
  t.is(after5s('"value":1,"ttl":5,"siblings":[{"value":2,"ttl":7.5},{"value":3}]}'), '"value":2,"ttl":2.5,"siblings":[{"value":3}]}');
  t.is(after5s('"value":{"a":1,"b":2,"c":3},"fieldTtls":{"a":1,"b":6}}'), '"value":{"b":2,"c":3},"fieldTtls":{"b":1}}');
  t.is(after5s('"value":{"a":1},"fieldTtls":{"a":1}}'), undefined);
  t.is(after5s('"value":{"ttl":1.0}}'), '"value":{"ttl":1.0}}');
});

test("a refused key of another database is shown as the user wrote it", async (t) => {
  const { url } = await startTestNode(t, { valueBytesMax: 1_024 });
  const options = { stdin: JSON.stringify({ big: "x".repeat(2_000), ["k".repeat(1_020)]: 1 }) };
  const args = ["-", "--format=json", "--database=5", `--node=${url}`];
  const { stdout } = await runCommand(importCommand, args, options);
  t.regex(stdout, /refused: .*key "big", database 5: /);
  t.notRegex(stdout, /\u{10ffff}/u);
  t.like(JSON.parse(String((await runWithStreams(importCommand, [...args, "--json"], options)).bytes)).bad[0], { key: "big", database: 5 });
});
