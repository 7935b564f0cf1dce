/** A node replies as a real redis-server does, apart from the differences that the manual lists. SEED=n replays a run; RUNS=n makes it longer. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { COMMANDS } from "../../../../lib/api/commands/commands.ts";
import { BINARY_KEY_BYTES } from "../../../../lib/core/data/binary-keys.ts";
import { startSteadyVoters, startWithPrimary } from "../../../server/primary/support.ts";
import { ageWithEachBatch, MANY_RESTARTS } from "../../../support/aging.ts";
import { send as request } from "../../../support/http.ts";
import { longTest } from "../../../support/long.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { PATIENCE_MS } from "../../../support/patience.ts";
import { SEED, holds } from "../../../support/property.ts";
import { startRing } from "../../../support/rings.ts";
import { countInSmallSteps } from "../../../support/small-steps.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { findMismatches, startRedisServer } from "../compare.ts";
import { DIFFERENCES, type ClusterKind } from "../differences.ts";
import { SAMPLES } from "../growth-samples.ts";
import { anyBinaryProgram, anyGroupProgram, anyOrderedProgram, anyProgram, anyStreamProgram, KEYS, type Step } from "../random-commands.ts";
import { connectResp, itemsOf, type Send } from "../resp-client.ts";
import { detailsOf } from "../../../support/property-details.ts";

const RUNS = Number(process.env["RUNS"] ?? 100);

/** Returns a function that opens a connection to each server. */
async function startBoth(t: ExecutionContext, options = {}): Promise<(protocol?: string) => Promise<readonly [redis: Send, node: Send]>> {
  const [redisPort, { port }] = await Promise.all([startRedisServer(t), startTestNode(t, options)]);
  return async (protocol = "2") => {
    const both = [await connectResp(t, redisPort), await connectResp(t, port)] as const;
    for (const send of both) await send("HELLO", protocol);
    return both;
  };
}

/** Throws at the first mismatch that is not documented. */
async function assertSame(redis: Send, node: Send, program: readonly Step[], cluster?: ClusterKind): Promise<void> {
  const known = Object.values(DIFFERENCES).filter(({ onlyIn }) => onlyIn === undefined || onlyIn.includes(cluster!));
  for (const mismatch of await findMismatches(redis, node, program)) {
    const difference = known.find(({ explains }) => explains?.(mismatch));
    assert.ok(difference, `undocumented difference: ${JSON.stringify({ ...mismatch, earlier: undefined })}`);
    if (difference.changesState === true) return;
  }
}

const programOf = (text: string): Step[] => [{ kind: "plain", commands: text.split("; ").map((line) => line.split(" ")) }];

for (const protocol of ["2", "3"]) {
  test(`random programs get the same replies in RESP${protocol}`, async (t) => {
    const [redis, node] = await (await startBoth(t))(protocol);
    t.log(`SEED=${SEED}`);
    const property = fc.asyncProperty(anyProgram, (program) => assertSame(redis, node, program));
    await holds(t, property, { seed: SEED + Number(protocol), numRuns: RUNS, plugins: [fc.unbiased()] });
  });

  test(`random programs with lists, sorted sets and databases get the same replies in RESP${protocol}`, async (t) => {
    const [redis, node] = await (await startBoth(t))(protocol);
    const property = fc.asyncProperty(anyOrderedProgram, (program) => assertSame(redis, node, program));
    await holds(t, property, { seed: SEED + Number(protocol), numRuns: RUNS, plugins: [fc.unbiased()] });
  });

  test(`random programs with consumer groups get the same replies in RESP${protocol}`, async (t) => {
    const [redis, node] = await (await startBoth(t))(protocol);
    const property = fc.asyncProperty(anyGroupProgram, (program) => assertSame(redis, node, program));
    await holds(t, property, { seed: SEED + Number(protocol), numRuns: RUNS, plugins: [fc.unbiased()] });
  });

  test(`random programs with streams get the same replies in RESP${protocol}`, async (t) => {
    const [redis, node] = await (await startBoth(t))(protocol);
    const property = fc.asyncProperty(anyStreamProgram, (program) => assertSame(redis, node, program));
    await holds(t, property, { seed: SEED + Number(protocol), numRuns: RUNS, plugins: [fc.unbiased()] });
  });
}

