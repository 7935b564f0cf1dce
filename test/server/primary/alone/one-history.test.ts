/** With voters, a write that only a cut-off primary holds is discarded. These nodes have real folders, sockets and timers. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { primary as handOver } from "../../../../cmd/commands/primary.ts";
import { status } from "../../../../cmd/commands/status.ts";
import { DATA_FILE } from "../../../../lib/storage/lmdb/probe.ts";
import { VOTERS_FILE } from "../../../../lib/storage/voter-record.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { placesOf } from "../../../support/bytes.ts";
import { send } from "../../../support/http.ts";
import { entry, externalStore, openBroker } from "../../../net/mqtt/support.ts";
import { longTest } from "../../../support/long.ts";
import { until, type TestNode } from "../../../support/nodes.ts";
import { allCount, primaryFirst, primaryStatus, range, startVoters } from "../support.ts";
import { compared } from "../../../support/explained.ts";

function connect(t: ExecutionContext, { port }: TestNode): Redis {
  const redis = new Redis({ host: "127.0.0.1", port, retryStrategy: () => null }).on("error", () => undefined);
  t.teardown(() => redis.disconnect());
  return redis;
}

const hashOf = (node: TestNode): string => node.kv.hash();

function allEqual(nodes: readonly TestNode[]): Promise<void> {
  return until("all copies to be equal", () => new Set(nodes.map(hashOf)).size === 1);
}

/** Cuts the primary off, and has it store a write that it never answers. Resolves with the other voters, the next primary first. */
async function depose(t: ExecutionContext, cluster: Awaited<ReturnType<typeof startVoters>>, write: (redis: Redis) => Promise<unknown>) {
  const [old, ...others] = cluster.nodes;
  const [redis, before] = [connect(t, old), hashOf(old)];
  await redis.eval("return 1", 0);
  cluster.isolate(old);
  await t.throwsAsync(write(redis));
  t.not(hashOf(old), before, "the old primary has not stored the write");
  return primaryFirst(others);
}

const PAY = "if redis.call('SET', 'paid:1', 1, 'NX') then redis.call('INCRBY', 'balance', 10) end";
const SELL = "if tonumber(redis.call('GET', 'stock')) > 0 then redis.call('DECR', 'stock') end";
const LOCK = "if redis.call('EXISTS', 'lock') == 0 then redis.call('HSET', 'lock', ARGV[1], 1) end";
const transfer = (from: string, to: string) => `redis.call('SET', '${from}', 50) redis.call('SET', '${to}', 150)`;

longTest("ranks, counts and pages forget the writes that a rewind discards", async (t) => {
  const cluster = await startVoters(t);
  const [old] = cluster.nodes;
  await connect(t, old).zadd("board", ...range(1_000).flatMap((n) => [n, `m${n}`]));
  const read = () => {
    const board = old.kv.get("board")!.collection!;
    const top = board.slice(0, 2, true).map(({ name }) => String(name));
    return [
      board.rank(Buffer.from("m900")),
      board.countIn({ by: "score", min: { at: 100 } }),
      String(board.slice(500, 500)[0]!.name),
      ...top,
    ];
  };
  const [before] = range(3).map(read);
  await depose(t, cluster, (redis) => redis.zadd("board", 5_000, "m1", 5_001, "new"));
  for (const seen of range(3).map(read)) t.deepEqual(seen, [899, 902, "m501", "new", "m1", "m999"]);
  cluster.heal();
  await allEqual(await allCount(cluster.nodes));
  t.deepEqual([before, read()], [[900, 900, "m500", "m999", "m998", "m997"], before]);
});

longTest("an unanswered payment, sale, transfer, lock, update and move of a job leave no trace", async (t) => {
  const cluster = await startVoters(t);
  const [old] = cluster.nodes;
  const first = connect(t, old);
  await first.mset("balance", 100, "stock", 1, "a", 100, "b", 100, "c", 100, "session", "open");
  await first.rpush("waiting", "job");
  const rest = "redis.call('SET', 'session', 'renewed', 'XX') redis.call('LMOVE', 'waiting', 'active', 'LEFT', 'RIGHT')";
  const [next] = await depose(t, cluster, (redis) => redis.eval([PAY, SELL, transfer("a", "b"), LOCK, rest].join(" "), 0, "old"));

  const redis = connect(t, next);
  await redis.eval([PAY, SELL, transfer("a", "c"), LOCK].join(" "), 0, "new");
  await redis.del("session", "waiting");
  cluster.heal();
  await allEqual(await allCount(cluster.nodes));
  t.deepEqual(await redis.mget("balance", "stock", "a", "b", "c", "session"), ["110", "0", "50", "100", "150", null]);
  t.deepEqual([await redis.hkeys("lock"), await redis.exists("active")], [["new"], 0]);

  const { discardedWrites } = (await primaryStatus(old)).voters!;
  t.true(...compared(discardedWrites, ">", 0));
  t.regex(old.lines.join("\n"), new RegExp(`discarded writes that no majority had confirmed: ${discardedWrites}, for example to "`));
  t.regex((await send(old.url, "GET", "/metrics")).text, new RegExp(`^concord_discarded_writes_total ${discardedWrites}$`, "m"));
  t.regex((await runCommand(status, [`--node=${old.url}`])).stdout, new RegExp(`discarded +${discardedWrites} of this node's writes`));
});

