/** `concord export --format=redis`, into a real redis-server. */
import test, { type ExecutionContext } from "ava";
import { exportCommand } from "../../../cmd/commands/files/export.ts";
import { importCommand } from "../../../cmd/commands/files/import.ts";
import { RedisWriter } from "../../../cmd/commands/files/redis-writer.ts";
import { pipeInto, startRedisServer } from "../../api/redis/compare.ts";
import { connectLines, connectResp, itemsOf, type Resp } from "../../api/redis/resp-client.ts";
import { send } from "../../support/http.ts";
import { startTestNode, until } from "../../support/nodes.ts";
import { freePorts } from "../../support/ports.ts";
import { openProxy } from "../../support/proxy.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { runWithStreams } from "../terminal.ts";

const exportFrom = (url: string, ...flags: string[]) => runWithStreams(exportCommand, ["--format=redis", `--node=${url}`, ...flags]);

async function runAll(t: ExecutionContext, port: number, commands: readonly string[]): Promise<void> {
  const redis = await connectLines(t, port);
  const replies = await Promise.all(commands.map(redis));
  t.deepEqual(
    replies.filter((reply) => reply.startsWith("-")),
    [],
  );
}

const READS: Readonly<Record<string, (key: string) => string[]>> = {
  "+string": (key) => ["GET", key],
  "+hash": (key) => ["HGETALL", key],
  "+set": (key) => ["SORT", key, "ALPHA"],
  "+zset": (key) => ["ZRANGE", key, "0", "-1", "WITHSCORES"],
  "+list": (key) => ["LRANGE", key, "0", "-1"],
  "+stream": (key) => ["XINFO", "STREAM", key, "FULL", "COUNT", "0"],
};

/** Redis has no command that sets these. */
const UNSETTABLE = new Set<Resp | undefined>(["$radix-tree-keys", "$radix-tree-nodes", "$seen-time", "$active-time"]);

function withoutUnsettable(reply: Resp): unknown {
  return typeof reply === "string" ? reply : reply.items.filter((_, at) => !UNSETTABLE.has(reply.items[at - 1])).map(withoutUnsettable);
}

/** One line for each key of a server, with its TTL in days. */
async function contentOf(t: ExecutionContext, port: number): Promise<string[]> {
  const redis = await connectResp(t, port);
  const lines: string[] = [];
  for (let database = 0; database < 16; database++) {
    await redis("SELECT", String(database));
    for (const key of itemsOf(await redis("KEYS", "*")).map((name) => (name as string).slice(1))) {
      const [type, ttl] = [(await redis("TYPE", key)) as string, Number(((await redis("TTL", key)) as string).slice(1))];
      const reply = await redis(...READS[type]!(key));
      const fields = itemsOf(reply).flatMap((item, at, all) => (at % 2 === 0 ? JSON.stringify([item, all[at + 1]]) : []));
      const value = type === "+hash" ? fields.sort() : withoutUnsettable(reply);
      lines.push(JSON.stringify([database, key, type, ttl < 0 ? ttl : Math.round(ttl / 86_400), value]));
    }
  }
  return lines.sort();
}

/** Like `t.deepEqual`, which is too slow for long lines. */
function sameLines(t: ExecutionContext, actual: readonly string[], expected: readonly string[]): void {
  const only = (some: readonly string[], others: readonly string[]) =>
    some.flatMap((one) => (others.includes(one) ? [] : one.slice(0, 900)));
  t.deepEqual({ surplus: only(actual, expected), missing: only(expected, actual) }, { surplus: [], missing: [] });
}

/** Enough for several lines of an export, and several commands. */
const MANY = Array.from({ length: 1_500 }, (_, at) => `m${at}\xff`.padEnd(190, "x"));

const STREAM = ["1-1", "2-0", "2-1", "3-0"].map((id) => `XADD KEY ${id} f \xff f 007`);

const DATA = [
  'MSET text 1.10 integer -7 json {"a":1.0} quoted "a" lines a\r\nb bytes \0\xff bom \xef\xbb\xbfx \xac\xed\0\x05 spring \\xff \xef\xb7\x90base64:',
  "SET empty  EX 777600",
  "PFADD sketch a b c",
  'HSET hash __proto__ 1 \xff \xfe n 007 j {"a":1} \xef\xb7\x90base64:/w== mark',
  'SADD set 1 01 "1" \xff',
  "ZADD zset inf a -inf b 0.1 \xff 1e300 c",
  "RPUSH list 1 1 \xff null",
  `HSET hash:many ${MANY.map((name) => `${name} 1`).join(" ")}`,
  `SADD set:many ${MANY.join(" ")}`,
  `ZADD zset:many ${MANY.map((name, at) => `${-at} ${name}`).join(" ")}`,
  `RPUSH list:many ${MANY.join(" ")}`,
  ...MANY.map((name, at) => `XADD stream:many ${at + 1} f ${name}`),
  ...["stream", "trimmed", "emptied"].flatMap((key) => STREAM.map((command) => command.replace("KEY", key))),
  ...["XDEL trimmed 3-0", "XTRIM trimmed MAXLEN 2", "XTRIM emptied MAXLEN 0"],
  "XGROUP CREATE groups:only g $ MKSTREAM",
  ...["stream:many", "stream"].flatMap((key) => [
    ...["g", "\xff", "idle"].map((group) => `XGROUP CREATE ${key} ${group} 0`),
    `XGROUP CREATECONSUMER ${key} idle nobody`,
    `XREADGROUP GROUP g ann COUNT 1450 STREAMS ${key} >`,
    `XREADGROUP GROUP \xff \xfe COUNT 3 STREAMS ${key} >`,
    `XCLAIM ${key} g bob 0 2-0 TIME 1700000000000 RETRYCOUNT 5`,
    `XACK ${key} g 3-0`,
    // Its pending records stay.
    `XTRIM ${key} MINID 2-1`,
  ]),
  ...["hash", "list:many", "stream:many"].map((key) => `EXPIRE ${key} 777600`),
  ...["SELECT 3", "SET text three", "RPUSH \xff a", "SELECT 15", "SADD last 1"],
];

