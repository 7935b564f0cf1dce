/** Redis commands and Redis Cluster clients on a real ring. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import test from "ava";
import * as fc from "fast-check";
import { Cluster } from "ioredis";
import { createCluster } from "redis";
import { FORWARD_PATH } from "../../../../lib/server/forwarding/calls.ts";
import { findMismatches } from "../../../api/redis/compare.ts";
import { anyProgram } from "../../../api/redis/random-commands.ts";
import { connectLines, connectResp } from "../../../api/redis/resp-client.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { holds } from "../../../support/property.ts";
import { routerOver } from "../../../support/remote-double.ts";
import { startRing, writeAtHolders } from "../../../support/rings.ts";
import { isHolder, PATIENT, requestsTo, serversOf, tagAwayFrom, tagWhere } from "../support.ts";
import { someOf } from "../../../support/explained.ts";

test.serial("random programs get the same replies through a node that holds nothing as from a node's own store", async (t) => {
  // The programs' keys have no tags, so all keys are given one slot.
  const router = routerOver([], () => undefined, { slotOf: () => 0 });
  const [plain, nodes] = await Promise.all([startTestNode(t), startRing(t, 2, () => ({ ...PATIENT, copies: 1, partitions: 1, router }))]);
  const forwarder = nodes.find((node) => !isHolder(node, "a"))!;
  const [expected, actual] = [await connectResp(t, plain.port), await connectResp(t, forwarder.port)];
  for (const client of [expected, actual]) await client("HELLO", "3");
  const property = fc.asyncProperty(anyProgram, async (program) => {
    for (const mismatch of await findMismatches(expected, actual, program))
      assert.fail(JSON.stringify({ ...mismatch, earlier: undefined }));
  });
  await holds(t, property, { numRuns: 15, plugins: [fc.unbiased()] });
});

test.serial("transactions, scripts, databases, WAIT and notifications work on keys of other nodes", async (t) => {
  const nodes = await startRing(t, 3, () => PATIENT);
  const tag = tagAwayFrom(nodes[0]!);
  const [one, other] = await Promise.all([connectLines(t, nodes[0]!.port), connectLines(t, nodes[0]!.port)]);
  const run = (text: string): Promise<string[]> => Promise.all(text.replaceAll("#", tag).split("; ").map(one));
  t.deepEqual(await run("SET a# 1; WAIT 1 0; WAIT 2 50"), ["+OK", ":1", ":1"]);
  t.is((await run("WATCH a#; MULTI; INCR a#; RENAME a# b#; EXEC")).at(-1), "[:2 +OK]");
  await run("WATCH b#");
  await other(`SET b${tag} 5`);
  t.is((await run("MULTI; INCR b#; EXEC")).at(-1), "nil *");
  t.regex((await run("MULTI; SET x 1; SET y 1; EXEC")).at(-1)!, /^-CROSSSLOT /);

  const [sha] = await run("SCRIPT LOAD return(redis.call('INCR',KEYS[1]))");
  t.deepEqual(await run(`EVALSHA ${sha!.slice(1)} 1 b#`), [":6"]);
  t.deepEqual(await run("SELECT 3; GET b#; HSET b# f v; KEYS *; SCAN 0 TYPE hash; MOVE b# 4; DBSIZE; SELECT 4; HGET b# f; SELECT 0"), [
    ...["+OK", "nil $", ":1", `[$b${tag}]`, `[$0 [$b${tag}]]`, ":1", ":0", "+OK", "$v", "+OK"],
  ]);
  const keys = Array.from({ length: 30 }, (_, i) => `k${i}`);
  t.deepEqual(await run(`MSET ${keys.map((key) => `${key} ${key}`).join(" ")}; MGET ${keys.join(" ")}; DEL ${keys.join(" ")}`), [
    ...["+OK", `[${keys.map((key) => `$${key}`).join(" ")}]`, ":30"],
  ]);

  let received = "";
  const subscriber = connect(nodes[0]!.port, "127.0.0.1").on("data", (bytes) => (received += String(bytes)));
  t.teardown(() => subscriber.destroy());
  subscriber.write("CONFIG SET notify-keyspace-events EA\r\nSUBSCRIBE __keyevent@0__:set\r\n");
  await until("the subscription", () => received.includes("subscribe"));
  await nodes[1]!.command(`SET seen${tag} 1`);
  await until("the notification", () => received.includes(`seen${tag}`));
});

test.serial("WATCH on a missing key notices that it was created and deleted, at any holder and after a move", async (t) => {
  const nodes = await startRing(t, 2, () => ({ ...PATIENT, copies: 1 }));
  const key = tagAwayFrom(nodes[0]!);
  const [one, other] = await Promise.all([connectLines(t, nodes[0]!.port), connectLines(t, nodes[0]!.port)]);
  const commit = async (client = one) => (await Promise.all(["MULTI", `EXISTS ${key}`, "EXEC"].map(client))).at(-1);
  const createAndDelete = async () => [await nodes[1]!.command(`SET ${key} 1`), await nodes[1]!.command(`DEL ${key}`)];
  await one(`WATCH ${key}`);
  await nodes[1]!.command(`SET ${key}other 1`);
  t.is(await commit(), "[:0]");

  await one(`WATCH ${key}`);
  await createAndDelete();
  await other(`WATCH ${key}`);
  t.deepEqual([await commit(), await commit(other)], ["nil *", "[:0]"]);

  await one(`WATCH ${key}`);
  await createAndDelete();
  await send(nodes[0]!.url, "POST", "/v1/ring/copies?copies=2");
  await until("the partition to arrive", () => isHolder(nodes[0]!, key));
  t.is(await commit(), "nil *");
});

test.serial("a blocking pop waits at the holder, ends with its client, and goes on at the next holder when that one stops", async (t) => {
  const nodes = await startRing(t, 3, () => PATIENT);
  const [node, key] = [nodes[0]!, tagAwayFrom(nodes[0]!)];
  const [first, second] = await serversOf(nodes, key);
  const untilBlocked = async (holder: TestNode, count: number): Promise<void> => {
    const ask = await connectLines(t, holder.port);
    await until(`${count} clients are blocked`, async () => (await ask("INFO clients")).includes(`blocked_clients:${count}\r`));
  };
  const [popper, pusher] = await Promise.all([connectLines(t, node.port), connectLines(t, node.port)]);
  t.is(await popper(`BLPOP ${key} 0.05`), "nil *");

  const leaving = connect(node.port, "127.0.0.1");
  leaving.write(`BLPOP ${key} 0\r\n`);
  await untilBlocked(first!, 1);
  const popped = popper(`BLPOP ${key} 0`);
  await untilBlocked(first!, 2);
  leaving.destroy();
  await untilBlocked(first!, 1);
  await pusher(`RPUSH ${key} a`);
  t.is(await popped, `[$${key} $a]`);
  t.is(await popper("WAIT 1 0"), ":1");

  const later = popper(`BLPOP ${key} 0`);
  await untilBlocked(first!, 1);
  await first!.stop();
  await untilBlocked(second!, 1);
  await pusher(`RPUSH ${key} b`);
  t.is(await later, `[$${key} $b]`);

  const last = popper(`BLPOP ${key} 0`);
  await untilBlocked(second!, 1);
  await node.stop();
  await untilBlocked(second!, 0);
  t.is(await last, "nil *");
});

test.serial("ioredis and node-redis send each command straight to a holder", async (t) => {
  const nodes = await startRing(t, 3, () => PATIENT);
  const { port } = nodes[0]!;
  const ioredis = new Cluster([{ host: "127.0.0.1", port }], { slotsRefreshTimeout: 60_000 });
  const nodeRedis = await createCluster({ rootNodes: [{ url: `redis://127.0.0.1:${port}` }] }).connect();
  t.teardown(() => (ioredis.disconnect(), nodeRedis.destroy()));
  await ioredis.ping();
  for (let i = 0; i < 40; i++) {
    await ioredis.hset(`user:${i}`, "visits", i);
    t.is(await nodeRedis.hIncrBy(`user:${i}`, "visits", 1), i + 1);
  }
  t.deepEqual(await ioredis.multi().set("{a}1", 1).incr("{a}1").exec(), [
    [null, "OK"],
    [null, 2],
  ]);
  t.is(await nodeRedis.eval("return redis.call('INCR', KEYS[1])", { keys: ["{a}1"] }), 3);
  t.true((await requestsTo(nodes, FORWARD_PATH)) <= 3 * 2, "only the nodes' questions for each other's addresses");
  t.deepEqual([ioredis.nodes("master").length, nodeRedis.masters.length], [3, 3]);
  t.is(
    (await nodeRedis.clusterSlots()).reduce((sum, { from, to }) => sum + to - from + 1, 0),
    16_384,
  );
});

test.serial("CLUSTER describes the same ring on every node, and is unknown without one", async (t) => {
  const [plain, nodes] = await Promise.all([startTestNode(t), startRing(t, 2, () => ({ ...PATIENT, copies: 1 }))]);
  const [lone, one, other] = await Promise.all([plain, ...nodes].map(({ port }) => connectLines(t, port)));
  t.regex(await lone!("CLUSTER SLOTS"), /^-ERR unknown command 'CLUSTER'/);
  t.notRegex(await lone!("COMMAND LIST"), /cluster/i);
  t.regex(await lone!("INFO cluster"), /cluster_enabled:0/);
  t.regex(await one!("INFO cluster"), /cluster_enabled:1/);
  t.is(await one!("CLUSTER SLOTS"), await other!("CLUSTER SLOTS"));
  t.deepEqual([await one!("CLUSTER KEYSLOT 123456789"), await one!("CLUSTER KEYSLOT a{123456789}")], [":12739", ":12739"]);
  const id = (await one!("CLUSTER MYID")).slice(1);
  const line = (await one!("CLUSTER NODES")).slice(1).split("\n")[0]!;
  t.regex(line, new RegExp(`^${id} localhost:${nodes[0]!.port}@\\d+ myself,master - 0 0 0 connected( \\d+-\\d+)+$`));
  const slot = Number((await one!(`CLUSTER KEYSLOT ${tagWhere((tag) => isHolder(nodes[0]!, tag))}`)).slice(1));
  t.true(...someOf([...line.matchAll(/ (\d+)-(\d+)/g)], ([, first, last]) => Number(first) <= slot && slot <= Number(last)));
  t.regex(await other!("CLUSTER SHARDS"), new RegExp(`\\$id \\$${id} \\$port :${nodes[0]!.port} `));
  t.regex(await one!("CLUSTER MEET a 1"), /^-ERR unknown subcommand/);
  t.regex(await one!("HELLO"), /\$mode \$cluster /);
  t.regex(await lone!("HELLO"), /\$mode \$standalone /);
});

test.serial("a standalone client gets all keys from one node, and a cluster client gets each key from exactly one", async (t) => {
  const nodes = await startRing(t, 3, (at) => ({ ...PATIENT, copies: 3, scan: at === 2 ? "slots" : "all" }));
  const clients = await Promise.all(nodes.map(({ port }) => connectLines(t, port)));
  const keys = Array.from({ length: 60 }, (_, n) => `kéy${n}`).sort();
  await writeAtHolders(nodes, keys, "1");
  const keysIn = (reply: string): string[] => [
    ...(Buffer.from(reply, "latin1")
      .toString()
      .match(/kéy\d+/g) ?? []),
  ];
  t.deepEqual([keysIn(await clients[0]!("KEYS *")), await clients[0]!("DBSIZE")], [keys, ":60"]);
  await Promise.all([clients[0]!("READONLY"), clients[1]!("CLUSTER NODES")]);
  for (const line of ["KEYS *", "SCAN 0 COUNT 100"])
    t.deepEqual((await Promise.all(clients.map((client) => client(line)))).flatMap(keysIn).sort(), keys, line);
  for (const client of clients) t.is(await client("DBSIZE"), `:${keysIn(await client("KEYS *")).length}`);
});

test.serial("a node that does not hold the key forwards bit commands and HyperLogLogs, with integers of 64 bits", async (t) => {
  const nodes = await startRing(t, 2, () => ({ ...PATIENT, copies: 1 }));
  const [client, tag] = [await connectLines(t, nodes[0]!.port), tagWhere((one) => !isHolder(nodes[0]!, one))];
  t.is(await client(`BITFIELD b${tag} INCRBY i64 0 9223372036854775807`), "[:9223372036854775807]");
  t.deepEqual([await client(`BITOP NOT n${tag} b${tag}`), await client(`BITCOUNT n${tag}`)], [":8", ":1"]);
  for (const line of [`PFADD p${tag} a b`, `PFADD q${tag} b c`, `PFMERGE p${tag} q${tag}`]) await client(line);
  t.is(await client(`PFCOUNT p${tag}`), ":3");
  t.regex(await client(`PFCOUNT p${tag} ${tagWhere((one) => isHolder(nodes[0]!, one))}`), /^-CROSSSLOT/);
});
