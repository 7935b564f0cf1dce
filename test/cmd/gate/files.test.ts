/** `concord export` and `concord import` against nodes in this process. */
import { execFile, execFileSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import test, { type ExecutionContext } from "ava";
import { shellWord } from "../../../cmd/cli/terminal.ts";
import { exportCommand } from "../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { ls } from "../../../cmd/commands/keys/kv.ts";
import type { PolicyRule } from "../../../lib/core/policy/names.ts";
import { MEMBER_CHANGES_MAX } from "../../../lib/core/interface/write-limits.ts";
import { send } from "../../support/http.ts";
import { entryAt } from "../../../lib/core/data/layout.ts";
import { createMemoryStorage } from "../../../lib/storage/memory/memory.ts";
import { MAIN, ROOT } from "../../support/launch.ts";
import { openProxy } from "../../support/proxy.ts";
import { damage } from "../../support/stores.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { runWithStreams, type RunOptions, type Written } from "../terminal.ts";
import { compared } from "../../support/explained.ts";

type Run = (argv: readonly string[], options?: RunOptions) => Promise<Written>;

interface Fixture {
  readonly node: TestNode;
  readonly run: Run;
  readonly folder: string;
  /** Keys with their values as text, in order. */
  readonly held: () => Record<string, string>;
}

const commands = { export: exportCommand, import: importCommand, ls };

function runAt(urls: string): Run {
  return ([name = "", ...argv], options = {}) =>
    runWithStreams(commands[name as keyof typeof commands], [...argv, `--node=${urls}`], options);
}

async function start(t: ExecutionContext, merge: readonly PolicyRule[] = []): Promise<Fixture> {
  const node = await startTestNode(t, { merge });
  const folder = await temporaryFolder(t);
  const held = (): Record<string, string> =>
    Object.fromEntries(node.kv.list({ limit: 1_000 }).entries.map(({ key, value }) => [key, Buffer.from(value.value).toString()]));
  return { node, run: runAt(node.url), folder, held };
}

const lines = (count: number, from = 0): string =>
  Array.from({ length: count }, (_, i) => `{"key":"k/${String(from + i).padStart(6, "0")}","value":${from + i}}\n`).join("");

test("an export is imported into another node from a gzip file or a pipe, and a second import changes nothing", async (t) => {
  const [one, other] = await Promise.all([start(t), start(t)]);
  await one.run(["import", "-"], { stdin: `${lines(3)}{"key":"n","value":7,"merge":"counter"}\n{"key":"t","value":"x","ttl":500}` });
  const file = join(one.folder, "all.jsonl");
  t.like(await one.run(["export", `--out=${file}`]), { exitCode: 0, stdout: "", stderr: "" });
  t.deepEqual(readdirSync(one.folder), ["all.jsonl"]);
  const packed = join(one.folder, "all.jsonl.gz");
  writeFileSync(packed, gzipSync(readFileSync(file)));
  t.like(await other.run(["import", packed, "--dry-run", "--json"]), { exitCode: 0 });
  t.deepEqual(other.held(), {});
  const first = await other.run(["import", packed]);
  t.deepEqual(
    [first.exitCode, first.bytes.toString(), first.stderr],
    [0, "5 new, 0 changed, 0 equal\n", "concord import: recognised: a Concord export\n"],
  );
  t.deepEqual(other.held(), one.held());
  t.is(other.node.kv.get("n")!.rule, "counter");
  const { bytes } = await one.run(["export"]);
  t.is((await other.run(["import", "-"], { stdin: bytes })).bytes.toString(), "0 new, 0 changed, 5 equal\n");
  t.is(
    (await other.run(["export", "--prefix=k/", "--format=json"])).bytes.toString(),
    '{\n"k/000000": 0,\n"k/000001": 1,\n"k/000002": 2\n}\n',
  );
});

test("a truncated or unreadable file or pipe is refused before the first write", async (t) => {
  const { run, folder, held } = await start(t);
  await run(["import", "-"], { stdin: lines(3) });
  const whole = (await run(["export"])).bytes;
  const file = join(folder, "cut.jsonl");
  writeFileSync(file, whole.subarray(0, whole.length - 90));
  await run(["import", "-", "--replace"], { stdin: '{"key":"x","value":1}' });
  t.deepEqual(held(), { x: "1" });
  const refused = await run(["import", file, "--replace"]);
  t.deepEqual([refused.exitCode, held()], [2, { x: "1" }]);
  t.regex(refused.failure, /cut\.jsonl: the file is truncated: it ends on line 5/);
  const piped = await run(["import", "-", "--replace"], { stdin: whole.subarray(0, whole.length - 90) });
  t.regex(piped.failure, /^standard input: the file is truncated/);
  t.deepEqual(held(), { x: "1" });
  for (const [name, text, why] of [
    ["book.xlsx", "PK\u0003\u0004x", /save the sheet as CSV/],
    ["monday.backup", "Concord backup 1\n", /use concord restore/],
    ["picture.png", Buffer.from("\x89PNG\r\n\x1a\n\0\0\0\rIHDR\0\0\x02\0\0\0\x01\0\x08\x06", "latin1"), /is not valid UTF-8/],
    ["old.txt", Buffer.from("M\x9fller", "latin1"), /--encoding=windows-1252/],
    ["empty", "", /the file is empty/],
  ] as const) {
    writeFileSync(join(folder, name), text);
    t.regex((await run(["import", join(folder, name)])).failure, why);
  }
  t.regex((await run(["import", join(folder, "nothing")])).failure, /there is no such file/);
  t.regex((await run(["import"])).failure, /the FILE is missing/);
});

test("refused records are listed with line and key, and the others are stored", async (t) => {
  const { run, held } = await start(t, [{ prefix: "n:", policy: "counter" }]);
  const stdin = 'key;value\n"two\nlines";1\nn:bad;text\n;2\nok;3\nok;4\n';
  const { exitCode, bytes, stderr } = await run(["import", "-"], { stdin });
  t.deepEqual([exitCode, bytes.toString()], [1, "2 new, 1 changed, 0 equal, 2 refused\n"]);
  t.deepEqual(held(), { "two\nlines": "1", ok: "4" });
  t.regex(stderr, /recognised: a table, separated by ";", keys in column "key", values in "value"\n/);
  t.regex(stderr, /refused: line 4, key "n:bad": the merge policy of this key is counter/);
  t.regex(stderr, /refused: line 5: the key cell is empty/);
  t.regex(stderr, /keys were repeated; the last value counts \(1\)/);
  const report = JSON.parse((await run(["import", "-", "--json", "--dry-run"], { stdin })).bytes.toString()) as Record<string, unknown>;
  t.like(report, { form: "table", dryRun: true, new: 0, refused: 2, repeated: 1 });
});

test.serial("a record too large for a request is refused, and the others are stored", async (t) => {
  const { run, held } = await start(t);
  const stdin = `{"key":"a","value":1}\n{"key":"large","value":"${"x".repeat(17 * 1024 * 1024)}"}\n{"key":"b","value":2}\n`;
  const { exitCode, bytes, stderr } = await run(["import", "-"], { stdin });
  t.deepEqual([exitCode, bytes.toString(), held()], [1, "2 new, 0 changed, 0 equal, 1 refused\n", { a: "1", b: "2" }]);
  t.regex(stderr, /refused: line 2, key "large": the record is over 16 MiB/);
});

const collectionLine = (key: string, count: number, about: object, last?: string): string => {
  const members = Array.from({ length: count }, (_, at) => `m${at}`);
  return `${JSON.stringify({ key, value: last === undefined ? members : [...members, last], ...about })}\n`;
};

test.serial("a refused collection stores nothing, whichever part is at fault", async (t) => {
  const node = await startTestNode(t, { valueBytesMax: 1_000 });
  const run = runAt(node.url);
  await run(["import", "-"], { stdin: '{"key":"old","value":1}' });
  const tooLarge = "x".repeat(1_001);
  const records = [
    collectionLine("old", 5_000, { collection: "list" }, tooLarge),
    collectionLine("new", 10_001, { merge: "union" }, tooLarge),
    collectionLine("k".repeat(601), 10_001, { collection: "list" }),
  ];
  for (const flags of [["--dry-run"], []])
    t.regex((await run(["import", "-", ...flags], { stdin: records.join("") })).bytes.toString(), /0 new, 0 changed, 0 equal, 3 refused/);
  // Without the command, a line may have more members than one write.
  const body = collectionLine("old", MEMBER_CHANGES_MAX, { merge: "union" }, tooLarge);
  t.regex((await send(node.url, "POST", "/v1/import", { body })).json.refused[0].why, /a member has 1001 bytes/);
  t.deepEqual([node.kv.status().keys, String(node.kv.get("old")!.value)], [1, "1"]);
});

test("a value that is refused does not leave its siblings or remove the key", async (t) => {
  const { run, held } = await start(t, [{ prefix: "h:", policy: "fields" }]);
  await run(["import", "-"], { stdin: '{"key":"h:old","value":{"a":1}}' });
  const stdin = '{"key":"h:old","value":5,"merge":"counter"}\n{"key":"h:new","value":{},"siblings":[{"value":1}]}';
  t.is((await run(["import", "-"], { stdin })).bytes.toString(), "0 new, 0 changed, 0 equal, 2 refused\n");
  t.deepEqual(held(), { "h:old": '{"a":1}' });
});

test.serial("--only-new reports the first parts that an interrupted import has left, and a plain import completes them", async (t) => {
  const { run, node } = await start(t);
  const list = (count: number) => ({ stdin: collectionLine("q", count, { collection: "list" }) });
  await run(["import", "-"], list(10_000));
  t.like(await run(["import", "-", "--only-new"], list(10_002)), { exitCode: 1 });
  t.regex((await run(["import", "-"], list(10_002))).stdout, /0 new, 1 changed/);
  t.regex((await run(["import", "-", "--only-new"], list(10_003))).stdout, /0 equal, 1 left as they are/);
  t.is(node.kv.get("q")!.collection!.count, 10_002);
});

test("--only-new, --under, --prefix and --replace", async (t) => {
  const { run, held } = await start(t);
  const stdin = "A=1\nB=2\n";
  await run(["import", "-", "--under=app/"], { stdin });
  await run(["import", "-"], { stdin: '{"app/C":3,"other":4,"app/B":5}' });
  t.is(
    (await run(["import", "-", "--under=app/", "--only-new"], { stdin: "B=6\nD=7\n" })).bytes.toString(),
    "1 new, 0 changed, 0 equal, 1 left as they are\n",
  );
  t.is(
    (await run(["import", "-", "--under=app/", "--replace", "--dry-run"], { stdin })).bytes.toString(),
    "dry run: 0 new, 1 changed, 1 equal, 2 deleted\n",
  );
  t.is(Object.keys(held()).length, 5);
  t.is((await run(["import", "-", "--under=app/", "--replace"], { stdin })).bytes.toString(), "0 new, 1 changed, 1 equal, 2 deleted\n");
  t.deepEqual(held(), { "app/A": '"1"', "app/B": '"2"', other: "4" });
  const users = (await run(["export", "--prefix=app/"])).bytes;
  await run(["import", "-"], { stdin: '{"app/E":1,"app":2}' });
  await run(["import", "-", "--replace"], { stdin: users });
  t.deepEqual(Object.keys(held()), ["app", "app/A", "app/B", "other"], "an export of a prefix says nothing of other keys");
  t.is((await run(["import", "-", "--prefix=app/B", "--replace"], { stdin: '{"app/A":9,"app/B":9}' })).exitCode, 0);
  t.like(held(), { "app/A": '"1"', "app/B": "9" });
  for (const argv of [
    ["--only-new", "--replace"],
    ["--prefix=a", "--under=b"],
    ["--from=redis://x", "f"],
    ["--from=http://x"],
    ["--format=klingon"],
  ])
    t.is(
      (await run(["import", ...(argv.includes("f") ? [] : ["-"]).slice(argv[0]!.startsWith("--from") ? 1 : 0), ...argv], { stdin }))
        .exitCode,
      2,
      argv.join(" "),
    );
  t.regex((await run(["import", "-", "--replace"], { stdin: "{}" })).failure, /--replace would delete all/);
  t.is(
    (
      await run(["import", "-", "--format=env"], { stdin, env: { CONCORD_REPLACE: "true", CONCORD_FROM: "redis://127.0.0.1:1" } })
    ).bytes.toString(),
    "2 new, 0 changed, 0 equal\n",
  );
});

test("--quotes overrides what a TSV looks like", async (t) => {
  const { run, held } = await start(t);
  await run(["import", "-", "--quotes=keep"], { stdin: 'key\tvalue\na\t"x"\n' });
  t.deepEqual(held(), { a: JSON.stringify('"x"') });
});

test("--from says how to encode a password, without showing it", async (t) => {
  const { run } = await start(t);
  const { port } = await startTestNode(t);
  for (const password of ["a/secret", `${port}/secret`, `${port}#secret`, "%secret"]) {
    const { failure } = await run(["import", `--from=redis://localhost:${password}@localhost:${port}`]);
    t.regex(failure, /in a password write %2F/);
    t.notRegex(failure, /secret/);
  }
});

test("--from copies strings, hashes, sets and expiry times over the Redis protocol", async (t) => {
  const [one, other] = await Promise.all([start(t), start(t)]);
  for (const line of ["SET s text", "SET n 42", "SET gone x EX 500", 'HSET h name "Ann Lee" age 30', "SADD tags a b"])
    await one.node.command(line);
  const from = one.node.url.replace("http:", "redis:");
  const { exitCode, bytes, stderr } = await other.run(["import", `--from=${from}`]);
  t.deepEqual([exitCode, bytes.toString()], [0, "5 new, 0 changed, 0 equal\n"], stderr);
  t.is(await other.node.command("HGET h name"), '"Ann Lee"');
  t.is(await other.node.command("SISMEMBER tags b"), "(integer) 1");
  t.is(await other.node.command("GET s"), '"text"');
  t.true(...compared(other.node.kv.get("gone")!.expiresInMs!, ">", 1_000));
  t.is((await other.run(["import", `--from=${from}`])).bytes.toString(), "0 new, 0 changed, 5 equal\n");
});

test.serial("import and export continue on the next node when one stops", async (t) => {
  const nodes = await startCluster(t, 3);
  const [first, second, third] = nodes as [TestNode, TestNode, TestNode];
  await until("they see each other", () => nodes.every(({ kv }) => kv.status().peers.every(({ status }) => status === "alive")), nodes);
  // More requests than can be in flight, so that some are sent after the first node has stopped.
  const count = 24_000;
  const importing = runAt(nodes.map(({ url }) => url).join(","))(["import", "-"], { stdin: lines(count) });
  await until("the first keys are stored", () => first.kv.status().keys > 0);
  await first.stop();
  const imported = await importing;
  t.is(imported.exitCode, 0, imported.failure);
  await until("the others have all of it", () => [second, third].every(({ kv }) => kv.status().keys === count), [second, third]);
  let isStopped: Promise<void> | undefined;
  const onOutput = (bytes: Buffer): Promise<void> => (bytes.length < 1_000 ? Promise.resolve() : (isStopped ??= second.stop()));
  const exported = await runAt([second.url, third.url].join())(["export"], { onOutput });
  t.is(exported.exitCode, 0, exported.failure);
  t.truthy(isStopped);
  t.deepEqual(exported.bytes.toString().split("\n").slice(1, -2), lines(count).trimEnd().split("\n"));
});

test("an export resumes after a broken connection, even after a key that a URL cannot hold", async (t) => {
  const { node } = await start(t);
  const keys = Array.from({ length: 3_000 }, (_, i) => `${i % 2 === 0 ? "k" : "k\n"}${String(i).padStart(5, "0")}`);
  await node.kv.write(keys.map((key) => ({ key, value: Buffer.from(`"${"x".repeat(1_000)}"`) })));
  const line = await openProxy(t, node.port, { fault: { kind: "close midway", bytes: 1_000_000 } });
  const { exitCode, bytes, stderr, failure } = await runAt(line.url)(["export"]);
  t.is(exitCode, 0, failure);
  t.true(line.counts.broken >= 2, "it broke");
  t.is(stderr, "", "the retry is silent");
  const got = bytes
    .toString()
    .split("\n")
    .slice(1, -2)
    .map((one) => (JSON.parse(one) as { key: string }).key);
  t.deepEqual(got, keys.toSorted());
});

test("ls --values resumes after a broken connection", async (t) => {
  const { node } = await start(t);
  const keys = Array.from({ length: 3_000 }, (_, i) => `k${String(i).padStart(5, "0")}`);
  await node.kv.write(keys.map((key) => ({ key, value: Buffer.from(`"${"x".repeat(1_000)}"`) })));
  const line = await openProxy(t, node.port, { fault: { kind: "close midway", bytes: 1_000_000, times: 1 } });
  const { exitCode, bytes, failure } = await runAt(line.url)(["ls", "--values", "--json"]);
  t.deepEqual([exitCode, line.counts.broken], [0, 1], failure);
  t.deepEqual(
    bytes
      .toString()
      .trimEnd()
      .split("\n")
      .map((one) => (JSON.parse(one) as { key: string }).key),
    keys,
  );
});

test("--replace deletes nothing when the input is incomplete or has refused records", async (t) => {
  const { run, held } = await start(t);
  await run(["import", "-"], { stdin: '{"old":1}' });
  for (const stdin of [
    '{"header":{"cluster_id":7},"kvs":[{"key":"bg==","value":"Mg=="}],"more":true,"count":4}',
    '{"total_rows":4,"offset":0,"rows":[{"key":"n","doc":{"_id":"n"}}]}',
    '{"entries":[{"key":"n","value":2}],"cursor":"next"}',
    '{"key":"old"}\n{"key":"n","value":2}\n',
  ]) {
    const { exitCode, stderr } = await run(["import", "-", "--replace"], { stdin });
    t.deepEqual([exitCode, Object.keys(held())], [1, ["n", "old"]], stdin);
    t.regex(stderr, /nothing was deleted/);
  }
});

test("warnings are counted on standard error and in --json; --text avoids the conversions", async (t) => {
  const { run, held } = await start(t);
  const stdin = "key,value\na,TRUE\nb,FALSE\nc,3\n";
  const warning = "TRUE and FALSE were read as booleans; --text keeps them as strings (2)";
  const { bytes, stderr } = await run(["import", "-", "--json"], { stdin });
  t.true(stderr.includes(`warning: ${warning}\n`), stderr);
  t.like(JSON.parse(bytes.toString()), { new: 3, warnings: [warning] });
  t.notRegex((await run(["import", "-", "--text"], { stdin })).stderr, /warning/);
  t.deepEqual(held(), { a: '"TRUE"', b: '"FALSE"', c: '"3"' });
});

test.serial("the node refuses text that UTF-8 cannot hold, a huge key, and a member that would have no effect", async (t) => {
  const { run, held } = await start(t);
  const records = [
    '{"key":"a","value":"\\ud800","contentType":"text/plain"}',
    `{"key":"${"k".repeat(12_000_000)}","value":1}`,
    '{"key":"b","value":{"x":1},"fieldTtls":{"x":5}}',
  ];
  const { exitCode, stderr } = await run(["import", "-"], { stdin: records.join("\n") });
  t.deepEqual([exitCode, held()], [1, {}]);
  t.regex(stderr, /line 1, key "a": .*surrogate.*\n.*line 2, key "kkk.*\n.*line 3, key "b": "fieldTtls" needs/);
});

test("a named pipe is read once and imported whole", async (t) => {
  const { run, folder, node } = await start(t);
  const pipe = join(folder, "pipe");
  execFileSync("mkfifo", [pipe]);
  const [{ exitCode, failure }] = await Promise.all([run(["import", pipe]), writeFile(pipe, lines(5_000))]);
  t.deepEqual([exitCode, node.kv.status().keys], [0, 5_000], failure);
});

test("an export from a node that lost a key says so, and --replace does not delete that key elsewhere", async (t) => {
  const storage = createMemoryStorage();
  const [damaged, healthy] = await Promise.all([startTestNode(t, { storage }), start(t)]);
  for (const node of [damaged, healthy.node]) await node.kv.write(["a", "b", "c"].map((key) => ({ key, value: Buffer.from("1") })));
  damage(storage, entryAt("b"), 50);
  damaged.kv.scrub();
  await until("the scrub ends", () => damaged.kv.status().scrub.last !== undefined, [damaged]);
  const served = await (await fetch(`${damaged.url}/v1/export`)).text();
  t.is(served, '{"key":"a","value":1}\n{"key":"b","waiting":true}\n{"key":"c","value":1}\n', "in key order, so that an export can resume");
  const exported = await runAt(damaged.url)(["export"]);
  t.is(exported.exitCode, 1);
  const imported = await healthy.run(["import", "-", "--replace"], { stdin: exported.bytes });
  t.deepEqual([imported.exitCode, Object.keys(healthy.held())], [1, ["a", "b", "c"]]);
  t.regex(imported.stderr, /the exporting node had lost 1 of its keys/);
});

test("backup, restore, export and import work in pipes, with their messages on standard error", async (t) => {
  const [{ node, folder: home }, other] = [await start(t), await startTestNode(t)];
  await node.kv.write(["a", "b"].map((key) => ({ key, value: Buffer.from("1") })));
  const at = `--node=${node.url}`;
  const script = `
    set -e -o pipefail
    concord() { ${[process.execPath, join(ROOT, MAIN.at(-1)!)].map(shellWord).join(" ")} "$@"; }
    concord backup - ${at} | gzip > good.gz
    gzip -dc good.gz | concord restore /dev/stdin --data=piped
    concord backup >(concord restore - --data=substituted) ${at}; wait $!
    concord export --out=- ${at} | concord import /dev/stdin --node=${other.url}
    echo first > log
    concord export --format=env --out=/dev/stdout ${at} >> log`;
  const { stderr } = await promisify(execFile)("bash", ["-c", script], { cwd: home });
  t.regex(stderr, /^standard output: \d+ bytes from /);
  t.deepEqual(readdirSync(home), ["good.gz", "log", "piped", "substituted"]);
  t.regex(readFileSync(join(home, "log"), "utf8"), /^first\na=1\nb=1\n$/);
  const restored = await Promise.all(["piped", "substituted"].map((name) => startTestNode(t, { folder: join(home, name) })));
  for (const { kv } of [other, ...restored]) t.is(kv.hash(), node.kv.hash());
});

test("an export or import that leaves out a key or an attachment exits with 1, after all else is done", async (t) => {
  const { run, held } = await start(t);
  const binary = '{"key":"logo","value":"/w==","encoding":"base64","contentType":"image/png"}';
  await run(["import", "-"], { stdin: `{"key":"a","value":1,"ttl":600}\n${binary}` });
  t.like(await run(["export", "--format=json", "--prefix=a"]), { exitCode: 0 }, "a lost TTL is routine");
  const { exitCode, bytes } = await run(["export", "--format=json"]);
  t.deepEqual([exitCode, JSON.parse(bytes.toString())], [1, { a: 1 }]);
  const stdin = '{"total_rows":1,"offset":0,"rows":[{"id":"d","key":"d","doc":{"_id":"d","_rev":"1-a","n":2,"_attachments":{}}}]}';
  t.like(await run(["import", "-"], { stdin }), { exitCode: 1 });
  t.like(held(), { d: '{"n":2}' });
  const withRevisions = stdin.replace('"_attachments":{}', '"_conflicts":["1-b"]');
  t.like(await run(["import", "-"], { stdin: withRevisions }), { exitCode: 1 });
});

test("a CSV export quotes each text, and disarms a formula behind a semicolon or a line break", async (t) => {
  const { run, held } = await start(t);
  await run(["import", "-"], { stdin: JSON.stringify({ a: "a;=1+1;'-b\n@c", b: "01234", c: 5, d: ["x;=1"] }) });
  const [before, { bytes }] = [held(), await run(["export", "--format=csv"])];
  const rows = [`"a","a;'=1+1;''-b\n'@c","text"`, '"b","01234","text"', '"c",5,"json"', `"d","[""x;'=1""]","json"`];
  t.deepEqual(bytes.toString().split("\r\n").slice(1, -1), rows);
  t.regex((await run(["import", "-"], { stdin: bytes })).bytes.toString(), /^0 new, 0 changed, 4 equal/);
  t.deepEqual(held(), before);
});
