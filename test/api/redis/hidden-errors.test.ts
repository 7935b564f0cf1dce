/** Applications drop the errors that Redis never gives. So a node gives few of them, and counts the others for `doctor`. */
import test from "ava";
import { Refusals } from "../../../lib/api/commands/refusals.ts";
import { CommandError } from "../../../lib/api/commands/reply.ts";
import { findingsIn } from "../../../lib/client/doctor/findings.ts";
import { CommandNodes } from "../../core/collections/command-nodes.ts";
import { send as request } from "../../support/http.ts";
import { longTest } from "../../support/long.ts";
import { startProxiedCluster, startTestNode, until, type TestNode } from "../../support/nodes.ts";
import { openProxy } from "../../support/proxy.ts";
import { startRing } from "../../support/rings.ts";
import { testInModes } from "./modes.ts";
import { connectLines, type SendLine } from "./resp-client.ts";

const LONG_KEY = "k".repeat(1_025);
const WHOLE_KEY = "k".repeat(700);
const COST = "1.3499999999999998e-05";

async function repliesTo(send: SendLine, lines: string): Promise<string> {
  return (await Promise.all(lines.split("; ").map(send))).join(" ");
}

async function countsAt({ url }: TestNode): Promise<Record<string, number>> {
  const samples = (await request(url, "GET", "/metrics")).text.matchAll(/^concord_redis_limit_refusals_total\{limit="(.*)"\} (\d+)$/gm);
  return Object.fromEntries([...samples].map(([, limit, count]) => [limit!, Number(count)]));
}

async function findingsAt({ url }: TestNode) {
  return findingsIn((await request(url, "GET", "/v1/cluster?history=true")).json);
}

testInModes("floats are rounded to 20 places, as arguments and as stored numbers", async (t, { port }) => {
  const send = await connectLines(t, port);
  t.is(
    await repliesTo(send, `INCRBYFLOAT a ${COST}; INCRBYFLOAT a -6e-21; INCRBYFLOAT a 1e-300`),
    "$0.0000135 $0.00001349999999999999 $0.00001349999999999999",
  );
  t.is(await repliesTo(send, `SET b ${COST}; INCRBYFLOAT b 1; SET b .5; INCRBYFLOAT b +1.`), "+OK $1.0000135 +OK $1.5");
  t.is(await repliesTo(send, `SET b ${COST}; MULTI; INCRBYFLOAT b 1; EXEC; GET b`), "+OK +OK +QUEUED [$1.0000135] $1.0000135");
  t.is(await send(`EVAL return(redis.call('incrbyfloat',KEYS[1],1/3e9)) 1 c`), "$0.00000000033333333333");
  for (const key of ["h", WHOLE_KEY])
    t.is(await repliesTo(send, `HSET ${key} f ${COST}; HINCRBYFLOAT ${key} f ${COST}; HGET ${key} f`), ":1 $0.000027 $0.000027");
  t.is(await repliesTo(send, "ZINCRBY z 1e-25 m; ZINCRBY z 1e-25 m; ZSCORE z m"), "$1e-25 $2e-25 $2e-25");
  t.regex(
    await repliesTo(send, "SET d 1e-25; INCR d; INCRBYFLOAT d .; GET d"),
    /^\+OK -ERR value is not an integer.* -ERR value is not a valid float \$1e-25$/,
  );
});

for (const [set, add, get] of [
  ["SET k", "INCRBYFLOAT k", "GET k"],
  ["HSET k f", "HINCRBYFLOAT k f", "HGET k f"],
] as const) {
  test(`${add} on two nodes counts a rounded number once`, async (t) => {
    const nodes = await CommandNodes.create(2);
    await nodes.run(0, `${set} ${COST}`);
    await nodes.converge();
    for (const at of [0, 1]) await nodes.run(at, `${add} 1`);
    await nodes.converge();
    for (const at of [0, 1]) t.is(Buffer.from((await nodes.run(at, get)) as Uint8Array).toString(), "2.0000135");
  });
}

