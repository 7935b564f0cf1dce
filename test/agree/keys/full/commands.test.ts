/** Agreed keys in a real etcd through the remaining interfaces: each is written at one node and read at another. */
import { randomUUID } from "node:crypto";
import test, { type ExecutionContext } from "ava";
import { withClient } from "../../../../cmd/cli/client.ts";
import { localBackend, remoteBackend } from "../../../../cmd/commands/console/backends.ts";
import { execute } from "../../../../cmd/commands/console/commands.ts";
import { lesson } from "../../../../cmd/commands/lesson/lesson.ts";
import { renderGuide } from "../../../../cmd/commands/up/guide.ts";
import type { RunningNode, ServeOptions } from "../../../../lib/server/serve.ts";
import { grpcClient } from "../../../api/grpc/support.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { entry, externalStore, openBroker, startAt } from "../../../net/mqtt/support.ts";
import { send } from "../../../support/http.ts";
import { startEtcd, type TestEtcd } from "../../../support/etcd.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { compared } from "../../../support/explained.ts";

let etcd: TestEtcd;
test.before(async () => void (etcd = await startEtcd()));
test.after.always(() => etcd.stop());

const fresh = (): Partial<ServeOptions> => ({
  agree: { endpoints: [etcd.url], namespace: `${randomUUID()}/` },
  merge: ["lock:", "name:"].map((prefix) => ({ prefix, policy: "agreed" })),
});

const untilActive = (t: ExecutionContext, node: RunningNode): Promise<void> =>
  until("the prefixes", async () => (await node.command("EXISTS lock:a name:a")) === "(integer) 0", [node]);

/** The nodes are no peers, so only etcd can carry a key from one to the other. */
async function startTwo(t: ExecutionContext): Promise<[TestNode, TestNode]> {
  const options = fresh();
  const nodes = await Promise.all([startTestNode(t, options), startTestNode(t, options)]);
  for (const node of nodes) await untilActive(t, node);
  return nodes;
}

async function connectTwo(t: ExecutionContext) {
  const [one, two] = await startTwo(t);
  return [await connectLines(t, one.port), await connectLines(t, two.port)] as const;
}

test.serial("WATCH on a missing key notices that it was created and deleted, and ignores other keys", async (t) => {
  const [a, b] = await connectTwo(t);
  const transaction = async (meanwhile: readonly string[]): Promise<string> => {
    await a("WATCH lock:other lock:w");
    for (const line of meanwhile) await b(line);
    return (await Promise.all(["MULTI", "EXISTS lock:w", "EXEC"].map(a))).at(-1)!;
  };
  const noise = Array.from({ length: 70 }, () => "SET lock:noise 1");
  t.is(await transaction(["SET lock:w 1", "DEL lock:w"]), "nil *");
  t.is(await transaction([]), "[:0]");
  t.is(await transaction([...noise, "DEL lock:noise"]), "[:0]");
  t.is(await transaction([...noise, "SET lock:w 1", "DEL lock:w", "SET lock:noise 1"]), "nil *");
});

test.serial("increments of one key from two nodes each get their own sum, and only the stored sum has a matching tag", async (t) => {
  const nodes = await startTwo(t);
  const increment = async ({ keys }: TestNode) =>
    (await keys.write([{ key: "lock:n", value: undefined, increment: 1 }], { withValues: true })).values![0]!;
  const sums = await Promise.all(Array.from({ length: 240 }, (_, at) => increment(nodes[at % 2]!)));
  const byCommand = await Promise.all(Array.from({ length: 240 }, (_, at) => nodes[at % 2]!.command("INCR lock:m")));
  const all = Array.from({ length: 240 }, (_, at) => at + 1);
  for (const texts of [sums.map(({ value }) => Buffer.from(value).toString()), byCommand.map((text) => text.split(" ")[1])])
    t.deepEqual(
      texts.map(Number).sort((x, y) => x - y),
      all,
    );
  const { tag } = (await nodes[0].keys.read(["lock:n"])).values[0]!;
  t.deepEqual(
    sums.filter((sum) => sum.tag === tag).map(({ value }) => Buffer.from(value).toString()),
    ["240"],
  );
});

test.serial("commands and other writes of one key share commits, get distinct sums and keep its expiry", async (t) => {
  const [node] = await startTwo(t);
  await node.command("SET lock:n 0 EX 600");
  const expiry = await node.command("PEXPIRETIME lock:n");
  const add = async (at: number): Promise<number> => {
    if (at % 2 === 0) return Number((await node.command("INCR lock:n")).split(" ")[1]);
    const { values } = await node.keys.write([{ key: "lock:n", value: undefined, increment: 1 }], { withValues: true });
    return Number(Buffer.from(values![0]!.value).toString());
  };
  const revisionNow = async (): Promise<number> => Number((await node.keys.get("lock:n"))!.tag.split("-")[1]);
  const before = await revisionNow();
  const all = Array.from({ length: 40 }, (_, at) => at + 1);
  const sums = await Promise.all(all.map(add));
  t.deepEqual(
    sums.sort((x, y) => x - y),
    all,
  );
  t.true(...compared((await revisionNow()) - before, "<", all.length / 2));
  t.is(await node.command("PEXPIRETIME lock:n"), expiry);
});

