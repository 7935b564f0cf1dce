/** `concord import --from` against a real redis-server. */
import { spawn } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import test from "ava";
import { createClient } from "redis";
import { exportCommand } from "../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { startRedisServer } from "../../api/redis/compare.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { startTestNode } from "../../support/nodes.ts";
import { freePort } from "../../support/ports.ts";
import { needTool } from "../../torture/tools.ts";
import { secretFolder } from "../../support/secrets.ts";
import { runWithStreams } from "../terminal.ts";

test("databases are copied one by one or all together, and a stream keeps its last id", async (t) => {
  needTool("redis-server");
  const port = await freePort();
  const server = spawn("redis-server", ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--dir", tmpdir()], {
    stdio: "ignore",
  });
  t.teardown(() => server.kill());
  const url = `redis://127.0.0.1:${port}`;
  // The client reconnects until the server listens.
  const redis = await createClient({ url })
    .on("error", () => undefined)
    .connect();
  const commands = [
    "SET version 1.10",
    "RPUSH queue a 007",
    "ZADD ranks inf top 1.5 low",
    "XADD events 1-1 a 1",
    "XADD events 2-0 b 2",
    "XDEL events 2-0",
    "SELECT 2",
    "MSET x 1 y 2",
  ];
  for (const command of commands) await redis.sendCommand(command.split(" "));
  await redis.sendCommand(["FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('one', function() return 1 end)"]);
  redis.destroy();
  const node = await startTestNode(t, {});
  const send = await connectLines(t, node.port);
  const run = (...flags: string[]) => runWithStreams(importCommand, [...flags, `--node=${node.url}`]);
  const { exitCode, stderr } = await run(`--from=${url}/0`);
  t.regex(stderr, /warning: the server's functions were not imported/);
  const reads = ["GET version", "LRANGE queue 0 -1", "ZRANGE ranks 0 -1 WITHSCORES", "SELECT 2", "DBSIZE"];
  t.deepEqual(await Promise.all(reads.map(send)), ["$1.10", "[$a $007]", "[$low $1.5 $top $inf]", "+OK", ":0"]);
  t.deepEqual(await Promise.all(["SELECT 0", "XRANGE events - +", "XADD events 2-* c 3", "SELECT 2"].map(send)), [
    "+OK",
    "[[$1-1 [$a $1]]]",
    "$2-1",
    "+OK",
  ]);
  t.is(exitCode, 0);
  t.regex(stderr, /warning: keys in database 2 were not imported; end the URL with \/2 for them \(2\)/);
  t.notRegex(stderr, /database 0/);

  t.regex((await run(`--from=${url}`)).stdout, /^2 new, 1 changed, 3 equal/m);
  await run(`--from=${url}/2`, "--database=5", "--under=old:");
  t.deepEqual(await Promise.all(["KEYS *", "SELECT 5", "KEYS *"].map(send)), ["[$x $y]", "+OK", "[$old:x $old:y]"]);
});

test("an import of a whole server exits with 1 if it leaves a database out, or cannot tell", async (t) => {
  const port = await freePort();
  const flags = ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--dir", tmpdir(), "--databases", "32"];
  const server = spawn(needTool("redis-server"), flags, { stdio: "ignore" });
  t.teardown(() => server.kill());
  const redis = await createClient({ url: `redis://127.0.0.1:${port}` })
    .on("error", () => undefined)
    .connect();
  t.teardown(() => redis.destroy());
  const node = await startTestNode(t);
  const run = async (login: string, path = "", ...more: string[]) =>
    (await runWithStreams(importCommand, [`--from=redis://${login}127.0.0.1:${port}${path}`, ...more, `--node=${node.url}`])).exitCode;
  for (const line of ["SET a 1", "ACL SETUSER app on >word ~* +@all -info"]) await redis.sendCommand(line.split(" "));
  t.deepEqual([await run(""), await run("app:word@"), await run("app:word@", "/0")], [0, 1, 0]);
  for (const line of ["SELECT 20", "SET b 1"]) await redis.sendCommand(line.split(" "));
  t.deepEqual([await run(""), await run("", "", "--database=3"), await run("", "/20", "--database=3")], [1, 1, 0]);
});

test("groups come along with their consumers and pending records, and a repeated import changes nothing", async (t) => {
  const port = await startRedisServer(t);
  const node = await startTestNode(t);
  const [redis, send] = [await connectLines(t, port), await connectLines(t, node.port)];
  const lines = [
    "XADD s 1 f a",
    "XADD s 2 f b",
    "XADD s 3 f c",
    "XGROUP CREATE s g 0",
    "XGROUP CREATE s \xff $",
    "XGROUP CREATE e g $ MKSTREAM",
  ];
  lines.push("XREADGROUP GROUP g ann COUNT 2 STREAMS s >", "XCLAIM s g bob 0 2", "XGROUP CREATECONSUMER s g idle", "XDEL s 1");
  for (const line of lines) t.notRegex(await redis(line), /^-/);
  const run = () => runWithStreams(importCommand, [`--from=redis://127.0.0.1:${port}`, `--node=${node.url}`]);
  t.like(await run(), { exitCode: 0 });
  t.regex((await run()).stdout, /^0 new, 0 changed, 2 equal/m);
  const comparable = (reply: string): string => reply.replace(/ \$(?:active-time|radix-tree-\w+) :\d+/g, "");
  for (const line of ["XINFO STREAM s FULL", "XINFO STREAM e FULL", "XREADGROUP GROUP g ann STREAMS s s 0 >"])
    t.is(comparable(await send(line)), comparable(await redis(line)));
});

test("an export keeps the databases apart", async (t) => {
  const [source, target] = [await startTestNode(t), await startTestNode(t)];
  const [from, to] = [await connectLines(t, source.port), await connectLines(t, target.port)];
  for (const line of ["SET k zero", "SELECT 11", "SET k eleven"]) await from(line);
  for (const line of ["SELECT 4", "SET k kept", "SELECT 11", "SET extra 1"]) await to(line);
  const exported = (...flags: string[]) => runWithStreams(exportCommand, [...flags, `--node=${source.url}`]);
  const file = join(await secretFolder(t), "all.jsonl");
  await exported(`--out=${file}`);
  t.regex((await runWithStreams(importCommand, [file, "--replace", `--node=${target.url}`])).stdout, /^2 new, .* 1 deleted/m);
  const replies = await Promise.all(["MGET k extra", "SELECT 4", "GET k", "SELECT 0", "GET k"].map(to));
  t.deepEqual(replies, ["[$eleven nil $]", "+OK", "$kept", "+OK", "$zero"]);
  t.regex((await exported("--json", "--database=11")).stdout, /^\{\s*"k":\s*"eleven"\s*\}/);
  t.regex((await exported("--json")).stderr, /the databases 1 to 15 were left out \(1\)/);
});