test("all that a Redis server holds goes to a node and back, also repeatedly", async (t) => {
  const [source, target, { url }] = await Promise.all([startRedisServer(t), startRedisServer(t), startTestNode(t)]);
  await runAll(t, source, DATA);
  const imported = await runWithStreams(importCommand, [`--from=redis://127.0.0.1:${source}`, `--node=${url}`]);
  t.is(imported.exitCode, 0, imported.failure);
  const { bytes, exitCode, stderr } = await exportFrom(url);
  t.deepEqual([exitCode, stderr], [0, ""]);
  for (let round = 0; round < 2; round++) await pipeInto(target, bytes);
  sameLines(t, await contentOf(t, target), await contentOf(t, source));
  const longest = Math.max(...(await send(url, "GET", "/v1/export?inParts")).text.split("\n").map(({ length }) => length));
  t.true(longest < 150_000, "no line holds a whole large collection");
  t.is(
    String((await exportFrom(url, "--database=15")).bytes),
    "*2\r\n$3\r\nDEL\r\n$4\r\nlast\r\n*3\r\n$4\r\nSADD\r\n$4\r\nlast\r\n$1\r\n1\r\n",
  );
});

test("an export whose connection breaks inside a collection starts that key again", async (t) => {
  const [target, node] = await Promise.all([startRedisServer(t), startTestNode(t)]);
  await runAll(t, node.port, ["RPUSH a 1", `RPUSH b ${MANY.join(" ")}`, "RPUSH c 1"]);
  const proxy = await openProxy(t, node.port, { fault: { kind: "close midway", bytes: 300_000, times: 1 } });
  await pipeInto(target, (await exportFrom(proxy.url)).bytes);
  t.is(proxy.counts.broken, 1);
  sameLines(t, await contentOf(t, target), await contentOf(t, node.port));
});

test("a collection that is gone when the export resumes leaves no part behind", async (t) => {
  const [target, writer] = [await startRedisServer(t), new RedisWriter()];
  const lines = ["a", "b"].map((key) => `{"key":"${key}","value":[1],"collection":"list","more":true}`);
  await pipeInto(target, Buffer.from(lines.map((line) => writer.write(line)).join("") + writer.end()));
  t.deepEqual(await contentOf(t, target), []);
});

test("values from HTTP arrive as Redis clients of the node see them, and warnings count what Redis cannot hold", async (t) => {
  const ports = await freePorts(2);
  const merge = [
    { prefix: "fields:", policy: "fields" },
    { prefix: "union:", policy: "union" },
  ] as const;
  const peers = ports.map((port) => `http://localhost:${port}`);
  const options = await Promise.all(ports.map(async (port) => ({ port, peers, merge, folder: await temporaryFolder(t) })));
  const met = await Promise.all(options.map((one) => startTestNode(t, one)));
  await until("the nodes have met", () => met.every(({ kv }) => kv.status().peers[0]?.inSync === true), met);
  await met[1]!.stop();
  await runAll(t, ports[0]!, [
    "SET both one",
    "SET mixed text",
    "SADD types a",
    "PFADD sketch a",
    "INCR n",
    "HSET h a 1 b 2",
    "HEXPIRE h 777600 FIELDS 1 a",
  ]);
  await met[0]!.stop();
  const second = await startTestNode(t, options[1]);
  await runAll(t, ports[1]!, ["SET both two", "SADD mixed a", "RPUSH types a", "PFADD sketch b", "INCR n"]);
  const nodes = [await startTestNode(t, options[0]), second] as const;
  const { url, port } = nodes[0];
  await until("the writes have met", () => nodes[0].kv.hash() === second.kv.hash(), nodes);
  const bodies = { spaced: '{ "a": 1.0 }', quoted: '"a\\nb"', "fields:a": '{"a": {"b": 2}, "c": "d"}', "union:a": '["x", 1]' };
  for (const [key, body] of Object.entries(bodies)) await send(url, "PUT", `/v1/kv/${key}`, { body });
  await send(url, "PUT", "/v1/kv/page", { body: "<p>", headers: { "content-type": "text/html" } });
  const lines = '{"key":"twice","value":[{"id":"1-0","fields":["a",1]},{"id":"1-0","fields":["a",2]}],"collection":"stream"}';
  await send(url, "POST", "/v1/import", { body: lines });

  const [target, { bytes, stderr }] = [await startRedisServer(t), await exportFrom(url)];
  await pipeInto(target, bytes);
  const isComparable = (line: string): boolean => !/^\[0,"(?:twice|sketch)"/.test(line);
  sameLines(t, (await contentOf(t, target)).filter(isComparable), (await contentOf(t, port)).filter(isComparable));
  const redis = await connectLines(t, target);
  t.deepEqual(await Promise.all(["XLEN twice", "PFCOUNT sketch", "GET n"].map(redis)), [":1", ":2", "$2"]);
  t.deepEqual(stderr.match(/(?<=warning: ).*/g), [
    'the other values of conflicts were left out (1, such as "both")',
    'the TTLs of fields need Redis 7.4 or Valkey 9; an older server keeps those fields for ever (1, such as "h")',
    'media types were left out (1, such as "page")',
    'records with the same id as another in their stream were left out (1, such as "twice")',
    'keys with a conflict were exported without their hidden values (2, such as "mixed"); see concord conflicts',
  ]);
});