test.serial("a prefix is agreed in every database, and each database has its own keys", async (t) => {
  const [a, b] = await connectTwo(t);
  for (const line of ["SET lock:a zero", "SELECT 3"]) await a(line);
  t.deepEqual(
    [await a("SET lock:a three NX"), await a("INCR lock:n"), await b("KEYS *"), await b("DBSIZE")],
    ["+OK", ":1", "[$lock:a]", ":1"],
  );
  await b("SELECT 3");
  t.deepEqual([await b("SET lock:a again NX"), await b("KEYS lock:*"), await b("DBSIZE")], ["nil $", "[$lock:a $lock:n]", ":2"]);
  t.is(await b("EVAL return(redis.call('GET',KEYS[1])) 1 lock:a"), "$three");
  t.deepEqual([await b("MOVE lock:n 0"), await b("FLUSHDB"), await a("DBSIZE")], [":1", "+OK", ":0"]);
  await a("SELECT 0");
  t.is(await a("MGET lock:a lock:n"), "[$zero $1]");
});

test.serial("hashes and sets are stored whole, and lists, sorted sets and field expiry are refused with the reason", async (t) => {
  const [a, b] = await connectTwo(t);
  t.deepEqual((await Promise.all([a("HSETNX lock:h f a"), b("HSETNX lock:h f b")])).sort(), [":0", ":1"]);
  t.deepEqual((await Promise.all([a("HINCRBY lock:h n 1"), b("HINCRBY lock:h n 1")])).sort(), [":1", ":2"]);
  t.is(await a("SADD lock:s x y"), ":2");
  t.deepEqual((await Promise.all([a("SPOP lock:s"), b("SPOP lock:s")])).sort(), ["$x", "$y"]);
  const refused = ["RPUSH lock:l x", "ZADD lock:z 1 x", "HEXPIRE lock:h 100 FIELDS 1 f", "ZUNIONSTORE lock:z 1 lock:s"];
  await a("SADD lock:s x");
  for (const line of refused) t.regex(await a(line), /^-ERR .*agreed/, line);
  t.deepEqual([await b("KEYS *"), await b("HTTL lock:h FIELDS 1 f"), await b("TYPE lock:s")], ["[$lock:h $lock:s]", "[:-1]", "+set"]);
  await a("RPUSH plain x");
  t.regex(await a("RENAME plain lock:l"), /^-CROSSSLOT .*agreed/);
  t.is(await a("BLPOP lock:l 0.01"), "nil *");
});

test.serial("gRPC and the console read and write agreed keys", async (t) => {
  const [one, two] = await startTwo(t);
  const commands = grpcClient(t, one.port, "clusterpb.proto", "clusterpb.ClusterNode");
  const store = grpcClient(t, two.port, "kvstore.proto", "kvstore.KvStore");
  t.like(await commands.call("RunCommand", { command: "INCR", key: "lock:g" }), { number: "1" });
  t.like(await store.call("Get", { key: "lock:g" }), { versions: [{ value: "1", writer_node_id: one.name }] });
  t.like(await store.call("Put", { key: "lock:g", value: "text" }), { success: true });
  t.like(await commands.call("RunCommand", { command: "GET", key: "lock:g" }), { value: Buffer.from("text") });
  await withClient({ node: two.url, "token-file": undefined, "tls-ca": undefined }, async (client, connection) => {
    const backends = [localBackend(one), remoteBackend(client, "two", connection)];
    for (const [writer, reader] of [backends, backends.toReversed()]) {
      t.is((await execute(writer!, "put lock:c two words")).text, "OK");
      t.regex((await execute(reader!, "get lock:c")).text, /^Value: two words, /);
      t.is((await execute(reader!, "setnx lock:c other")).text, "(integer) 0");
      t.is((await execute(reader!, "delete lock:c")).text, "OK");
      t.is((await execute(writer!, "get lock:c")).text, "Key not found.");
    }
  });
});

test.serial("the MQTT bridge neither publishes nor accepts agreed keys", async (t) => {
  const { url } = await openBroker(t);
  const [other, node] = await Promise.all([externalStore(t, url), startAt(t, url, fresh())]);
  await untilActive(t, node);
  for (const line of ["SET lock:a mine", "SET plain 1"]) await node.command(line);
  await other.receives("plain", "1");
  t.deepEqual(
    other.received.map(({ Key }) => Key),
    ["plain"],
  );
  for (const key of ["lock:a", "lock:b", "last"]) await other.publish(entry(key, { value: "theirs", clock: { go: 1 } }));
  await until("the last message", () => node.kv.get("last"));
  t.is(await node.command("MGET lock:a lock:b"), '1) "mine"\n2) (nil)');
  t.is(node.kv.status().keys, 2);
});

