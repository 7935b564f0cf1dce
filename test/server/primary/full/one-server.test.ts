/** A healthy cluster with a primary behaves as one server, through every node and interface. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import test, { type ExecutionContext } from "ava";
import * as fc from "fast-check";
import { localBackend } from "../../../../cmd/commands/console/backends.ts";
import { execute } from "../../../../cmd/commands/console/commands.ts";
import { FORWARD_PATH } from "../../../../lib/server/forwarding/calls.ts";
import { grpcClient } from "../../../api/grpc/support.ts";
import { findMismatches } from "../../../api/redis/compare.ts";
import { anyProgram } from "../../../api/redis/random-commands.ts";
import { connectLines, connectResp } from "../../../api/redis/resp-client.ts";
import { useEveryRoute } from "../../../api/routing/every-route.ts";
import { entry, externalStore, openBroker } from "../../../net/mqtt/support.ts";
import { openProxy } from "../../../support/proxy.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { holds } from "../../../support/property.ts";
import { startRing } from "../../../support/rings.ts";
import { put, requestsTo, watchAt } from "../../forwarding/support.ts";
import { PRIMARY, range, startBehindProxies, startWithPrimary } from "../support.ts";
import { compared } from "../../../support/explained.ts";

const CLUSTERS: Readonly<Record<string, (t: ExecutionContext) => Promise<TestNode[]>>> = {
  "three nodes": (t) => startWithPrimary(t, 3),
  "two nodes": (t) => startWithPrimary(t, 2),
  "a ring of four": (t) => startRing(t, 4, () => ({ ...PRIMARY, copies: 3 })),
};

for (const [name, start] of Object.entries(CLUSTERS))
  test.serial(`${name}: each job, number and name goes to one client, and reads see every acknowledged write`, async (t) => {
    const nodes = await start(t);
    const clients = await Promise.all(nodes.map(({ port }) => connectLines(t, port)));
    const workers = await Promise.all(nodes.map(({ port }) => connectLines(t, port)));
    const through = (at: number) => clients[at % clients.length]!;

    const ran: string[] = [];
    const working = workers.map(async (worker) => {
      for (let job = await worker("BRPOP jobs 0"); !job.includes("stop"); job = await worker("BRPOP jobs 0")) ran.push(job);
    });
    for (const job of range(40)) await through(job)(`LPUSH jobs ${job}`);
    await through(0)(`LPUSH jobs${" stop".repeat(workers.length)}`);
    await Promise.all(working);
    t.deepEqual(
      ran.sort(),
      range(40)
        .map((job) => `[$jobs $${job}]`)
        .sort(),
    );

    const numbers = await Promise.all(range(60).map((at) => through(at)("INCR n")));
    t.deepEqual(
      numbers.sort(),
      range(60)
        .map((at) => `:${at + 1}`)
        .sort(),
    );

    for (const race of range(12)) {
      const set = await Promise.all(clients.map((client) => client(`SET nx${race} 1 NX`)));
      t.is(set.filter((reply) => reply === "+OK").length, 1);
      const options = { body: "1", headers: { "if-none-match": "*" } };
      const answers = await Promise.all(nodes.map(({ url }) => send(url, "PUT", `/v1/kv/name${race}`, options)));
      t.is(answers.filter(({ status }) => status !== 412).length, 1);
      await through(race)(`SET seen${race} ${race}`);
      t.deepEqual(new Set(await Promise.all(clients.map((client) => client(`GET seen${race}`)))), new Set([`$${race}`]));
      t.is(await through(race + 1)("DBSIZE"), `:${1 + 3 * (race + 1)}`);
    }

    for (const [at, client] of clients.entries()) {
      const lines = range(20).flatMap((i) => [`SET {p}a${at} ${i}`, `RPUSH {p}l${at} ${i}`, `GET {p}a${at}`, `INCR other${at}`]);
      const expected = range(20).flatMap((i) => ["+OK", `:${i + 1}`, `$${i}`, `:${i + 1}`]);
      t.deepEqual(await Promise.all(lines.map(client)), expected);
    }
  });

test.serial("every route and random programs get the same replies on the primary and on a follower as on a lone node", async (t) => {
  const [plain, nodes] = await Promise.all([startTestNode(t), startWithPrimary(t, 2)]);
  const expected = await connectResp(t, plain.port);
  await expected("HELLO", "3");
  for (const [at, node] of nodes.entries()) {
    const logs = await Promise.all([plain, node].map(({ url }) => useEveryRoute(url, `{t}${at}`)));
    // A lone node has no other copies to count.
    const [alone, routed] = logs.map((log) => log.filter((line) => !/^\w+ (?:\S+[rw]=2:|\/v1\/why)/.test(line)));
    t.deepEqual(
      routed!.map((line) => line.replace(/"copies":[23]/, '"copies":1')),
      alone,
    );
  }
  for (const node of nodes) {
    const actual = await connectResp(t, node.port);
    await actual("HELLO", "3");
    const property = fc.asyncProperty(anyProgram, async (program) => {
      for (const mismatch of await findMismatches(expected, actual, program))
        assert.fail(JSON.stringify({ ...mismatch, earlier: undefined }));
    });
    await holds(t, property, { numRuns: 5, plugins: [fc.unbiased()] });
  }
});

test.serial("scripts, transactions, cursors, WAIT and notifications work across the followers", async (t) => {
  const nodes = await startWithPrimary(t, 3);
  const [atPrimary, a, b] = await Promise.all([0, 1, 2].map((at) => connectLines(t, nodes[at]!.port)));
  const script = "return(redis.call('incr',KEYS[1])+redis.call('incr','undeclared'))";
  const sha = createHash("sha1").update(script).digest("hex");
  t.regex(await b!(`EVALSHA ${sha} 1 k`), /^-NOSCRIPT No matching script/);
  t.is(await a!(`SCRIPT LOAD ${script}`), `$${sha}`);
  t.deepEqual([await b!(`SCRIPT EXISTS ${sha}`), await b!(`EVALSHA ${sha} 1 k`)], ["[:1]", ":2"]);
  await atPrimary!("SCRIPT FLUSH");
  t.is(await a!(`EVALSHA ${sha} 1 k`), ":4", "the node that has the text sends it again");
  t.is(await b!("EVAL return(redis.call('get','k')) 0"), "$2");
  await atPrimary!("SCRIPT FLUSH");
  t.is((await Promise.all(["MULTI", "SET x 1", `EVALSHA ${sha} 1 k`, "PING", "EXEC"].map(a!))).at(-1), "[+OK :6 +PONG]");

  for (const [change, reply] of [
    ["SET x 2", "nil *"],
    ["GET x", "[+OK]"],
    ["EVAL redis.call('set','gone',1);redis.call('del','gone') 0", "[+OK]"],
  ]) {
    await a!("WATCH x gone");
    await b!(change!);
    t.is((await Promise.all(["MULTI", "SET y 1", "EXEC"].map(a!))).at(-1), reply!, change);
  }

  const [, cursor] = /^\[\$(\d+) \[\$k \$undeclared\]\]$/.exec(await a!("SCAN 0 COUNT 2")) ?? [];
  t.is(await b!(`SCAN ${cursor} COUNT 10`), "[$0 [$x $y]]");
  t.is(await b!("KEYS *"), "[$k $undeclared $x $y]");
  t.deepEqual([await a!("SET w 1"), await a!("WAIT 2 0")], ["+OK", ":2"]);
  t.deepEqual([await a!("SELECT 3"), await a!("SET k 3"), await b!("FLUSHDB"), await a!("GET k")], ["+OK", "+OK", "+OK", "$3"]);
  t.deepEqual([await atPrimary!("DBSIZE"), await b!("FLUSHALL"), await a!("DBSIZE")], [":0", "+OK", ":0"]);

  const watches = await Promise.all(nodes.map((node) => watchAt(t, node)));
  await b!("SET watched 1");
  await until("every watch has the change", () => watches.every((lines) => lines.includes("put watched")), nodes);
});

test.serial("a pipeline travels as one call, and a script by its SHA", async (t) => {
  const [primary, follower] = await startBehindProxies(t, 2, (port) => openProxy(t, port));
  const client = await connectLines(t, follower.port);
  const script = `return(redis.call('incr',KEYS[1]))--${"x".repeat(50_000)}`;
  const sha = (await client(`SCRIPT LOAD ${script}`)).slice(1);
  const requests = await requestsTo([primary], FORWARD_PATH);
  primary.proxy.resetCounts();
  const lines = range(50).flatMap((at) => [`EVALSHA ${sha} 1 n`, `SET k ${at}`, "GET k"]);
  t.deepEqual(
    await Promise.all(lines.map(client)),
    range(50).flatMap((at) => [`:${at + 1}`, "+OK", `$${at}`]),
  );
  t.true(...compared((await requestsTo([primary], FORWARD_PATH)) - requests, "<", 50));
  t.true(...compared(primary.proxy.counts.up, "<", 10 * script.length));

  const mixed = await Promise.all(["SET k 1", "INCRBY k x", "LPOP k", "GET k"].map(client));
  t.regex(mixed.join("\n"), /^\+OK\n-ERR .*\n-WRONGTYPE .*\n\$1$/, "an error concerns only its command");

  await client(`SET large ${"x".repeat(600_000)}`);
  const replies = await Promise.all(
    range(4)
      .flatMap(() => ["GET large", "INCR n"])
      .map(client),
  );
  t.deepEqual(
    replies.map((reply) => reply.slice(0, 3)),
    [51, 52, 53, 54].flatMap((n) => ["$xx", `:${n}`]),
    "in several calls",
  );
});

test.serial("gRPC, the console, embedding programs, locks, r and w go to the primary", async (t) => {
  const nodes = await startWithPrimary(t, 3);
  const [primary, a, b] = nodes as [TestNode, TestNode, TestNode];
  const [writer, reader] = [a, b].map(({ port }) => grpcClient(t, port, "kvstore.proto", "kvstore.KvStore"));
  await writer!.call("Put", { key: "grpc", value: "v" });
  t.is((await reader!.call("Get", { key: "grpc" })).versions[0].value, "v");
  const typed = await Promise.all(nodes.map(async (node) => (await execute(localBackend(node), "incr n")).text));
  t.deepEqual(typed.sort(), ["(integer) 1", "(integer) 2", "(integer) 3"]);

  for (const api of ["kv", "keys"] as const) {
    const outcomes = await Promise.allSettled(nodes.map((node) => node[api].write([{ ...put(api), condition: { kind: "absent" } }])));
    t.is(outcomes.filter(({ status }) => status === "fulfilled").length, 1);
    t.is((await b.keys.get(api))?.writer, primary.name);
  }
  await a.kv.write([put("own")]);
  t.truthy(a.kv.get("own"));

  const locks = await Promise.all(nodes.map(({ url, name }) => send(url, "PUT", `/v1/locks/report?holder=${name}&ttl=600`)));
  t.deepEqual(locks.map(({ status }) => status).sort(), [200, 412, 412]);
  t.is((await send(a.url, "PUT", "/v1/kv/all?w=3", { body: "1" })).json.copies, 3);
  t.is((await send(b.url, "GET", "/v1/kv/all?r=3")).text, "1");

  const checks = await Promise.all([...nodes, await startTestNode(t)].map(({ url }) => send(url, "GET", "/primary")));
  t.deepEqual(
    checks.map(({ status }) => status),
    [200, 503, 503, 404],
  );
});

test.serial("the MQTT bridge writes at the primary and publishes its writes, whichever node has the role", async (t) => {
  const { url } = await openBroker(t);
  const other = await externalStore(t, url);
  const nodes = await startWithPrimary(t, 2, () => ({ mqtt: url }));
  await Promise.all(nodes.map(({ ready }) => ready));
  for (const [at, { name, keys }] of nodes.entries()) {
    if (at > 0) t.is((await send(nodes[0].url, "POST", `/v1/primary?to=${name}`)).status, 200);
    for (const version of [1, 2]) await other.publish(entry(`theirs${at}`, { value: `v${version}`, clock: { n1: version } }));
    await until("the second version", async () => String((await keys.get(`theirs${at}`))?.value) === '"v2"', nodes);
    t.like(await keys.get(`theirs${at}`), { writer: name, siblings: 1 });
    await nodes[1 - at]!.command(`SET ours${at} 1`);
    await other.receives(`ours${at}`, "1");
  }
});
