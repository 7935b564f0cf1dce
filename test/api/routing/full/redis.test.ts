/** Redis commands on a node whose keys are partly stored elsewhere, over real sockets. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import * as fc from "fast-check";
import { decodeForwardedReply, encodeForwarded } from "../../../../lib/api/commands/routing/forwarded.ts";
import { createCommandRunner } from "../../../../lib/api/commands/runner.ts";
import { Keyspace } from "../../../../lib/core/routing/keyspace.ts";
import type { LocalKv } from "../../../../lib/core/interface/operation.ts";
import { Policies } from "../../../../lib/core/policy/names.ts";
import { startTestNode, until } from "../../../support/nodes.ts";
import { holds } from "../../../support/property.ts";
import { createDouble, routerOver, startRoutedNode } from "../../../support/remote-double.ts";
import { findMismatches } from "../../redis/compare.ts";
import { DIFFERENCES } from "../../redis/differences.ts";
import { anyProgram } from "../../redis/random-commands.ts";
import { connectResp, itemsOf, type Resp, type Send } from "../../redis/resp-client.ts";

/** Sends the commands, separated by semicolons, as one pipeline. */
async function pipeline(send: Send, text: string): Promise<string[]> {
  return (await Promise.all(text.split("; ").map((line) => send(...line.split(" "))))).map(shown);
}

function shown(reply: Resp): string {
  return typeof reply === "string" ? reply : `[${reply.items.map(shown).join(" ")}]`;
}

for (const kind of ["agreed", "ring"] as const) {
  test(`random programs get the same replies from a source of the kind "${kind}" as from a node's own store`, async (t) => {
    const double = createDouble((await startTestNode(t)).kv, kind);
    const [local, routed] = await Promise.all([startTestNode(t), startTestNode(t, { router: routerOver([double], () => double) })]);
    const [expected, actual] = [await connectResp(t, local.port), await connectResp(t, routed.port)];
    for (const send of [expected, actual]) await send("HELLO", "3");
    const property = fc.asyncProperty(anyProgram, async (program) => {
      for (const mismatch of await findMismatches(expected, actual, program)) {
        // A command on a snapshot runs as a transaction, and may word an error as it does there.
        const isWording = kind === "agreed" && DIFFERENCES["error text"]!.explains!(mismatch);
        assert.ok(isWording, JSON.stringify({ ...mismatch, earlier: undefined }));
      }
    });
    await holds(t, property, { numRuns: 25, plugins: [fc.unbiased()] });
    t.is(routed.kv.status().keys, 0);
  });
}

test("MGET, MSET, EXISTS and DEL are split among sources, and listings cover all of them", async (t) => {
  const { node, x } = await startRoutedNode(t);
  const send = await connectResp(t, node.port);
  t.deepEqual(await pipeline(send, "MSET x 1 a 2 y 3 x2 4; SET lock:a 5; MGET y lock:a none x a; EXISTS x x a lock:a yy; DBSIZE; KEYS *"), [
    ...["+OK", "+OK", "[$3 $5 nil $ $1 $2]", ":4", ":5", "[$a $lock:a $x $x2 $y]"],
  ]);
  t.is(x.kv.status().keys, 2);
  const scanned: Resp[] = [];
  for (let cursor: string | undefined; cursor !== "0";) {
    const [next, keys] = itemsOf(await send("SCAN", cursor ?? "0", "COUNT", "2"));
    scanned.push(...itemsOf(keys!));
    cursor = shown(next!).slice(1);
  }
  t.deepEqual(scanned, ["$a", "$lock:a", "$x", "$x2", "$y"]);
  t.deepEqual(await pipeline(send, "DEL y lock:a none a; RANDOMKEY").then(([deleted, key]) => [deleted, key!.slice(0, 2)]), [":3", "$x"]);
  const many = Array.from({ length: 200 }, (_, i) => `lock:${i}`);
  await Promise.all(many.map((key) => send("SET", key, "1")));
  t.is(await send("EXISTS", ...many), ":200");
  t.deepEqual(await pipeline(send, "FLUSHDB; DBSIZE"), ["+OK", ":0"]);
});

test("the budget for replies holds at a holder, and for the parts of a split MGET together", async (t) => {
  const { node } = await startRoutedNode(t);
  const send = await connectResp(t, node.port);
  for (const key of ["a", "x", "lock:a"]) await send("SET", key, "v".repeat(500_000));
  for (const counts of [{ x: 200 }, { a: 130, x: 10 }, { "lock:a": 200 }]) {
    const keys = Object.entries(counts).flatMap(([key, count]) => Array.from({ length: count }, () => key));
    t.regex((await send("MGET", ...keys)) as string, /^-ERR one request can read or return at most/);
  }
});