test.serial("lesson 12 rejects a lock that was not renewed, and a name that was taken with all nodes up", async (t) => {
  const options = fresh();
  const node = await startTestNode(t, options);
  await untilActive(t, node);
  for (const path of ["locks/lock:report?holder=ada&ttl=600", "kv/name:sun"]) await fetch(`${node.url}/v1/${path}`, { method: "PUT" });
  // A start after the write is no outage during the write.
  const later = await startTestNode(t, options);
  await untilActive(t, later);
  const { stdout } = await runCommand(lesson, ["12", "--check", `--node=${later.url}`]);
  t.regex(stdout, /ada has not renewed lock:report[^]*no node was down when name:sun was written/);
});

test.serial("the hint of concord up leaves the manual's lock free, and a waiter learns what holds a lock", async (t) => {
  const [node, other] = await startTwo(t);
  const take = async (at: RunningNode, path: string) => (await fetch(`${at.url}${path}`, { method: "PUT" })).text();
  const children = [node, other].map(({ port }) => ({ plan: { name: "n", port, url: "", argv: ["--merge=lock:=agreed"] } }));
  const guide = renderGuide(children as never, { shown: "concord" } as never, "", (_style, text) => text);
  const [first, second] = Array.from(guide.matchAll(/curl -X PUT 'localhost:\d+(.*)'/g), ([, path]) => path!);
  t.regex(await take(node, first!), /"fence"/);
  t.regex(await take(other, second!), /is held by worker1, and expires in \d+ s unless it is renewed/);
  t.regex(await take(node, "/v1/locks/lock:report?holder=ada&ttl=600"), /"fence"/);

  await node.command("SET lock:report worker1");
  t.regex(await take(node, "/v1/locks/lock:report?holder=ada&ttl=600"), /never expires: .*concord del/);
  t.regex((await runCommand(lesson, ["12", "--check", `--node=${node.url}`])).stdout, /lock:report holds a value that is no lock/);
});

test.serial("concurrent bit and HyperLogLog writes of agreed keys all count, and a script lists the keys that it writes", async (t) => {
  const clients = await connectTwo(t);
  const lines = [0, 1, 2, 3].flatMap((n) => [`SETBIT lock:bits ${n} 1`, `PFADD lock:seen ${n}`, "BITFIELD lock:field INCRBY u8 0 1"]);
  await Promise.all(lines.map((line, at) => clients[at % 2]!(line)));
  const reads = ["BITCOUNT lock:bits", "PFCOUNT lock:seen", "BITFIELD_RO lock:field GET u8 0"];
  t.deepEqual(await Promise.all(reads.map(clients[0])), [":4", ":4", "[:4]"]);
  const script = "redis.call('RENAME',KEYS[1],KEYS[2])return(redis.call('KEYS','lock:[bn]*'))";
  t.is(await clients[1](`EVAL ${script} 2 lock:bits lock:new`), "[$lock:new]");
});

test.serial("a PUT keeps a hash or a set whose shape it has, as with other keys", async (t) => {
  const [one, two] = await startTwo(t);
  const put = (key: string, body: string, headers = {}, { url } = one) =>
    send(url, "PUT", `/v1/kv/${key}`, { body, headers: { "content-type": "application/json", ...headers } });
  for (const [create, body, type] of [
    ["HSET KEY a 1", '{"b":"2"}', "hash"],
    ["SADD KEY a", '["b"]', "set"],
    ["HSET KEY a 1", '["b"]', "string"],
    ["HSET KEY a 1", "{}", "string"],
    ["SET KEY a", '{"b":"2"}', "string"],
  ] as const)
    for (const key of ["name:k", "plain"])
      for (const isConditional of [false, true]) {
        await one.command(`DEL ${key}`);
        await one.command(create.replace("KEY", key));
        const { etag } = (await send(one.url, "GET", `/v1/kv/${key}`)).headers;
        t.is((await put(key, body, isConditional ? { "if-match": etag } : {})).status, 200);
        const read = await send(one.url, "GET", `/v1/kv/${key}`);
        t.deepEqual([read.headers["concord-type"], read.json], [type, JSON.parse(body)], `${key} after ${create} and ${body}`);
      }

  const writes = Array.from({ length: 40 }, (_, n) => put("name:busy", `{"n":${n}}`, {}, [one, two][n % 2]));
  t.deepEqual(new Set((await Promise.all(writes)).map(({ status }) => status)), new Set([200]), "rival writers do not fail");
});
