/** The SENTINEL commands and events of nodes with a primary. test/interop/failover.ts runs real clients through a crash. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import { eventsBetween } from "../../../../lib/api/redis/sentinel/events.ts";
import type { Instance, Topology } from "../../../../lib/api/redis/sentinel/topology.ts";
import { createCronTicker } from "../../../../lib/runtime/cron.ts";
import type { ServeOptions } from "../../../../lib/server/serve.ts";
import { startCluster, startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { freePorts } from "../../../support/ports.ts";
import { certificatesFor, clusterKeyFile, READ_TOKEN, tokenFile, WRITE_TOKEN } from "../../../support/secrets.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { startRedisServer } from "../compare.ts";
import { connectLines, connectResp, itemsOf, type Resp } from "../resp-client.ts";
import { including } from "../../../support/explained.ts";

/** No node takes over because the machine is slow. The Sentinel notices changes of the followers at a tick. */
const PRIMARY = { primary: "jobs", failoverMs: 60_000, timeoutMs: 60_000, createTicker: createCronTicker } satisfies Partial<ServeOptions>;

function connectIoredis(t: ExecutionContext, options: Omit<Redis["options"], "replyMapping">): Redis {
  const client = new Redis(options);
  t.teardown(() => client.disconnect());
  return client;
}

/** Resolves when every node knows all others and names the same primary, which comes first. */
async function startWithPrimary(
  t: ExecutionContext,
  count: number,
  each = (_at: number): Partial<ServeOptions> => ({}),
): Promise<TestNode[]> {
  const nodes = await startCluster(t, count, (at) => ({ ...PRIMARY, ...each(at) }));
  const sends = await Promise.all(nodes.map(({ port }) => connectLines(t, port)));
  let port = 0;
  const isSettled = async (): Promise<boolean> => {
    const infos = await Promise.all(sends.map((send) => send("SENTINEL GET-MASTER-ADDR-BY-NAME jobs")));
    const quorums = await Promise.all(sends.map((send) => send("SENTINEL CKQUORUM jobs")));
    port = Number(/\$localhost \$(\d+)/.exec(infos[0]!)?.[1]);
    const roles = await Promise.all(sends.map((send) => send("INFO replication")));
    const hasPrimary = roles.some((role) => role.includes("concord_role:primary"));
    return hasPrimary && new Set(infos).size === 1 && quorums.every((quorum) => quorum.startsWith(`+OK ${count} `));
  };
  await until("all nodes to name one primary", isSettled, nodes);
  return nodes.toSorted((a, b) => Number(b.port === port) - Number(a.port === port));
}

/** A real Sentinel that knows one replica and one other Sentinel. Resolves with its port and its master's. */
async function startRedisSentinel(t: ExecutionContext): Promise<readonly [sentinel: number, master: number]> {
  const [master, other] = [await startRedisServer(t), await startRedisServer(t)];
  const file = join(await temporaryFolder(t), "sentinel.conf");
  const lines = [
    `monitor jobs 127.0.0.1 ${master} 1`,
    `known-replica jobs 127.0.0.1 ${other}`,
    `known-sentinel jobs 127.0.0.1 ${other} ${"a".repeat(40)}`,
  ];
  await writeFile(file, lines.map((line) => `sentinel ${line}\n`).join(""));
  return [await startRedisServer(t, [file, "--sentinel"]), master];
}

/** The wire types of a reply, and the text of an error or a null. A description becomes an object with a type for each field. */
function shapeOf(reply: Resp): unknown {
  if (typeof reply === "string") return /^(?:-|nil)/.test(reply) ? reply : reply[0];
  const { type, items } = reply;
  if (items[0] !== "$name") return { type, ...items.map(shapeOf), length: items.length };
  return { type, ...Object.fromEntries(items.flatMap((item, at) => (at % 2 === 0 ? [[item, shapeOf(items[at + 1]!)]] : []))) };
}

function fieldsOf(description: Resp): Record<string, string> {
  const words = itemsOf(description).map((item) => (item as string).slice(1));
  return Object.fromEntries(words.flatMap((word, at) => (at % 2 === 0 ? [[word, words[at + 1]!]] : [])));
}