testInModes("an empty or overlong key is absent for reads and deletions", async (t, { port }) => {
  const send = await connectLines(t, port);
  for (const [database, key] of [
    [0, ""],
    [0, LONG_KEY],
    [3, ""],
    [3, "\xff".repeat(255)],
  ] as const) {
    await repliesTo(send, `SELECT ${database}; SET a 1`);
    const ask = (lines: string) => repliesTo(send, lines.replaceAll("?", key));
    t.is(await ask("GET ?; MGET a ?; EXISTS ? a; TTL ?; HGETALL ?; ZCARD ?"), "nil $ [$1 nil $] :1 :-2 [] :0");
    t.is(await ask("DEL ? a; GETDEL ?; EXPIRE ? 5; SREM ? m; LPOP ?; ZREMRANGEBYRANK ? 0 1"), ":1 nil $ :0 :0 nil $ :0");
    t.is(await ask("WATCH ?; MULTI; GET ?; DEL ?; EXEC"), "+OK +OK +QUEUED +QUEUED [nil $ :0]");
    t.regex(await ask("SET ? 1"), /^-ERR the key/);
    t.is(await ask("DBSIZE"), ":0");
  }
  t.is(await send("EVAL return{#KEYS[1],redis.call('exists',KEYS[1]),redis.call('del',KEYS[1])} 1 "), "[:0 :0 :0]");
});

const VALUE = "v".repeat(2_000);

/** Commands, of which Redis accepts all, and the limit that one of them meets here. */
const REFUSED: readonly (readonly [limit: string, lines: string])[] = [
  ["value-size", `SET a ${VALUE}`],
  ["value-size", `HSET h f ${VALUE}`],
  ["value-size", "SETBIT a 100000 1"],
  ["value-size", "SETRANGE a 100000 x"],
  ["value-size", `MULTI; SET a ${VALUE}; EXEC`],
  ["value-size", "MULTI; SETBIT a 100000 1; EXEC"],
  ["value-size", "EVAL redis.call('setbit','a',100000,1) 0"],
  ["value-size", "EVAL redis.pcall('setbit','a',100000,1) 0"],
  ["key-length", "SET  1"],
  ["key-length", `SET ${LONG_KEY} 1`],
  ["key-length", `SET ${"\xff".repeat(255)} 1`],
  ["key-length", `ZADD ${WHOLE_KEY} 1 m`],
  ["key-policy", "SADD max:a m"],
  ["reply-size", "SRANDMEMBER s -300000"],
  ["number-range", "INCRBY a 9007199254740993"],
  ["number-range", "SET n 9007199254740991; INCR n"],
  ["number-range", "HINCRBYFLOAT h f 1e300"],
  ["name-length", `PUBLISH ${"c".repeat(3_000)} m`],
  ["name-length", `KEYS ${"c".repeat(3_000)}`],
  ["in-transaction", "MULTI; DBSIZE; EXEC"],
  ["in-transaction", "EVAL redis.call('pubsub','numpat') 0"],
  ["unsupported", "GEOADD g 1 1 m"],
  ["unsupported", "CLIENT TRACKING ON"],
  ["unsupported", "CONFIG SET maxmemory 5"],
  ["unsupported", "OBJECT FREQ a"],
  ["unsupported", "BGSAVE"],
  ["database", "SELECT 16; GET a; SELECT 0"],
];

test("each refusal that Redis would not give is counted once, by its limit", async (t) => {
  const node = await startTestNode(t, { valueBytesMax: 1_024, merge: [{ prefix: "max:", policy: "max" }] });
  const send = await connectLines(t, node.port);
  const expected = await countsAt(node);
  await repliesTo(send, "NOSUCH; GET; SET t text; INCR t; INCRBY n x; LPUSH t x; SCAN x; EVAL redis.call('multi') 0");
  for (const [limit, lines] of REFUSED) {
    const replies = await repliesTo(send, lines);
    expected[limit]!++;
    t.deepEqual(await countsAt(node), expected, `${lines.slice(0, 60)}: ${replies}`);
  }
  t.is(await send("EVAL return(redis.pcall('pubsub','numpat').err) 0"), "$ERR PUBSUB is not allowed in a script");
  t.deepEqual(
    node.lines.filter((line) => line.includes("Redis would accept")),
    ["refused SET, which Redis would accept: a value was too large. Raise --max-value on every node, or split the value"],
  );
});

