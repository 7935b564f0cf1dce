/** Collections with more than one step may read: whole reads come in pages, searches pause, and the rest is refused first. */
import type { Socket } from "node:net";
import { PassThrough } from "node:stream";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { CommandError, Double, encodeReplies, Pairs, type Reply } from "../../../../lib/api/commands/reply.ts";
import { Output } from "../../../../lib/api/redis/output.ts";
import { REPLY_ITEMS_MAX } from "../../../../lib/core/interface/reply-budget.ts";
import { startTestNode } from "../../../support/nodes.ts";
import { grpcClient } from "../../grpc/support.ts";
import { compared } from "../../../support/explained.ts";

const COUNT = REPLY_ITEMS_MAX + 10;
const NAMES = Array.from({ length: COUNT }, (_, i) => `m${String(i).padStart(6, "0")}`);
const OVER_BUDGET = { message: /one request can read or return at most 250000 values and members/ };

async function clientsOf(t: ExecutionContext, add: (client: Redis, names: string[]) => Promise<unknown>) {
  const { port } = await startTestNode(t);
  const [client, other] = [new Redis(port, "127.0.0.1"), new Redis(port, "127.0.0.1")];
  t.teardown(() => [client, other].forEach((one) => one.disconnect()));
  for (let at = 0; at < COUNT; at += 40_000) await add(client, NAMES.slice(at, at + 40_000));

  /** Fails unless another client is served several times while the command runs. */
  const paused = async <T>(command: Promise<T>): Promise<T> => {
    let turns = 0;
    while ((await Promise.race([command.then(() => "done"), other.ping()])) !== "done") turns++;
    t.true(turns > 2, `${turns} turns`);
    return command;
  };
  return { port, client, paused };
}

test.serial("a long list is read, searched and trimmed while others are served", async (t) => {
  const { port, client, paused } = await clientsOf(t, (one, names) => one.rpush("k", ...names));
  t.is((await paused(client.lrange("k", 3, -2))).join(), NAMES.slice(3, -1).join());
  t.deepEqual(await client.lrange("k", -2, -1), NAMES.slice(-2));
  t.is(await client.lindex("k", -1_000), NAMES.at(-1_000)!);
  t.is(await paused(client.lpos("k", NAMES.at(-2)!)), COUNT - 2);

  await t.throwsAsync(client.multi().lrange("k", 0, -1).del("k").exec(), OVER_BUDGET);
  await t.throwsAsync(client.eval("return #redis.call('LRANGE', 'k', 0, -1)", 0), OVER_BUDGET);
  await t.throwsAsync(client.sort("k", "LIMIT", 0, 1, "ALPHA"), OVER_BUDGET);
  await t.throwsAsync(grpcClient(t, port, "kvstore.proto", "kvstore.KvStore").call("Get", { key: "k" }), OVER_BUDGET);

  t.is(await paused(client.lrem("k", 0, NAMES.at(-1)!)), 1);
  await client.ltrim("k", 2, -3);
  t.deepEqual([await client.llen("k"), await client.lindex("k", 0), await client.lindex("k", -1)], [COUNT - 5, NAMES[2], NAMES.at(-4)]);
});

test.serial("a large sorted set is read in pages, and combinations of it are refused", async (t) => {
  const scored = (name: string): string[] => [String(Number(name.slice(1))), name];
  const { client, paused } = await clientsOf(t, (one, names) => one.zadd("k", ...names.flatMap(scored)));
  const expected = NAMES.slice(0, -2).reverse();
  const reply = await paused(client.zrevrangebyscore("k", "+inf", "-inf", "WITHSCORES", "LIMIT", 2, -1));
  t.is(reply.join(), expected.flatMap((name) => scored(name).reverse()).join());
  t.deepEqual(await client.zrangebyscore("k", 5, 6), NAMES.slice(5, 7));
  const drawn = await client.zrandmember("k", 20_000);
  t.deepEqual([drawn.length, new Set(drawn).size], [20_000, 20_000]);
  t.is(await client.zintercard(2, "k", "k", "LIMIT", 3), 3);
  t.deepEqual(await client.multi().zadd("k", -1, "first").zrank("k", NAMES.at(-200)!).zcount("k", "-inf", "+inf").exec(), [
    [null, 1],
    [null, COUNT - 199],
    [null, COUNT + 1],
  ]);
  for (const name of ["ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE"]) await t.throwsAsync(client.call(name, "to", 1, "k"), OVER_BUDGET);
  await t.throwsAsync(client.zrangestore("to", "k", 0, -1), OVER_BUDGET);
  t.is(await client.exists("to"), 0);
});

test("pages are joined into one map, set or list of pairs, and a reply that cannot be encoded fails alone", async (t) => {
  for (const protocol of [2, 3] as const) {
    const socket = new PassThrough();
    const failed = new CommandError("ERR failed");
    const ignored = { onGrowth: () => undefined, onProgress: () => undefined, onOverflow: () => undefined };
    const output = new Output(socket as unknown as Socket, { ...ignored, onError: () => failed });
    output.protocol = protocol;
    const shapes: ((names: string[]) => Reply)[] = [
      (names) => new Map(names.map((name) => [name, "value"])),
      (names) => new Set(names),
      (names) => new Pairs(names.map((name) => [name, new Double(1.5)])),
    ];
    for (const replyOf of shapes) {
      await output.sendPages(async (onPage) => [["a", "b"], ["c"], []].forEach((names) => onPage(replyOf(names))));
      t.is(String(socket.read(socket.readableLength)), String(encodeReplies([replyOf(["a", "b", "c"])], protocol)));
    }
    for (const reply of [1, [2, Infinity], 3]) output.send(reply);
    output.flush();
    t.is(String(socket.read(socket.readableLength)), ":1\r\n-ERR failed\r\n:3\r\n");
  }
});

test.serial("a hash of few large values is scanned in pages, and is too large to return or copy", async (t) => {
  const { port } = await startTestNode(t);
  const client = new Redis(port, "127.0.0.1");
  t.teardown(() => client.disconnect());
  const value = Buffer.alloc(1_000_000, 0xff);
  for (let i = 0; i < 70; i++) await client.hset("k", i, value);
  const overBytes = { message: /one request can read or return at most 67108864 bytes/ };
  await t.throwsAsync(client.call("HGETALL", "k"), overBytes);
  const fields = new Set<string>();
  for await (const page of client.hscanBufferStream("k") as AsyncIterable<Buffer[]>)
    for (let at = 0; at < page.length; at += 2) fields.add(String(page[at]));
  t.is(fields.size, 70);
  for (let i = 70; i < 135; i++) await client.hset("k", i, value);
  await t.throwsAsync(client.rename("k", "to"), { message: /over 134217728 bytes cannot be renamed.*HSCAN/ });
});

test("a page of keys ends early if their values are large, and KEYS and FLUSHDB still cover all", async (t) => {
  const { port } = await startTestNode(t);
  const client = new Redis(port, "127.0.0.1");
  t.teardown(() => client.disconnect());
  for (let i = 0; i < 20; i++) await client.set(`k${i}`, Buffer.alloc(1_000_000, 0xff));
  const [cursor, keys] = await client.scan(0, "COUNT", 1_000);
  t.not(cursor, "0");
  t.true(...compared(keys.length, "<", 20));
  t.is((await client.keys("*")).length, 20);
  await client.flushdb();
  t.is(await client.dbsize(), 0);
  await client.sadd("s", Buffer.from([0xff]));
  t.deepEqual(await client.sort("s", "GET", "*", "ALPHA"), [null], "a pattern that makes no valid key finds nothing");
});