longTest("a large deletion is whole or absent on the next primary", async (t) => {
  const cluster = await startVoters(t);
  const members = range(30_000).map(String);
  const first = connect(t, cluster.nodes[0]);
  for (const key of ["kept", "deleted"]) await first.sadd(key, members);
  const [next, other] = await depose(t, cluster, (redis) => redis.del("kept"));
  cluster.heal();
  await allEqual(await allCount(cluster.nodes));

  const [deleter, reader] = [connect(t, next), connect(t, other)];
  t.is(await reader.scard("kept"), members.length);
  const deleted = deleter.del("deleted").catch(() => undefined);
  await until("the set to be hidden", async () => (await reader.exists("deleted")) === 0);
  cluster.isolate(next);
  await deleted;
  const [last] = await primaryFirst([cluster.nodes[0], other]);
  t.is(await connect(t, last).scard("deleted"), 0);
  cluster.heal();
  await allEqual(await allCount(cluster.nodes));
  t.deepEqual([await connect(t, last).scard("kept"), last.kv.status().keys], [members.length, 1]);
});

longTest("a voter that has lost its record is still rewound, and one with a damaged record is refilled", async (t) => {
  const cluster = await startVoters(t);
  const [old] = cluster.nodes;
  const value = "a value that is easy to find";
  await connect(t, old).set("k", value);
  const [next, other] = await depose(t, cluster, (redis) => redis.del("k"));
  await old.stop();
  rmSync(join(cluster.folderOf(old.name), VOTERS_FILE));
  cluster.heal();
  const rewound = await cluster.start(old.name);
  await allEqual(await allCount([rewound, next, other]));
  t.is((await primaryStatus(rewound)).voters!.discardedWrites, 1);

  await next.stop();
  const file = join(cluster.folderOf(next.name), DATA_FILE);
  const bytes = readFileSync(file);
  for (const at of placesOf(bytes, value)) bytes[at]! ^= 1;
  writeFileSync(file, bytes);
  const refilled = await cluster.start(next.name);
  await allEqual(await allCount([rewound, refilled, other]));
  t.regex(refilled.lines.join("\n"), /damage/);
  t.is(await connect(t, refilled).get("k"), value);
});

test.serial("a follower writes through the primary, and an embedding program reads its own writes there", async (t) => {
  const { nodes } = await startVoters(t, 4);
  const [primary, ...followers] = nodes;
  for (const { kv, url, name } of followers) {
    await kv.write([{ key: name, value: Buffer.from("1") }]);
    t.is(kv.get(name)?.writer, primary.name);
    await kv.write([{ key: name, value: undefined, collection: { type: "set", changes: [], replaces: true } }]);
    t.is(kv.get(name), undefined);
    t.is((await send(url, "POST", "/replicate", { body: JSON.stringify({ key: `${name}:base`, value: 1 }) })).status, 200);
    await kv.refresh(`${name}:base`, { copies: 4 });
    t.is(kv.get(`${name}:base`)?.writer, primary.name);
  }
  await allEqual(nodes);
});

longTest(
  "the MQTT bridge of a voter that is cut off keeps external writes for later, and never publishes a write that is discarded",
  async (t) => {
    const { url } = await openBroker(t);
    const other = await externalStore(t, url);
    // Only one node has the broker, or it would be a way around the cut.
    const { nodes, isolate, heal } = await startVoters(t, 3, (at) => (at === 0 ? { mqtt: url } : {}));
    if (nodes[0].name !== "node1") t.is((await runCommand(handOver, ["node1", `--node=${nodes[0].url}`])).exitCode, 0);
    const [old, ...others] = await primaryFirst(nodes);
    const holds = ({ kv }: typeof old, key: string, text: string): boolean => Buffer.from(kv.get(key)?.value ?? []).includes(text);
    await old.command("SET job first");
    await other.receives("job", "first");

    isolate(old);
    t.not(await old.command("SET job discarded").catch(String), "OK");
    t.true(holds(old, "job", "discarded"));
    await other.publish(entry("town", { value: "Bern", clock: { n1: 1 } }));
    const [next] = await primaryFirst(others);
    t.is(await next.command("SET job second"), "OK");
    heal();
    await until("the same data on all", () => nodes.every((node) => holds(node, "job", "second") && holds(node, "town", "Bern")));
    await other.receives("job", "second");
    t.notRegex(JSON.stringify(other.received), /discarded/);
  },
);

longTest("the MQTT bridge of a follower publishes a write only once a majority of the voters has it", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  // The member that does not vote is no majority with the primary, like one follower among five voters.
  const { nodes, isolate, heal } = await startVoters(t, 4, (at) => ({ failoverMs: 30_000, ...(at === 3 && { mqtt: url }) }));
  const [primary, ...followers] = nodes;
  const bridge = followers.find(({ name }) => name === "node4")!;
  await primary.command("SET job first");
  await other.receives("job", "first");

  isolate(...followers.filter((node) => node !== bridge));
  const written = primary.command("SET job second");
  await until("the bridge has the write", () => String(bridge.kv.get("job")?.value) === "second");
  await until("it has taken up the key", async () => (await send(bridge.url, "GET", "/status")).json.mqtt.waiting === 0);
  await other.publish(entry("marker", { value: "later", clock: { n1: 1 } }));
  await other.receives("marker", "later");
  t.notRegex(JSON.stringify(other.received), /second/);
  heal();
  t.is(await written, "OK");
  await other.receives("job", "second");
});