test("keys that cannot change together get CROSSSLOT, and nothing is written", async (t) => {
  const { node } = await startRoutedNode(t);
  const send = await connectResp(t, node.port);
  for (const text of [
    "MSET lock:a 1 b 2",
    "MSETNX x 1 y 2",
    "RENAME a b",
    "MULTI; SET x 1; SET y 1; EXEC",
    "WATCH lock:a; MULTI; SET a 1; EXEC",
  ])
    t.regex((await pipeline(send, text)).at(-1)!, /^-CROSSSLOT /, text);
  const script = "redis.call('SET', KEYS[1], 1) redis.pcall('SET', ARGV[1], 1) return 1";
  for (const [declared, other] of [
    ["a", "x"],
    ["a", "lock:a"],
    ["lock:a", "a"],
  ] as const)
    t.regex(shown(await send("EVAL", script, "1", declared, other)), /^-CROSSSLOT /, `${declared} ${other}`);
  t.is(await send("DBSIZE"), ":0");
  t.deepEqual((await pipeline(send, "MULTI; SET a{x} 1; PING; RENAME a{x} b{x}; EXEC")).at(-1), "[+OK +PONG +OK]");
});

test("on agreed keys a read is one read, a blind write needs none, and a script fetches what it has not declared", async (t) => {
  const { node, agreed } = await startRoutedNode(t);
  const send = await connectResp(t, node.port);
  const callsOf = async (...words: readonly string[]): Promise<string> => `${shown(await send(...words))} ${agreed.calls.splice(0).join()}`;
  t.is(await callsOf("SET", "lock:a", "lock:b", "NX", "PX", "100000"), "+OK write");
  t.is(await callsOf("GET", "lock:a"), "$lock:b read");
  t.is(await callsOf("INCR", "lock:b"), ":1 read,write");
  t.is(await callsOf("EVAL", "return redis.call('INCR', redis.call('GET', KEYS[1]))", "1", "lock:a"), ":2 read,read,write");
  t.is(await callsOf("DEL", "lock:a", "lock:b"), ":2 write");
});

test("concurrent clients on two nodes each get their own count, and one of them the lock", async (t) => {
  const { node, router } = await startRoutedNode(t);
  const other = await startTestNode(t, { router });
  const clients = await Promise.all(Array.from({ length: 20 }, (_, i) => connectResp(t, (i < 10 ? node : other).port)));
  const counts = await Promise.all(clients.map((send) => send("INCR", "lock:n")));
  t.deepEqual(counts.map(shown).sort(), clients.map((_, i) => `:${i + 1}`).sort());
  const locks = await Promise.all(clients.map((send, i) => send("SET", "lock:l", `${i}`, "NX", "GET")));
  t.is(locks.filter((reply) => reply === "nil $").length, 1);
});

test("commands that wait for one agreed key share a commit, and one that is rejected fails alone", async (t) => {
  const { node, agreed } = await startRoutedNode(t, { valueBytesMax: 100 });
  const all = (lines: readonly string[]): Promise<string[]> => Promise.all(lines.map((line) => node.command(line)));
  const counts = await all(Array.from({ length: 10 }, () => "INCR lock:n"));
  t.deepEqual(
    counts,
    counts.map((_, i) => `(integer) ${i + 1}`),
  );
  t.is(agreed.calls.join(), "read,write,read,write");
  const replies = await all(["a", "b", "c".repeat(200), "d"].map((text) => `APPEND lock:s ${text}`));
  t.deepEqual(
    replies.map((reply) => reply.replace(/^Error.*/, "error")),
    ["(integer) 1", "(integer) 2", "error", "(integer) 3"],
  );
});

test("a command does not join others that have already read its key", async (t) => {
  const { node, agreed } = await startRoutedNode(t);
  const read = agreed.source.read.bind(agreed.source);
  let late: Promise<string> | undefined;
  agreed.source.read = async (keys) => {
    const snapshot = await read(keys);
    if (agreed.calls.length !== 2) return snapshot;
    await agreed.kv.write([{ key: "lock:a", value: Buffer.from("1") }]);
    late = node.command("GETDEL lock:a");
    return snapshot;
  };
  await Promise.all([node.command("GETDEL lock:a"), node.command("GETDEL lock:a")]);
  t.is(await late, '"1"');
});

test("a transaction runs again if a key that it only read changes before the commit", async (t) => {
  const { node, agreed } = await startRoutedNode(t);
  const send = await connectResp(t, node.port);
  await send("SET", "lock:from", "1");
  agreed.calls.length = 0;
  agreed.before = async () => agreed.calls.length === 2 && agreed.kv.write([{ key: "lock:from", value: Buffer.from("2") }]);
  t.deepEqual(await pipeline(send, "COPY lock:from lock:to; GET lock:to"), [":1", "$2"]);
});

