/** `concord backup`, `restore` and `compact` against in-process nodes and against a fake server. */
import { readdir, readFile, writeFile } from "node:fs/promises";
import { createServer, type ServerResponse } from "node:http";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../cmd/commands/backup.ts";
import { compact } from "../../cmd/commands/compact.ts";
import { del } from "../../cmd/commands/keys/kv.ts";
import { restore } from "../../cmd/commands/restore.ts";
import { HISTORY } from "../../lib/core/data/layout.ts";
import { PieceWriter } from "../../lib/storage/backup/backup-format.ts";
import { startTestNode } from "../support/nodes.ts";
import { serveDuring } from "../support/ports.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { runCommand, runWithStreams } from "./terminal.ts";

/** Starts a server that responds with `respond`. Returns its --node flag. */
async function startFakeNode(t: ExecutionContext, respond: (outgoing: ServerResponse) => void): Promise<string> {
  const server = createServer((_, outgoing) => respond(outgoing));
  return `--node=http://127.0.0.1:${await serveDuring(t, server)}`;
}

test("a backup can be restored into a new folder with a new identity, and into a running node", async (t) => {
  const home = await temporaryFolder(t);
  const [file, data] = [join(home, "file"), join(home, "restored")];
  const node = await startTestNode(t, { name: "n1", folder: join(home, "n1"), merge: [{ prefix: "n/", policy: "counter" }] });
  const value = (text: string) => Buffer.from(text);
  await node.kv.write([
    { key: "a", value: value("1") },
    { key: "b", value: value("2") },
    { key: "n/c", value: undefined, increment: 3 },
  ]);
  const at = `--node=${node.url}`;
  const taken = await runCommand(backup, [file, at, "--json"]);
  t.like(JSON.parse(taken.stdout), { file, node: "n1" });
  t.like(await runCommand(backup, [file, at]), { exitCode: 2, failure: `${file} already exists: name a new file` });
  t.regex(
    (await runCommand(restore, [file, "--dry-run"])).stdout,
    /file: the backup of n1 from [\d-]+ [\d:]+ UTC is intact, with 3 keys\n$/,
  );
  t.is((await runCommand(restore, [file, `--data=${data}`])).exitCode, 0);
  const other = await startTestNode(t, { name: "n2", folder: data });
  t.deepEqual([other.kv.hash(), other.kv.status().keys], [node.kv.hash(), 3]);
  const idOf = (folder: string) => readFile(join(folder, "concord-node-id"), "utf8");
  t.not(await idOf(data), await idOf(join(home, "n1")));
  await node.kv.write([
    { key: "a", value: undefined },
    { key: "b", value: value("3") },
    { key: "n/c", value: undefined },
  ]);
  const again = await runWithStreams(restore, [file, at]);
  t.like(again, { exitCode: 0, failure: "", bytes: Buffer.from("2 keys restored, 0 unchanged, 1 skipped (changed since the backup)\n") });
  const shown = (key: string) => Buffer.from(node.kv.get(key)?.value ?? "none").toString();
  t.deepEqual(["a", "b", "n/c"].map(shown), ["1", "3", "3"]);
  t.is(
    (await runCommand(restore, [file, at, "--overwrite", "--dry-run"])).stdout,
    "dry run: 1 key to restore (1 to overwrite), 2 unchanged\n",
  );
  t.is((await runCommand(del, ["--prefix=n/", "--dry-run", at])).stdout, "dry run: 1\n");
  t.deepEqual(["b", "n/c"].map(shown), ["3", "3"]);
  t.is((await runCommand(restore, [file, at, "--overwrite", "--prefix=b"])).stdout, "1 key restored, 0 unchanged\n");
  t.is(shown("b"), "2");
  t.regex((await runCommand(compact, [at])).stdout, /^[\d.]+ kB before, [\d.]+ kB now\n$/);
  const lines = join(home, "all.jsonl");
  await writeFile(lines, '{"concord":"export","version":1,"prefix":""}\n');
  t.regex((await runCommand(restore, [lines, at])).failure, /it is an export; load it with concord import$/);
  const memory = await startTestNode(t);
  t.regex((await runCommand(compact, [`--node=${memory.url}`])).failure, /keeps its data in memory: there is no file to compact$/);
});

test("a check counts a collection as one key, and fails for a truncated file or a voter without a point", async (t) => {
  const file = join(await temporaryFolder(t), "file");
  const node = await startTestNode(t, { name: "n1" });
  for (const line of ["SET a 1", "SADD s 1 2 3", "RPUSH l 1 2"]) await node.command(line);
  await runCommand(backup, [file, `--node=${node.url}`]);
  const check = (stdin: Uint8Array) => runCommand(restore, ["-", "--dry-run", "--json"], { stdin });
  const bytes = await readFile(file);
  t.like(JSON.parse((await check(bytes)).stdout), { node: "n1", keys: 3, lostKeys: 0, dryRun: true });
  t.is((await check(bytes.subarray(0, -1))).exitCode, 4);
  const writer = new PieceWriter();
  const about = writer.about({ node: "n1", begun: "2026-01-02T00:00:00.000Z", format: 3 });
  const mixture = await check(Buffer.concat([about, await writer.rows([{ key: HISTORY, value: Buffer.from("history1") }]), writer.end()]));
  t.is(mixture.exitCode, 1);
  t.regex(mixture.stdout, /warning: .* may hold parts of different states/);
});

test("an incomplete backup leaves no file and reports the reason", async (t) => {
  const home = await temporaryFolder(t);
  const file = join(home, "file");
  const begin = new PieceWriter().about({ node: "n1", begun: "2026-01-02T00:00:00.000Z", format: 2 });
  const cases: [respond: (outgoing: ServerResponse) => void, failure: RegExp][] = [
    [(outgoing) => outgoing.end(begin), /incomplete or invalid backup: it is truncated; \S+file was not written$/],
    [
      (outgoing) => outgoing.write(begin, () => setTimeout(() => outgoing.destroy(), 50)),
      /was lost before the backup was complete; \S+file was not written$/,
    ],
    [(outgoing) => outgoing.end("<html>a page of a proxy</html>"), /incomplete or invalid backup: it is not a Concord backup; /],
    [
      (outgoing) => outgoing.end(Buffer.concat([begin, new PieceWriter().failed("the node is stopping")])),
      /^the node is stopping; \S+file was not written$/,
    ],
    [(outgoing) => outgoing.writeHead(404).end('{"error":"there is nothing at \\"/backup\\""}'), /there is nothing at "\/backup"/],
  ];
  for (const [respond, failure] of cases) {
    const run = await runCommand(backup, [file, await startFakeNode(t, respond)]);
    t.is(run.exitCode, 3, run.failure);
    t.regex(run.failure, failure);
    t.deepEqual(await readdir(home), []);
  }
  await writeFile(file, "");
  t.like(await runCommand(restore, [file, `--data=${join(home, "data")}`]), { exitCode: 4 });
  t.deepEqual(await readdir(home), ["file"]);
});