test.serial("replies have the types of a real Sentinel's, and only fields that it has, in RESP2 and RESP3", async (t) => {
  const [[sentinelPort, masterPort], [, follower]] = await Promise.all([startRedisSentinel(t), startWithPrimary(t, 2)]);
  const replicaPort = await startRedisServer(t, ["--replicaof", "127.0.0.1", String(masterPort)]);
  const named = ["get-master-addr-by-name", "master", "replicas", "slaves", "sentinels"];
  const lines = [
    ...["masters", "myid", "nonsense", "master", "masters jobs", "failover other", "ckquorum other"],
    ...named.flatMap((word) => [`${word} jobs`, `${word} JOBS`]),
  ];
  for (const protocol of ["2", "3"]) {
    const ports = [sentinelPort, replicaPort, follower!.port];
    const [real, replica, own] = await Promise.all(ports.map((port) => connectResp(t, port)));
    for (const send of [real, replica, own]) await send!("HELLO", protocol);
    for (const line of lines) {
      const words = line.replace(/^\S+/, (word) => word.toUpperCase()).split(" ");
      const [expected, actual] = [shapeOf(await real!("SENTINEL", ...words)), shapeOf(await own!("SENTINEL", ...words))];
      t.like({ shape: expected }, { shape: actual }, line);
    }
    t.deepEqual(shapeOf(await own!("ROLE")), shapeOf(await replica!("ROLE")));
    t.deepEqual(new Set(itemsOf(await own!("SENTINEL", "HELP")).map(shapeOf)), new Set(["+"]));
  }
});

