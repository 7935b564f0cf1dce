/** The commands that make an operator's mistake, explain it or undo it. test/examples/full/manual.test.ts follows the whole procedure. */
import { cp, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { backup } from "../../../cmd/commands/backup.ts";
import { doctor } from "../../../cmd/commands/doctor.ts";
import { exportCommand } from "../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { del } from "../../../cmd/commands/keys/kv.ts";
import { restore } from "../../../cmd/commands/restore.ts";
import { why } from "../../../cmd/commands/why.ts";
import { encodeSavedTime, TRUST } from "../../../lib/core/time/time-report.ts";
import { readBoot } from "../../../lib/runtime/boot.ts";
import { savePrefixes } from "../../../lib/server/agreed/folder.ts";
import { TIME_FILE } from "../../../lib/server/node-time.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { hexOf } from "../../support/bytes.ts";
import { startCluster, startTestNode, until } from "../../support/nodes.ts";
import { freePort } from "../../support/ports.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { runCommand, runWithStreams } from "../terminal.ts";

async function start(t: ExecutionContext, lines: readonly string[]) {
  const home = await temporaryFolder(t);
  const folder = join(home, "n1");
  const node = await startTestNode(t, { name: "n1", folder });
  const send = await connectLines(t, node.port);
  for (const line of [...lines, "SELECT 0"]) await send(line);
  return { home, folder, node, send, at: `--node=${node.url}`, file: join(home, "file") };
}

test("a command refuses to delete or overwrite beyond a scope from a file, a variable or an empty flag", async (t) => {
  const { node, at, file, home } = await start(t, ["SET a 1", "SET b 1", "SADD s x y", "SELECT 3", "SET job 1"]);
  const [all, saved] = [join(home, "all"), join(home, "backup")];
  await runCommand(exportCommand, [at, "--database=3", `--out=${file}`]);
  await runCommand(exportCommand, [at, `--out=${all}`]);
  await runCommand(backup, [saved, at]);
  const cases = [
    [importCommand, [file, "--replace", "--database=3"], { CONCORD_DATABASE: "3" }, undefined],
    [importCommand, [all, "--replace"], { CONCORD_DATABASE: "" }, undefined],
    [importCommand, [all, "--replace"], { CONCORD_DATABASE: "0" }, undefined],
    [importCommand, [all, "--replace"], { CONCORD_DATABASE: "3" }, "CONCORD_DATABASE is set"],
    [importCommand, [all, "--replace"], { CONCORD_PREFIX: "a" }, "CONCORD_PREFIX is set"],
    [importCommand, [all, "--replace", "--under="], {}, "--under is empty"],
    [importCommand, [all, "--replace", "--prefix="], {}, "--prefix is empty"],
    [restore, [saved, "--overwrite"], {}, undefined],
    [restore, [saved, "--overwrite", "--prefix="], {}, "--prefix is empty"],
    [restore, [saved, "--overwrite"], { CONCORD_MATCH: "a" }, "CONCORD_MATCH is set"],
    [del, ["--prefix=b"], { CONCORD_MATCH: "*:draft" }, "CONCORD_MATCH is set"],
    [del, ["s"], { CONCORD_MEMBER: "x" }, "CONCORD_MEMBER is set"],
    [importCommand, [file], {}, "this is an export of database 3"],
    [importCommand, [file, "--replace"], {}, "this is an export of database 3"],
  ] as const;
  for (const [command, argv, env, refusal] of cases) {
    const { exitCode, failure } = await runWithStreams(command, [...argv, at], { env });
    t.deepEqual([exitCode, failure.split(/[,;]/)[0]], refusal === undefined ? [0, ""] : [2, refusal], argv.join(" "));
  }
  t.is(await node.command("EXISTS a b s job"), "(integer) 3");
  await node.command("DEL b s");
  await runCommand(importCommand, [file, "--replace", "--database=0", at]);
  t.is(await node.command("KEYS *"), '1) "job"');
  t.true(node.lines.includes('127.0.0.1 deleted 1 key in database 0: batch "import --replace prefix="'));
});

test("a restore aims at a database or a pattern, and says what the backup holds if nothing matches", async (t) => {
  const { node, send, at, file } = await start(t, ["MSET user:1 a user:11 a job a", "SELECT 3", "MSET user:1 b job b"]);
  await node.command('SET "user:\\xff" a');
  await runCommand(backup, [file, at]);
  await send("FLUSHALL");
  const listed = async (...flags: string[]) =>
    (await runWithStreams(restore, [file, at, "--dry-run", "--list", ...flags])).bytes.toString().match(/(?<=^restore\t).*/gm);
  t.deepEqual(await listed("--database=3"), ['"job" in database 3', '"user:1" in database 3']);
  t.deepEqual(await listed("--match=user:1"), ['"user:1"']);
  t.deepEqual(await listed("--match=*1", "--prefix=user:", "--database=3"), ['"user:1" in database 3']);
  t.is((await listed("--match=user:*"))?.length, 3, "with the binary key");
  t.is((await listed("--database=0"))?.length, 4);
  t.is((await listed())?.length, 6);
  const nothing = await runWithStreams(restore, [file, at, "--prefix=cart:"]);
  t.like(nothing, { exitCode: 0, bytes: Buffer.from("0 keys restored, 0 unchanged\n") });
  t.regex(nothing.stderr, /no key matches\. The backup holds 4 keys in database 0, 2 keys in database 3\./);
  for (const flags of [["--match="], ["--database="], ["--database=16"], [`--match=${"*".repeat(100_000)}`]])
    t.is((await runCommand(restore, [file, at, ...flags])).exitCode, 2);
  t.regex((await runCommand(restore, [file, "--dry-run", "--database=3"])).failure, /^--database needs --node/);
  await runCommand(restore, [file, at, "--database=3", "--prefix=user:"]);
  t.deepEqual([await node.command("DBSIZE"), node.kv.status().keys], ["(integer) 0", 1]);
});

test("a restore names the skipped keys: five of them, and all in JSON, also a collection that goes in parts", async (t) => {
  const names = ["a\u001b", "b", "c", "d", "e", "f"];
  const members = Array.from({ length: 10_001 }, (_, i) => i).join(" ");
  const { node, send, at, file } = await start(t, [...names.map((key) => `SET ${key} 1`), "SET same 1 EX 1000", `SADD large ${members}`]);
  await runCommand(backup, [file, at]);
  for (const line of [...names.map((key) => `INCR ${key}`), "SREM large 0"]) await send(line);
  const { stdout } = await runCommand(restore, [file, at]);
  t.regex(stdout, /^0 keys restored, 1 unchanged, 7 skipped.*\n.*skipped "a\\u001b", "b", "c", "d", "e" and 2 more.*\n.*--overwrite/);
  const json = async (...flags: string[]): Promise<unknown> =>
    JSON.parse((await runWithStreams(restore, [file, at, "--json", ...flags])).bytes.toString());
  const keys = [...names, "large"].map((key) => ({ database: 0, key, outcome: "kept" }));
  t.deepEqual(await json(), { keys, new: 0, changed: 0, equal: 1, kept: 7, refused: 0, expired: 0 });
  t.like(await json("--match=b", "--overwrite", "--list"), { keys: [{ key: "b", outcome: "changed" }] });
  t.like(await json("--match=b"), { keys: [], equal: 1 });
  t.deepEqual([await node.command("GET b"), await node.command("GET c")], ['"1"', '"2"']);
});

test("a restore counts what has expired since the backup, and --expired gives it the time that it had left", async (t) => {
  const lines = [
    "HSET cart a 1",
    "EXPIRE cart 1000",
    "SET code 1 EX 500",
    "SET year 1 EX 9000",
    "HSET h a 1 b 2",
    "HEXPIRE h 700 FIELDS 1 a",
  ];
  const { at, file } = await start(t, lines);
  await runCommand(backup, [file, at]);
  const later = await startLater(t, Date.now() + 2_000_000);
  const there = `--node=${later.url}`;
  const { stdout } = await runCommand(restore, [file, there, "--list", "--dry-run"]);
  t.regex(stdout, /^expired\t"cart"\nexpired\t"code"\nrestore\t"h"\nrestore\t"year"\n.*, 2 expired since the backup\n.*--expired/);
  await runCommand(restore, [file, there, "--expired"]);
  for (const [line, most] of Object.entries({ "TTL cart": 1_000, "TTL code": 500, "HTTL h FIELDS 1 a": 700, "TTL year": 7_000 })) {
    const left = Number(/\d+$/.exec(await later.command(line))![0]);
    t.true(left <= most && left > most - 200, `${line}: ${left}`);
  }
});

/** An empty node whose cluster time is `nowMs`. */
async function startLater(t: ExecutionContext, nowMs: number) {
  const folder = await temporaryFolder(t);
  const told = { ms: nowMs, clockMs: Date.now(), guessMs: nowMs, errorMs: 0, ageMs: 0, trust: TRUST.sure };
  await writeFile(join(folder, TIME_FILE), encodeSavedTime({ told, boot: readBoot() }));
  return startTestNode(t, { folder });
}

async function contentOf(folder: string): Promise<string[]> {
  const describe = async (name: string) =>
    `${name} ${(await stat(join(folder, name))).mtimeMs} ${hexOf(await readFile(join(folder, name)))}`;
  return Promise.all((await readdir(folder)).map(describe));
}

test("a stopped node's folder is backed up without a change, and a running node's is refused", async (t) => {
  const { home, folder, node, at, file } = await start(t, ["SET a 1 EX 9000", "SADD s 1 2 3", "SELECT 3", "RPUSH l 1 2"]);
  await writeFile(join(folder, "concord-pid"), `${process.pid}\n`);
  t.regex((await runCommand(backup, [file, `--data=${folder}`])).failure, /n1 is open in process \d+: stop that node, or .* --node/);
  t.is((await runCommand(backup, [join(home, "live"), at], { env: { CONCORD_DATA: folder } })).exitCode, 0);
  const hash = node.kv.hash();
  await node.stop();
  await rm(join(folder, "concord-pid"));
  const before = await contentOf(folder);
  t.regex((await runCommand(backup, [file, `--data=${folder}`], { env: { CONCORD_NODE: node.url } })).stdout, /^\S+: .* from n1\n$/);
  t.deepEqual(await contentOf(folder), before);
  t.regex((await runCommand(restore, [file, "--dry-run"])).stdout, /is intact, with 3 keys\n$/);
  await runCommand(restore, [file, `--data=${join(home, "new")}`]);
  t.is((await startTestNode(t, { folder: join(home, "new") })).kv.hash(), hash);
  // The expiry index depends on the node's name, but a scrub under the folder's name must not add rows to it.
  await cp(folder, join(home, "moved"), { recursive: true });
  await runCommand(backup, [`${file}2`, `--data=${join(home, "moved")}`]);
  const rowsIn = async (one: string) => /"rows":(\d+)/.exec((await runCommand(restore, [one, `--data=${one}.data`, "--json"])).stdout)![1];
  t.is(await rowsIn(`${file}2`), await rowsIn(file));
});

test("the backup of a folder says that it is partial, lacks agreed keys or is damaged, and a ring's share is refused", async (t) => {
  const { home, folder, node } = await start(t, ["SET a 1", "SET b the-value-to-damage"]);
  await node.stop();
  const backUp = async (name: string, change: (copy: string) => Promise<unknown>) => {
    await cp(folder, join(home, name), { recursive: true });
    await change(join(home, name));
    const made = await runCommand(backup, [join(home, `${name}.backup`), `--data=${join(home, name)}`]);
    return { ...made, checked: (await runCommand(restore, [join(home, `${name}.backup`), "--dry-run"])).exitCode };
  };
  const partial = await backUp("partial", (copy) => writeFile(join(copy, "concord-filling"), '{"hasWaited":true,"sources":[]}'));
  t.regex(partial.stdout, /warning: its node had not finished copying/);
  const agreed = await backUp("agreed", (copy) => savePrefixes(copy, ["lock:"]));
  t.regex(agreed.stdout, /warning: the agreed keys were left out/);
  const damaged = await backUp("damaged", async (copy) => {
    const bytes = (await readFile(join(copy, "data.mdb"))).toString("latin1");
    await writeFile(join(copy, "data.mdb"), bytes.replaceAll("to-damage", "is-broken"), "latin1");
  });
  t.regex(damaged.failure, /^the backup lacks 1 key that the disk has lost/);
  t.deepEqual([partial.checked, agreed.checked, damaged.checked], [1, 1, 1]);
  const ring = await backUp("ring", async (copy) => (await startTestNode(t, { folder: copy, copies: 3 })).stop());
  t.regex(ring.failure, /holds one node's share of a ring/);
});

test("why does not blame a value's writer for its deletion, and names the node that deleted it where that is known", async (t) => {
  const nodes = await startCluster(t, 2, (at) => ({ name: `n${at + 1}` }));
  const [n1, n2] = [nodes[0]!, nodes[1]!];
  const removerAt = async ({ url }: typeof n1) =>
    /x written as \S+ +n1 .*\n +removed at (.*), by/.exec((await runCommand(why, ["k", `--node=${url}`])).stdout)?.[1];
  await until("the nodes to meet", () => nodes.every(({ kv }) => kv.status().peers[0]?.inSync === true), nodes);
  await n1.command("SET k 1");
  await until("the write to arrive", () => n2.kv.get("k"), nodes);
  await n2.command("DEL k");
  await until("the deletion to arrive", () => n1.kv.get("k") === undefined, nodes);
  t.deepEqual([await removerAt(n1), await removerAt(n2)], ["a node that is not known here", "n2"]);
  await n2.command("SET other 1");
  await until("another write of n2 to arrive", () => n1.kv.get("other"), nodes);
  t.is(await removerAt(n1), "n2");
});

test("doctor explains a node that was once started with --copies, and the way back works", async (t) => {
  const { home, node: n1, at, file } = await start(t, ["SET a 1"]);
  const options = { name: "n2", folder: join(home, "n2"), peers: [n1.url], port: await freePort() };
  const first = await startTestNode(t, options);
  await until("n2 to be filled", () => first.kv.get("a"), [n1, first]);
  await first.stop();
  await (await startTestNode(t, { ...options, copies: 3 })).stop();
  const n2 = await startTestNode(t, options);
  await until("the warning", () => [n1, n2].every(({ lines }) => lines.some((line) => line.includes("exchanges no data"))), [n1, n2]);
  await n2.command("SET own 2");
  const { looks } = JSON.parse((await runCommand(doctor, [at, "--json"])).stdout) as { readonly looks: unknown };
  t.regex(JSON.stringify(looks), /One start with --copies partitions a folder for good.* back up the partitioned node.* an empty folder/);
  await runCommand(backup, [file, `--node=${n2.url}`]);
  await n2.stop();
  const empty = await startTestNode(t, { ...options, folder: join(home, "empty") });
  await until("n2 to replace its former self", () => empty.kv.get("a") && n1.lines.some((line) => line.includes("is replaced")), [
    n1,
    empty,
  ]);
  await until("n2 to be up", () => n1.kv.status().peers.every(({ status }) => status === "alive"), [n1, empty]);
  t.like(await runCommand(restore, [file, at, "--match=own"]), { exitCode: 0 });
  await until("n2 to have all keys", () => empty.kv.get("a") && empty.kv.get("own"), [n1, empty]);
});

test("--overwrite rolls a changed deadline back, in any database and for any size, and then finds nothing to do", async (t) => {
  const lines = ["SET cut 1 EX 864000", "SET same 1 EX 864000", "SELECT 3", "HSET longer a 1", "EXPIRE longer 1000"];
  const { node, send, at, file } = await start(t, lines);
  await node.kv.write([{ key: "large", value: Buffer.alloc(900_000), contentType: "application/octet-stream", ttlMs: 864_000_000 }]);
  await runCommand(backup, [file, at]);
  for (const line of ["EXPIRE cut 600", "EXPIRE large 600", "SELECT 3", "EXPIRE longer 9000"]) await send(line);
  const run = async (...flags: string[]) => (await runCommand(restore, [file, at, ...flags])).stdout;
  t.is(await run(), "0 keys restored, 4 unchanged\n");
  t.regex(await run("--overwrite", "--dry-run", "--list"), /^(?:overwrite\t(?:"cut"|"large"|"longer" in database 3)\n){3}dry run/);
  t.is(await run("--overwrite"), "3 keys restored, 1 unchanged\n");
  t.regex(await send("TTL longer"), /^:(?:[89]\d\d|1000)$/);
  for (const key of ["cut", "large"]) t.regex(await node.command(`TTL ${key}`), / 86\d{4}$/);
  t.is(await run("--overwrite"), "0 keys restored, 4 unchanged\n");
});

test("--overwrite rolls a field's changed deadline back", async (t) => {
  const { send, at, file } = await start(t, ["HSET h cut 1 same two lasting 3", "HEXPIRE h 864000 FIELDS 2 cut same"]);
  await runCommand(backup, [file, at]);
  await send("HEXPIRE h 600 FIELDS 1 cut");
  const run = async (...flags: string[]) => (await runCommand(restore, [file, at, "--overwrite", ...flags])).stdout;
  t.regex(await run("--dry-run"), /1 to overwrite/);
  t.regex(await send("HTTL h FIELDS 1 cut"), /^\[:(?:5\d\d|600)\]$/);
  t.is(await run(), "1 key restored, 0 unchanged\n");
  t.regex(await send("HTTL h FIELDS 3 cut same lasting"), /:86\d{4}\W+86\d{4}\W+-1\]$/);
  t.is(await run(), "0 keys restored, 1 unchanged\n");
});

test("a restore, and an import of counters, are refused while a member is away", async (t) => {
  const [a, b] = await startCluster(t, 2, (at) => ({ name: "ab"[at]! }));
  const peerIs = (status: string) => until(`b to be ${status}`, () => a!.kv.status().peers[0]?.status === status, [a!]);
  await peerIs("alive");
  const [file, at] = [join(await temporaryFolder(t), "file"), `--node=${a!.url}`];
  await until("a backup", async () => (await runCommand(backup, [file, at])).exitCode === 0, [a!, b!]);
  const exportNow = async () => (await runWithStreams(exportCommand, [at])).bytes;
  await a!.command("SET plain 1");
  const plain = await exportNow();
  await a!.command("INCRBY sales 7");
  const counted = await exportNow();
  await a!.command("FLUSHALL");
  await b!.stop();
  await peerIs("dead");
  const importing = (stdin: Buffer, ...flags: string[]) => runWithStreams(importCommand, ["-", at, ...flags], { stdin });
  for (const { exitCode, failure } of [await runWithStreams(restore, [file, at]), await importing(counted)]) {
    t.is(exitCode, 3);
    t.regex(failure, /^no contact with b\. .*may count twice.*--ignore-absent$/);
  }
  t.is(a!.kv.status().keys, 0);
  for (const flag of ["--dry-run", "--ignore-absent"]) {
    t.like(await runWithStreams(restore, [file, at, flag]), { exitCode: 0 });
    t.like(await importing(counted, flag), { exitCode: 0 });
  }
  t.like(await importing(plain), { exitCode: 0 });
});