for (const [key, holder] of [
  ["lock:a", "agreed"],
  ["x", "x"],
] as const) {
  test(`WATCH, cached scripts and the order of a pipeline work for the key ${key}`, async (t) => {
    const { node, [holder]: double } = await startRoutedNode(t);
    const [send, other] = [await connectResp(t, node.port), await connectResp(t, node.port)];
    await send("WATCH", key);
    await other("SET", key, "1");
    t.is((await pipeline(send, `MULTI; INCR ${key}; EXEC`)).at(-1), "nil *");
    t.is((await pipeline(send, `WATCH ${key}; MULTI; INCR ${key}; EXEC`)).at(-1), "[:2]");
    const sha1 = shown(await send("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")).slice(1);
    t.is(await send("EVALSHA", sha1, "1", key), ":3");
    t.regex(shown(await send("EVALSHA", "0".repeat(40), "1", key)), /^-NOSCRIPT/);

    double.calls.length = 0;
    double.before = () => sleep(double.calls.length === 1 ? 50 : 0);
    t.deepEqual(await pipeline(send, `SET ${key} first; SET ${key} second; GET ${key}`), ["+OK", "+OK", "$second"]);
  });

  test(`a lost answer for ${key} is UNKNOWN and not repeated, and a missing source is UNAVAILABLE`, async (t) => {
    const { node, [holder]: double } = await startRoutedNode(t);
    const send = await connectResp(t, node.port);
    double.losesAnswers = true;
    t.regex(shown(await send("INCR", key)), /^-UNKNOWN /);
    t.regex((await pipeline(send, `MULTI; INCR ${key}; EXEC`)).at(-1)!, /^-UNKNOWN /);
    t.is(await send("GET", key), "$2");
    double.isDown = true;
    for (const line of [`GET ${key}`, `SET ${key} 1`, `MGET a ${key}`, `EXISTS ${key}`, `WATCH ${key}`, "SCAN 0", "DBSIZE", "KEYS *"])
      t.regex((await pipeline(send, line))[0]!, /^-UNAVAILABLE (member e1|node x1) /, line);
    t.regex((await pipeline(send, `DEL a ${key}`))[0]!, /^-UNKNOWN .*split/);
    t.is(await send("SET", "a", "1"), "+OK");
  });
}

test("writers that wait for their turn fail together when the source is missing", async (t) => {
  const { node, agreed } = await startRoutedNode(t);
  agreed.isDown = true;
  const replies = await Promise.all(Array.from({ length: 5 }, () => node.command("INCR lock:n")));
  t.deepEqual(new Set(replies), new Set(["Error: UNAVAILABLE member e1 does not answer"]));
  t.deepEqual(agreed.calls, ["read"]);
  agreed.isDown = false;
  t.is(await node.command("INCR lock:n"), "(integer) 1");
});

test("keyspace notifications include remote keys", async (t) => {
  const { node } = await startRoutedNode(t);
  const socket = connect(node.port, "127.0.0.1").setEncoding("utf8");
  t.teardown(() => socket.destroy());
  let received = "";
  socket.on("data", (text: string) => (received += text));
  socket.write("CONFIG SET notify-keyspace-events EA\r\nSUBSCRIBE __keyevent@0__:set\r\n");
  await until("the subscription is confirmed", () => received.includes("subscribe"));
  for (const key of ["a1", "x1", "lock:1"]) await node.command(`SET ${key} v`);
  await until("the last event arrives", () => received.includes("lock:1"));
  t.regex(received, /a1.*x1.*lock:1/s);
});

test("a holder refuses forwarded keys that it does not store, and never forwards them again", async (t) => {
  const { node, router, y } = await startRoutedNode(t);
  const holder = createCommandRunner({
    kv: node.kv as LocalKv,
    keyspace: new Keyspace(node.kv as LocalKv, [router]),
    policies: new Policies([]),
    nowMs: Date.now,
    toPeers: () => undefined,
  });
  const run = async (...words: readonly string[]) =>
    decodeForwardedReply(
      await holder.runForwarded(
        encodeForwarded({ commands: [words.map((word) => Buffer.from(word))], databases: [0], watched: undefined }),
      ),
    );
  await t.throwsAsync(run("SET", "y", "1"), { code: "elsewhere" });
  t.regex(((await run("EVAL", "redis.call('SET', KEYS[1], 1) return redis.call('GET', 'y')", "1", "a")) as Error).message, /^CROSSSLOT /);
  t.deepEqual([y.calls, node.kv.get("a")], [[], undefined]);
  await t.throwsAsync(holder.runForwarded(Buffer.from("{")), { code: "malformed" });
});