test.serial("every node describes the same cluster, and calls itself a master in INFO", async (t) => {
  const nodes = await startWithPrimary(t, 3);
  const [primary, ...followers] = nodes.map(({ port }) => String(port));
  const ids = new Map<string, Resp>();
  for (const { port } of nodes) ids.set(String(port), await (await connectResp(t, port))("SENTINEL", "MYID"));
  for (const [port] of ids) {
    const send = await connectResp(t, Number(port));
    const list = async (word: string) => itemsOf(await send("SENTINEL", word, "jobs")).map(fieldsOf);
    t.deepEqual(itemsOf(await send("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "jobs")), ["$localhost", `$${primary}`]);
    const counts = { "num-slaves": "2", "num-other-sentinels": "2", "down-after-milliseconds": "60000" };
    t.like(fieldsOf(await send("SENTINEL", "MASTER", "jobs")), { name: "jobs", port: primary, flags: "master", ...counts });
    t.deepEqual(
      (await list("REPLICAS")).map((one) => `${one["name"]} ${one["flags"]} ${one["master-port"]}`).sort(),
      followers.map((follower) => `localhost:${follower} slave ${primary}`).sort(),
    );
    const others = Object.fromEntries([...ids].filter(([other]) => other !== port));
    t.deepEqual(Object.fromEntries((await list("SENTINELS")).map((one) => [one["port"], `$${one["runid"]}`])), others);
    const role = itemsOf(await send("ROLE"));
    if (port !== primary) t.deepEqual(role, ["$slave", "$localhost", `:${primary}`, "$connected", ":0"]);
    else
      t.deepEqual(
        [
          role[0],
          ...itemsOf(role[2]!)
            .map((one) => (itemsOf(one)[1] as string).slice(1))
            .sort(),
        ],
        ["$master", ...followers.toSorted()],
      );
    const expected = port === primary ? /role:master\r\nconnected_slaves:2\r\nslave0:ip=.*:primary/s : /role:master.*:follower/s;
    t.regex((await send("INFO", "replication")) as string, expected);
  }
});

test.serial("SENTINEL FAILOVER on a follower moves the role, all nodes announce it, and ioredis and node-redis follow", async (t) => {
  const nodes = await startWithPrimary(t, 3);
  const sentinels = nodes.map(({ port }) => ({ host: "127.0.0.1", port }));
  const ioredis = connectIoredis(t, { name: "jobs", sentinels, failoverDetector: true });
  const nodeRedis = await createSentinel({ name: "jobs", sentinelRootNodes: [...sentinels] }).connect();
  t.teardown(() => nodeRedis.destroy());
  const switches: string[] = [];
  for (const address of sentinels) {
    const subscriber = connectIoredis(t, address).on("message", (_, message: string) => switches.push(message));
    await subscriber.subscribe("+switch-master", "+sdown");
  }
  const portsOfClients = async () => [Number(/tcp_port:(\d+)/.exec(await ioredis.info("server"))![1]), nodeRedis.getMasterNode()?.port];
  t.deepEqual(await portsOfClients(), [nodes[0]!.port, nodes[0]!.port]);
  t.is(await ioredis.incr("n"), 1);
  const send = await connectLines(t, nodes[1]!.port);
  await until("ioredis to listen", async () => Number(/:(\d+)/.exec(await send("PUBSUB NUMSUB +switch-master"))![1]) > sentinels.length);

  t.is(await send("SENTINEL FAILOVER jobs"), "+OK");
  await until("the announcements", () => switches.length >= 3, nodes);
  const next = Number(/\d+/.exec(await send("SENTINEL GET-MASTER-ADDR-BY-NAME jobs"))![0]);
  t.not(next, nodes[0]!.port);
  t.deepEqual(switches, Array(3).fill(`jobs localhost ${nodes[0]!.port} localhost ${next}`));
  await until("the clients to follow", async () => (await portsOfClients()).every((port) => port === next), nodes);
  t.is(await nodeRedis.incr("n"), 2);
});

test.serial("a stopped node is flagged and announced as down, and the last node has nobody to fail over to", async (t) => {
  const [primary, follower] = await startWithPrimary(t, 2);
  const events: string[] = [];
  const subscriber = connectIoredis(t, { port: primary!.port, host: "127.0.0.1" });
  await subscriber.on("pmessage", (_, channel: string, message: string) => events.push(`${channel} ${message}`)).psubscribe("[-+]sdown");
  await follower!.stop();
  await until("the events", () => events.length === 2, [primary!]);
  t.is(events[0], `+sdown slave localhost:${follower!.port} localhost ${follower!.port} @ jobs localhost ${primary!.port}`);
  const send = await connectLines(t, primary!.port);
  t.regex(await send("SENTINEL REPLICAS jobs"), /\$flags \$s_down,slave,disconnected/);
  t.regex(await send("SENTINEL CKQUORUM jobs"), /^-NOQUORUM /);
  t.regex(await send("SENTINEL FAILOVER jobs"), /^-NOGOODSLAVE /);
  t.regex(await send("SENTINEL SET jobs quorum 2"), /^-ERR SENTINEL SET is not supported: .*--failover/);
});

test("a crash of the primary gives Sentinel's events, with addresses that a remote client can reach", (t) => {
  const [a, b] = [
    { id: "a", host: "n1.example.org", port: 1, isUp: true },
    { id: "b", host: "localhost", port: 2, isUp: true },
  ] satisfies [Instance, Instance];
  const dead = { ...a, isUp: false };
  const healthy: Topology = { term: 1, self: b, master: a, isChanging: false, replicas: [b] };
  const lost = { ...healthy, master: dead, isChanging: true };
  const replaced = { term: 2, self: b, master: b, isChanging: false, replicas: [dead] };
  const lines = (before: Topology, after: Topology) => eventsBetween(before, after, "m", "::ffff:10.0.0.2").map((one) => one.join(" "));
  t.deepEqual(lines(healthy, healthy), []);
  t.deepEqual(lines(healthy, lost), [
    "+sdown master m n1.example.org 1",
    "+odown master m n1.example.org 1 #quorum 1/1",
    "+sdown sentinel a n1.example.org 1 @ m n1.example.org 1",
  ]);
  t.deepEqual(lines(lost, healthy).slice(0, 2), ["-sdown master m n1.example.org 1", "-odown master m n1.example.org 1"]);
  t.deepEqual(lines(lost, replaced), [
    "+new-epoch 2",
    "+switch-master m n1.example.org 1 10.0.0.2 2",
    "+slave slave n1.example.org:1 n1.example.org 1 @ m 10.0.0.2 2",
    "+sdown slave n1.example.org:1 n1.example.org 1 @ m 10.0.0.2 2",
  ]);
  t.is(lines(replaced, { ...replaced, replicas: [a] })[0], "-sdown slave n1.example.org:1 n1.example.org 1 @ m 10.0.0.2 2");
});

test.serial("no client can publish an event: directly, in a transaction, in a script, in the console, or through a peer", async (t) => {
  const [node, plain] = await startCluster(t, 2, (at) => (at === 0 ? PRIMARY : { primary: false }));
  const received: string[] = [];
  const subscriber = connectIoredis(t, { port: node!.port, host: "127.0.0.1" });
  await subscriber.on("message", (_, message: string) => received.push(message)).subscribe("+switch-master", "news");
  const [send, sendToPlain] = [await connectLines(t, node!.port), await connectLines(t, plain!.port)];
  await until("the nodes to meet", async () => (await sendToPlain("PUBSUB NUMSUB news")).endsWith(":1]"), [node!, plain!]);
  const refusal = /only the node publishes on \+switch-master/;
  t.regex(await send("PUBLISH +switch-master forged"), refusal);
  t.regex((await Promise.all(["MULTI", "PUBLISH +switch-master forged", "EXEC"].map(send)))[2]!, refusal);
  t.regex(await send("EVAL return(redis.call('PUBLISH','+switch-master','forged')) 0"), refusal);
  t.regex(await node!.command("PUBLISH +switch-master forged").catch(String), refusal);
  t.is(await sendToPlain("PUBLISH +switch-master forged"), ":0");
  await sendToPlain("PUBLISH news last");
  await until("the last message", () => received.includes("last"));
  t.false(...including(received, "forged"));
});

test.serial("with tokens, TLS and ports for peers, clients get the ports for clients, and only a writer may fail over", async (t) => {
  const [ports, peerPorts] = [await freePorts(2), await freePorts(2)];
  const paths = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const secrets = { clusterKeyFile: await clusterKeyFile(t), tokenFile: await tokenFile(t), tls: paths };
  const peers = peerPorts.map((port) => `https://localhost:${port}`);
  const nodes = await Promise.all(
    ports.map((port, at) => startTestNode(t, { ...PRIMARY, ...secrets, port, peerPort: peerPorts[at]!, sentinelPort: 0, peers })),
  );
  const tls = { ca: await readFile(paths.ca) };
  const sentinels = ports.map((port) => ({ host: "localhost", port }));
  const reader = connectIoredis(t, { ...sentinels[0], tls, password: READ_TOKEN });
  await until("both nodes to be known", () => reader.call("SENTINEL", "CKQUORUM", "jobs").catch(() => false), nodes);
  const [, master] = (await reader.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "jobs")) as string[];
  const [replica] = (await reader.call("SENTINEL", "REPLICAS", "jobs")) as string[][];
  t.deepEqual([master!, replica![5]!].sort(), ports.map(String).sort());
  await t.throwsAsync(reader.call("SENTINEL", "FAILOVER", "jobs"), { message: /^NOPERM/ });
  const secured = { tls, sentinelTLS: tls, enableTLSForSentinelMode: true, password: WRITE_TOKEN, sentinelPassword: READ_TOKEN };
  for (const list of [sentinels, nodes.map(({ sentinelPort }) => ({ host: "localhost", port: sentinelPort! }))]) {
    const stranger = connectIoredis(t, { ...list[0], tls, enableReadyCheck: false });
    for (const words of [["SENTINEL", "MASTERS"], ["ROLE"]] as const)
      await t.throwsAsync(stranger.call(words[0], ...words.slice(1)), { message: /^NOAUTH/ });
    t.is(await connectIoredis(t, { name: "jobs", sentinels: list, ...secured }).set("k", "v"), "OK");
  }
});

test.serial("the Sentinel port calls itself what a real Sentinel does, and serves no data", async (t) => {
  const [[realPort], [node]] = await Promise.all([startRedisSentinel(t), startWithPrimary(t, 2, () => ({ sentinelPort: 0 }))]);
  const [real, own] = [await connectLines(t, realPort), await connectLines(t, node!.sentinelPort!)];
  const parts = [
    ["ROLE", /.*/],
    ["INFO replication", /.*/],
    ["INFO", /# \w+|redis_mode:\w+/g],
    ["HELLO 3", /\$mode .*/],
    ...["GET k", "SET k v", "SELECT 1", "MULTI", "EVAL return 0", "CONFIG GET save"].map(
      (line) => [line, /^-ERR unknown command/] as const,
    ),
  ] as const;
  for (const [line, part] of parts)
    t.deepEqual((await own(line)).match(part)?.toSorted(), (await real(line)).match(part)!.toSorted(), line);
  t.regex(await own("INFO sentinel"), /sentinel_masters:1.*status=ok/s);
  t.notRegex(await (await connectLines(t, node!.port))("INFO"), /# Sentinel/);
  t.regex(await own("INFO server"), new RegExp(`tcp_port:${node!.sentinelPort}\r`));
  t.notRegex(await own("COMMAND LIST"), /\$set\b/i);
  t.regex(await (await connectLines(t, node!.port))("INFO server"), /redis_mode:standalone/);
  const response = await fetch(`http://127.0.0.1:${node!.sentinelPort}/store`);
  t.is(response.status, 403);
  t.regex(await response.text(), new RegExp(`only a Redis Sentinel: use port ${node!.port}`));
});

test.serial("the Sentinel port names the master's shared port and the others' Sentinel ports, and sends only events", async (t) => {
  const nodes = await startWithPrimary(t, 3, (at) => (at < 2 ? { sentinelPort: 0 } : {}));
  const [node, other] = nodes.filter(({ sentinelPort }) => sentinelPort !== undefined) as [TestNode, TestNode];
  const [own, shared] = [await connectResp(t, node.sentinelPort!), await connectResp(t, node.port)];
  const portsOf = async (send: typeof own, word: string) =>
    itemsOf(await send("SENTINEL", word, "jobs")).map((one) => Number(fieldsOf(one)["port"]));
  await until("the other Sentinel port", async () => (await portsOf(own, "SENTINELS")).length > 0, nodes);
  t.deepEqual([await portsOf(own, "SENTINELS"), await portsOf(own, "REPLICAS")], [[other.sentinelPort], []]);
  t.true(...including(await portsOf(shared, "SENTINELS"), other.port));
  t.like(fieldsOf(await own("SENTINEL", "MASTER", "jobs")), {
    port: String(nodes[0]!.port),
    "num-slaves": "0",
    "num-other-sentinels": "1",
  });

  const sentinels = [node, other].map(({ sentinelPort }) => ({ host: "127.0.0.1", port: sentinelPort! }));
  const nodeRedis = await createSentinel({ name: "jobs", sentinelRootNodes: [...sentinels] }).connect();
  t.teardown(() => nodeRedis.destroy());
  const events: string[] = [];
  const subscriber = connectIoredis(t, sentinels[0]!);
  await subscriber.on("pmessage", (_, channel: string, message: string) => events.push(`${channel} ${message}`)).psubscribe("*");
  t.is(await shared("PUBLISH", "news", "secret"), ":0");
  t.is(await own("SENTINEL", "FAILOVER", "jobs"), "+OK");
  await until("the switch", () => events.some((event) => event.startsWith(`+switch-master jobs localhost ${nodes[0]!.port} `)), nodes);
  await until("node-redis to follow", () => nodes.slice(1).some(({ port }) => port === nodeRedis.getMasterNode()?.port), nodes);
  await nodeRedis.destroy();
  await other.stop();
  const isDown = (event: string) => event.startsWith("+sdown sentinel ") && event.includes(` localhost ${other.sentinelPort} @`);
  await until("the other Sentinel to be down", () => events.some(isDown), [node]);
});

test.serial("a Sentinel port needs a primary, no ring, and a free port", async (t) => {
  const [port, sentinelPort] = (await freePorts(2)) as [number, number];
  const ring = await temporaryFolder(t);
  await (await startTestNode(t, { folder: ring, copies: 1 })).stop();
  const cases = [
    [{}, /requires a primary/],
    [{ folder: await temporaryFolder(t) }, /requires a primary/],
    [{ ...PRIMARY, copies: 1 }, /a ring has no single primary/],
    [{ ...PRIMARY, folder: ring }, /a ring has no single primary/],
    [{ ...PRIMARY, sentinelPort: port }, /which the node uses already/],
    [{ ...PRIMARY, sentinelPort: 65_536 }, /from 0 to 65535/],
    [{ ...PRIMARY, sentinelPort: (await startTestNode(t)).port }, /is taken already/],
  ] as const;
  for (const [options, message] of cases) await t.throwsAsync(startTestNode(t, { port, sentinelPort, ...options }), { message });
  t.like(await startTestNode(t, { ...PRIMARY, port, sentinelPort }), { port, sentinelPort }, "the failures have released both ports");
});

test.serial("without a primary, and on a ring, SENTINEL says what to do, and ROLE works", async (t) => {
  const cases = [
    [{}, /^-ERR SENTINEL needs a primary: .*--primary/],
    [{ ...PRIMARY, copies: 1, ringTuning: { foundAfterMs: 0 } }, /^-ERR SENTINEL is not available on a ring/],
  ] as const;
  for (const [options, error] of cases) {
    const send = await connectLines(t, (await startTestNode(t, options)).port);
    t.regex(await send("SENTINEL MASTERS"), error);
    t.is(await send("ROLE"), "[$master :0 []]");
    t.is(await send("INFO sentinel"), "$");
  }
});