test("doctor names the part of a command that a node lacks", async (t) => {
  const node = await startTestNode(t, {});
  const send = await connectLines(t, node.port);
  for (const [line, name] of [
    ["CLIENT TRACKING ON", "CLIENT TRACKING"],
    ["CLIENT NO-EVICT on", "CLIENT NO-EVICT"],
    ["CONFIG SET maxmemory 5", "CONFIG SET"],
    ["MODULE LIST", "MODULE"],
    ["MEMORY STATS", "MEMORY STATS"],
    ["EVAL redis.setresp(3) 0", "redis.setresp(3)"],
  ] as const) {
    await send(line);
    t.like(await findingsAt(node), [{ what: `${node.name} refused ${name}, which Redis would accept` }], line);
  }
});

testInModes("doctor names a refused command and its remedy, at the client's node", async (t, node) => {
  const send = await connectLines(t, node.port);
  await repliesTo(send, [..."abcd"].map((name) => `RPUSH ${name}${WHOLE_KEY} 1`).join("; "));
  const findings = (await findingsAt(node)).filter(({ what }) => what.includes("Redis"));
  t.like(findings, [{ what: `${node.name} refused RPUSH, which Redis would accept`, isBad: false }]);
  t.is(findings.length, 1);
  t.regex(findings[0]!.text, /^A key was .* 600\. Hash longer names\. It has refused 4 such commands since its start, the last at /);
});

test("a refusal is reported for an hour, and stays in the count", (t) => {
  let nowMs = 0;
  const refusals = new Refusals(() => nowMs, undefined);
  refusals.note("\n", new CommandError("BUSY other scripts keep this node busy; try again", "busy"));
  nowMs = 3_599_000;
  t.like(refusals.ofLastHour(), [{ limit: "busy", last: { command: "a command", atMs: 0 } }]);
  nowMs = 3_601_000;
  t.deepEqual([refusals.ofLastHour(), refusals.byLimit.find(({ limit }) => limit === "busy")!.count], [[], 1]);
});

longTest("large replies, commands and scripts are counted too", async (t) => {
  const node = await startTestNode(t);
  const send = await connectLines(t, node.port);
  await repliesTo(send, `SET a ${"v".repeat(1_000_000)}; MGET${" a".repeat(70)}; EVAL return(string.rep('x',2^27)) 0`);
  await send(`DEL${" a".repeat(100_000)}`).catch(() => undefined);
  t.like(await countsAt(node), { "reply-size": 1, script: 1, "write-size": 1 });
});

longTest("keys of two slots on a ring, and a list without room at one place, are counted too", async (t) => {
  const node = (await startRing(t, 1))[0]!;
  const send = await connectLines(t, node.port);
  await repliesTo(send, "RPUSH list a b; RENAME list other");
  const replies = await Promise.all(Array.from({ length: 4_000 }, () => send("LINSERT list AFTER a x")));
  const refused = replies.filter((reply) => reply.startsWith("-")).length;
  t.not(refused, 0);
  t.like(await countsAt(node), { "cross-slot": 1, "list-position": refused });
});

longTest("nodes converge on concurrent values that are too large to keep together, and the log names the key", async (t) => {
  const valueBytesMax = 8 * 1024 * 1024;
  const open = (port: number) => openProxy(t, port, { fault: { kind: "refuse requests", matching: /^/ } });
  const nodes = await startProxiedCluster(t, 2, open, () => ({ valueBytesMax, timeoutMs: 20_000 }));
  const clients = await Promise.all(nodes.map(({ port }) => connectLines(t, port)));
  for (const [at, send] of clients.entries()) await send(`SET film ${String.fromCharCode(97 + at).repeat(valueBytesMax)}`);
  for (const { proxy } of nodes) proxy.end();
  await until("the nodes agree", () => nodes[0]!.kv.hash() === nodes[1]!.kv.hash(), nodes);
  t.is(await clients[0]!("GETRANGE film 0 1"), "$bb");
  t.regex(nodes.flatMap(({ lines }) => lines).join("\n"), /values of "film" are too large .* moved 1 hidden value/);
});