test.serial("random programs with lists and sorted sets get the same replies when every read counts, on a disk", async (t) => {
  t.teardown(countInSmallSteps());
  const [redis, node] = await (await startBoth(t, { folder: await temporaryFolder(t) }))();
  const members = Array.from({ length: 12 }, (_, n) => `RPUSH l ${n} e${n}; ZADD z ${n % 5} m${n}; ZADD y ${-n} m${n}`);
  const first = programOf(members.join("; "));
  const isRead = ([name]: readonly string[]) => /^(?:Z(?:REV)?RAN[GK]|Z(?:LEX)?COUNT|LRANGE|LINDEX)(?!ESTORE)/.test(name!);
  // The third read gets a kept page.
  const readThrice = (step: Step): Step => ({
    ...step,
    commands: step.commands.flatMap((words) => (isRead(words) ? [words, words, words] : [words])),
  });
  const property = fc.asyncProperty(anyOrderedProgram, (program) => assertSame(redis, node, [...first, ...program.map(readThrice)]));
  await holds(t, property, { numRuns: RUNS / 2, plugins: [fc.unbiased()] });
});

test("the test of growth has a sample of each command that Redis documents as O(1) or O(log N)", async (t) => {
  const redis = await connectResp(t, await startRedisServer(t));
  const quick: string[] = [];
  for (const name of COMMANDS.keys()) {
    const docs = itemsOf(itemsOf(await redis("COMMAND", "DOCS", name))[1] ?? "");
    if (/^\$O\((?:1|log)/.test(docs[docs.indexOf("$complexity") + 1] as string)) quick.push(name);
  }
  t.true(quick.includes("ZRANK"));
  t.deepEqual(
    quick.filter((name) => !SAMPLES.some((sample) => sample.split(" ")[0] === name)),
    [],
  );
});

/** Among them are one byte, a key of Spring's default template, and texts that look like the spelling of that byte. */
const BINARY_KEYS: Readonly<Record<string, string>> = {
  a: "\xff",
  b: "f\xfe",
  h: "\xac\xed\0\x05t\0\x03foo",
  s: "\\xff\x80",
  l: `${BINARY_KEY_BYTES}\\xff`,
  z: "{\xc3",
  x: "\xed\xa0\x80\0\r\n",
  p: "\\xff",
};

for (const protocol of ["2", "3"]) {
  test(`random programs with binary keys get the same replies in RESP${protocol}`, async (t) => {
    const renaming = (send: Send): Send => {
      return (...words) => send(...words.map((word) => (Object.hasOwn(BINARY_KEYS, word) ? BINARY_KEYS[word]! : word)));
    };
    const [redis, node] = (await (await startBoth(t))(protocol)).map(renaming);
    const programs = fc.oneof(anyProgram, anyOrderedProgram, anyStreamProgram, anyBinaryProgram);
    const property = fc.asyncProperty(programs, (program) => assertSame(redis!, node!, program));
    await holds(t, property, { seed: SEED + Number(protocol), numRuns: RUNS, plugins: [fc.unbiased()] });
  });
}

test("random programs with bits and HyperLogLogs get the same replies", async (t) => {
  const [redis, node] = await (await startBoth(t))();
  const property = fc.asyncProperty(anyBinaryProgram, (program) => assertSame(redis, node, program));
  await holds(t, property, { numRuns: RUNS, plugins: [fc.unbiased()] });
});

test("random programs get the same replies with a new incarnation for each command, also on keys that many have written", async (t) => {
  ageWithEachBatch(t);
  const [redis, node] = await (await startBoth(t))();
  let last: Promise<unknown> = Promise.resolve();
  const oneByOne: Send = (...words) => {
    const reply = last.then(() => node(...words));
    last = reply;
    return reply;
  };
  const programs = fc.oneof(anyProgram, anyOrderedProgram, anyStreamProgram, anyGroupProgram);
  const after = (past: Step[]) => fc.asyncProperty(programs, (program) => assertSame(redis, oneByOne, [...past, ...program]));
  const writesOf = (n: number) => `INCR a; HINCRBY h f 1; HSET h f${n} 1; SADD s m${n}; RPUSH l ${n}; ZADD z ${n} m${n}; XADD x 0-${n} f 1`;
  const past = Array.from({ length: MANY_RESTARTS }, (_, n) => programOf(writesOf(n + 1))).flat();
  await holds(t, after([]), { numRuns: RUNS, plugins: [fc.unbiased()] });
  await holds(t, after(past), { numRuns: 6, plugins: [fc.unbiased()] });
});

const CORNER_CASES = [
  'MULTI; SET a {"a":1}; SET b {abc}; APPEND b {; EXEC; RENAME b h; COPY h s',
  "WATCH a; SET a 1; MULTI; GET a; EXEC",
  "WATCH a; SET a 1; DEL a; MULTI; EXEC",
  "WATCH a; SET a 1; MULTI; UNWATCH; EXEC; WATCH a; SET a 2; UNWATCH; MULTI; UNWATCH; EXEC",
  "MULTI; SET a 1; WATCH a; MULTI; PING; EXEC; EXEC; DISCARD",
  "SET a 1; SADD s 1; WATCH a s; GETEX a PERSIST; SMOVE s s 1; MULTI; EXEC",
  "SET a 9007199254740991; MULTI; DECRBY a 9007199254740991; DECRBY a 9007199254740990; EXEC",
  "SADD s 1; SPOP s -1; SPOP s 2; SADD s 2",
  "ZADD z 0 a 0 b 0 c 0 \xff; ZRANGEBYLEX z (a +; ZREVRANGEBYLEX z [c - LIMIT 1 1; ZRANGE z + - BYLEX; ZLEXCOUNT z [b [b; ZRANGEBYLEX z a b",
  "ZADD z 0 a 0 b 0 c; ZRANGESTORE y z + (a BYLEX REV; ZREMRANGEBYLEX z - (c; ZRANDMEMBER z -2 WITHSCORES; ZPOPMIN z 0",
  "RPUSH l a b c d; BLPOP m l 0; BRPOP l 0; BLMPOP 0 2 m l RIGHT; BLMOVE l l LEFT LEFT 0; BRPOPLPUSH l m 0; BLPOP l 0.01; BLPOP l -1",
  "ZADD z 1 a 2 b 3 c; BZPOPMIN y z 0; BZPOPMAX z 0; BZMPOP 0 1 z MIN COUNT 5; BRPOPLPUSH l m 0.01; SET a 1; BZPOPMIN a 0",
  "RPUSH l 3 1 2; MSET w1 9 w2 8 w3 7; HSET h2 f x; SORT l; SORT l BY w* GET h*->f GET #; SORT_RO l BY nosort DESC; SORT l LIMIT 1",
  "SELECT 1; WATCH a; SELECT 0; SET a 1; MULTI; SELECT 15; SET a 2; EXEC; GET a; SELECT 1; WATCH a; SET a 1; DEL a; MULTI; SELECT 0; EXEC; GET a",
  "SELECT 1; RPUSH l x y; EVAL return{KEYS[1],redis.call('LPOP',KEYS[1]),redis.call('LMPOP',1,'l','LEFT')} 1 l; SET a 1; RANDOMKEY; SCAN 0",
  "XADD x 1 f 1; XREAD BLOCK 0 STREAMS x 0; XREAD BLOCK 1 STREAMS x y $ 0; XREAD BLOCK -1 STREAMS x 0; MULTI; XREAD BLOCK 0 STREAMS x $; EXEC",
  "XADD x 18446744073709551615-7 f 1; XADD x * f 2; XADD x MAXLEN ~ 0 * f 3; XADD x MAXLEN ~ 5 LIMIT 9 * f 4; XSETID x 1; XREAD STREAMS x >",
  "XGROUP CREATE x g $ MKSTREAM; XGROUP DESTROY x g; EXISTS x; XADD x 1 f 1; XGROUP CREATE x g 0; XREADGROUP GROUP g STREAMS BLOCK 0 STREAMS x >",
  "XGROUP; XGROUP x; XGROUP CREATE x; XINFO GROUPS; XINFO x y; XREAD NOACK STREAMS x 0; XREADGROUP COUNT 1 NOACK STREAMS x >; XGROUP toString x",
  "BITFIELD a SET u63 0 -1 GET i64 0; EVAL return{redis.call('BITFIELD','a','GET','u63',0)[1]/2^60} 0",
  "MSET a 1 b 2; MULTI; DEL a; SADD s 1; MOVE b 1; KEYS *; SCAN 0 TYPE set; EVAL redis.call('DEL','s')return(redis.call('KEYS','*')) 0; SELECT 1; KEYS *; EXEC",
  "RPUSH l x; LPOS l x RANK -9223372036854775807; LPOS l x RANK 9223372036854775808; LRANGE l -9223372036854775808 9223372036854775808",
  "SADD s c a b; SORT s BY nosort STORE l; LRANGE l 0 -1",
  "SADD s 1 2; SSCAN s 0; ZADD z 1 a 2 b; ZSCAN z 0; ZSCAN z 0 MATCH a*",
  "SET a 1; BITCOUNT a -1 -2 x",
  "MSET u\xc3\xbc 1 u\xc3 2 u\xff\xfe 3 v\xff 4; KEYS u*; KEYS u\xc3*; KEYS u\xc3\xbc*; KEYS u\xff?; KEYS *[\xf0-\xff]; SCAN 0 MATCH v*; DBSIZE",
  "SELECT 1; RPUSH \xff x y z; EVAL return{KEYS[1],redis.call('LPOP',KEYS[1]),redis.call('KEYS','*')} 1 \xff; BLPOP \xfe \xff 0; RANDOMKEY; SCAN 0",
  "RPUSH l \xff \xfe; MSET w\xff 2 w\xfe 1; HSET \x80\xfe f x; SORT l BY w* GET \x80*->f GET #; SORT l ALPHA STORE \xfd; LRANGE \xfd 0 -1",
  "HSET h \xff 1 \xfe 2 \xef\xbf\xbd 3; HSCAN h 0 MATCH \xff*; HSCAN h 0 MATCH \xef\xbf\xbd; XADD \xff 1 f 1; XREAD STREAMS \xff 0",
  "EVAL return{_G.string.format('%d',2^40),rawget(_G,'string').format('%d',2^40),_G.redis.call('INCRBY','a',2^50+1)} 0",
  "EVAL return(_G.nothing) 0; EVAL _G.fresh=1 0; EVAL setmetatable(_G,{}) 0; EVAL return(_G._G.KEYS) 1 a; EVAL return{KEYS,ARGV} 1 a 2; EVAL return{KEYS,ARGV} 0",
  `ZADD z 0 ${"a".repeat(192)} 0 ${"a".repeat(192)}b 0 ${"a".repeat(192)}c 0 b; ZREMRANGEBYLEX z (${"a".repeat(192)} (b`,
  "HSET h f 1; SADD s 1; SET a 1; MGET h s a; GET h; STRLEN s; GETRANGE h 0 -1",
  "AUTH default secret; AUTH secret",
  "HMSET h f 1; APPEND h x; SETRANGE h 0 x; GETSET h x; GETDEL h; GETEX h; SET h x GET",
  "SET a 1 NX NX; GETEX a EX 0; SET a 2 EXAT 0; EXPIRE a 100000 NX NX; COPY a b REPLACE DB 0; SMOVE s a x",
];

test("corner cases get the same replies", async (t) => {
  const connect = await startBoth(t);
  for (const protocol of ["2", "3"]) {
    const [redis, node] = await connect(protocol);
    for (const text of CORNER_CASES) await t.notThrowsAsync(assertSame(redis, node, programOf(text)), text);
  }
});

/** The nodes that the client uses in turn. Of three nodes of a ring, two hold a tag's keys, and the third forwards. */
const CLUSTERS: Readonly<Record<ClusterKind, (t: ExecutionContext) => Promise<readonly TestNode[]>>> = {
  "a node with peers": async (t) => (await startCluster(t, 2)).slice(0, 1),
  // What was deleted or has expired then stays on the disk, hidden.
  "a node whose peer is down": async (t) => {
    const nodes = await startCluster(t, 2);
    await until("the nodes have met", () => nodes.every(({ kv }) => kv.status().peers[0]?.inSync === true), nodes);
    await nodes.pop()!.stop();
    return nodes;
  },
  "a follower": async (t) => (await startWithPrimary(t, 2)).slice(1),
  voters: async (t) => (await startSteadyVoters(t)).slice(0, 2),
  "a ring, with one tag": (t) => startRing(t, 3),
  "a ring, without tags": async (t) => (await startRing(t, 3)).slice(0, 1),
};

/** A ring runs a script where its declared keys are, and the random scripts declare none. */
function withOneTag(send: Send): Send {
  return (...words) => {
    // The pattern of `SORT … GET *` names keys too.
    const namesKeys = (word: string, at: number) => [...KEYS, "p", "q"].includes(word) || (word === "*" && words[at - 1] === "GET");
    const tagged = words.map((word, at) => (namesKeys(word, at) ? `{tag}${word}` : word));
    return send(...(words[0] === "EVAL" && words[2] === "0" ? tagged.toSpliced(2, 1, "1", "{tag}") : tagged));
  };
}

/** A script that uses keys of several tags fails, or reads whatever copies its node happens to hold. */
function withoutScripts(program: readonly Step[]): Step[] {
  return program.map((step) => (step.kind === "script" ? { kind: "plain", commands: step.commands } : step));
}

for (const [cluster, start] of Object.entries(CLUSTERS) as [ClusterKind, (typeof CLUSTERS)[ClusterKind]][])
  test.serial(`random programs get the same replies from ${cluster}`, async (t) => {
    const [redisPort, nodes] = await Promise.all([startRedisServer(t), start(t)]);
    const programs = fc.oneof(anyProgram, anyOrderedProgram, anyStreamProgram, anyGroupProgram, anyBinaryProgram);
    for (const [at, { port }] of nodes.entries()) {
      const both = [await connectResp(t, redisPort), await connectResp(t, port)];
      for (const send of both) await send("HELLO", at % 2 === 0 ? "3" : "2");
      const [redis, node] = (cluster === "a ring, with one tag" ? both.map(withOneTag) : both) as [Send, Send];
      const property = fc.asyncProperty(programs, (program) =>
        assertSame(redis, node, cluster === "a ring, without tags" ? withoutScripts(program) : program, cluster),
      );
      await holds(t, property, { seed: SEED + at, numRuns: Math.ceil(RUNS / nodes.length), plugins: [fc.unbiased()] });
      // The next node may use the other holder, whose FLUSHALL spares the writes that have not reached it yet.
      if (cluster === "a ring, with one tag") t.is(await node("WAIT", "1", String(PATIENCE_MS)), ":1");
    }
  });

// Tags would change what the corner cases are about.
for (const cluster of ["a node with peers", "a follower", "voters", "a ring, without tags"] as const)
  longTest(`corner cases get the same replies from ${cluster}`, async (t) => {
    const [redisPort, nodes] = await Promise.all([startRedisServer(t), CLUSTERS[cluster](t)]);
    const [redis, node] = [await connectResp(t, redisPort), await connectResp(t, nodes.at(-1)!.port)];
    for (const text of CORNER_CASES) await t.notThrowsAsync(assertSame(redis, node, programOf(text), cluster), text);
  });

test("a count of database 0 ignores what is hidden in other databases", async (t) => {
  const [{ port, url }] = (await CLUSTERS["a node whose peer is down"](t)) as [TestNode];
  const node = await connectResp(t, port);
  for (const words of programOf("SET a 1; SELECT 1; INCR b; DEL b")[0]!.commands) await node(...words);
  t.like((await request(url, "GET", "/v1/count")).json, { count: 1 });
});

test("shard channels get the same replies", async (t) => {
  const connect = await startBoth(t);
  const lines = [
    "SUNSUBSCRIBE; SUBSCRIBE a; SSUBSCRIBE a; SSUBSCRIBE b; SSUBSCRIBE b; PSUBSCRIBE c*; PUBSUB SHARDCHANNELS a*; PUBSUB CHANNELS",
    "PUBSUB SHARDNUMSUB a c; SPUBLISH c 1; SUNSUBSCRIBE a; UNSUBSCRIBE; SUNSUBSCRIBE; SUNSUBSCRIBE; PUBSUB SHARDCHANNELS",
  ];
  const [redis, node] = await connect("3");
  for (const words of programOf(lines.join("; "))[0]!.commands) t.deepEqual(await node(...words), await redis(...words), words.join(" "));
});

test("the manual lists exactly the differences that this test knows", (t) => {
  const manual = readFileSync("examples/manual/redis-differences.md", "utf8");
  const section = manual.split("\n## ").find((text) => text.startsWith("What differs from Redis"))!;
  const names = [...section.matchAll(/^\| (?!name |-)(.+?) +\|/gm)].map(([, name]) => name!);
  t.deepEqual(names.toSorted(), Object.keys(DIFFERENCES).toSorted());
});

test("each example of a documented difference still differs", async (t) => {
  const connect = await startBoth(t);
  for (const [name, { example, explains }] of Object.entries(DIFFERENCES)) {
    if (example === undefined) continue;
    const commands = programOf(example)[0]!.commands;
    const mismatches = (await findMismatches(...(await connect()), [{ kind: "plain", commands }])).filter(({ words }) =>
      commands.includes(words),
    );
    t.true(
      mismatches.some((mismatch) => explains?.(mismatch) ?? true),
      name,
    );
  }
});

test("a wrong reply is not excused", async (t) => {
  const [redis, node] = await (await startBoth(t))();
  const losesAppends: Send = (name, ...rest) => (name === "APPEND" ? node("STRLEN", rest[0]!) : node(name, ...rest));
  const property = fc.asyncProperty(anyProgram, (program) => assertSame(redis, losesAppends, program));
  const { errorInstance } = await detailsOf(property, { seed: 1, plugins: [fc.unbiased()], endOnFailure: true });
  t.regex(String(errorInstance), /undocumented difference.*APPEND/);
});
