/** Runs every command and program of the manual (manual.ts). Pages share nodes where they can, because starting one is the main cost. */
import { chmodSync, existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import type { NodeReport } from "../../../lib/client/sdk/client.ts";
import type { RingReport, RingStatus } from "../../../lib/core/interface/ring-status.ts";
import { fillCertificateFolder } from "../../../lib/net/auth/certificate-folder.ts";
import { createNode } from "../../../lib/server/embedded.ts";
import { membersMetIn } from "../../../lib/server/members-file.ts";
import { connectLines } from "../../api/redis/resp-client.ts";
import { startEtcd } from "../../support/etcd.ts";
import { connect } from "../../support/patience.ts";
import { freePorts } from "../../support/ports.ts";
import { openProxy } from "../../support/proxy.ts";
import { isRingSettled } from "../../support/rings.ts";
import { certificatesFor, clusterKeyFile, secretFile, tokenFile, WRITE_TOKEN } from "../../support/secrets.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import { DEPLOYED_PAGES, examplesIn } from "../blocks.ts";
import { DONE, EXAMPLES, Scene } from "../manual.ts";
import { compared } from "../../support/explained.ts";

needTool("mosquitto_pub");
needTool("redis-server");

/** The commands that no test runs, and why. */
const NOT_RUN: Readonly<Record<string, string>> = {
  "sudo apt install etcd-server": "changes the machine; npm run test:full installs the same package",
  "npm install mqtt aedes": "needs the registry; both packages are development dependencies",
};

/** The story plays mistakes.md on the deployed voters. This file plays it in every mode, with local nodes. */
const LOCAL_NODES = {
  $CONCORD_NODE: "http://localhost:8001",
  "journalctl -u concord": "cat node1.log node2.log node3.log",
  "/var/lib/concord": "data/node3",
  "=n3": "=node3",
};

/** Repeats an action until the command that runs in the background has noticed it. */
function notices(scene: Scene, text: string, action: () => Promise<unknown>): Promise<unknown> {
  return waitFor(`a line with ${text}`, async () => (await action(), scene.lastLines.find((line) => line.includes(text))));
}

async function getJson<T>(scene: Scene, path: string, port = 8001): Promise<T> {
  return (await (await fetch(`http://127.0.0.1:${scene.port(port)}${path}`)).json()) as T;
}

const put = (scene: Scene, key: string): Promise<Response> =>
  fetch(`http://127.0.0.1:${scene.port(8001)}/v1/kv/${key}`, { method: "PUT", body: "1" });

test.serial("the pages for clients, files and storage, on a small cluster", async (t) => {
  const scene = await Scene.open(t);
  const first = await scene.node(8001, { name: "node1", folder: scene.path("data/8001") });
  const second = await scene.node(8002, { name: "node2", folder: scene.path("data/8002"), peers: [first.url] });
  await waitFor("the nodes to meet", () => [first, second].every(({ kv }) => kv.status().peers[0]?.status === "alive"));
  await scene.page("redis", { before: "--tls" });
  await scene.page("redis", { from: "SUBSCRIBE", before: "PUBLISH" });
  await notices(scene, "hello", () => scene.page("redis", { from: "PUBLISH" }));
  await scene.page("collections");
  await waitFor("BLPOP to return", () => scene.lastLines.includes("send mail"));
  for (const page of ["default-mode", "scripts", "http", "http-v1", "expiry", "disks", "monitoring"]) await scene.page(page);
  await notices(scene, "event: push", () => put(scene, "hello"));
  await scene.page("command-line");
  await scene.page("upgrading");

  await scene.node(8003);
  t.deepEqual(await scene.page("javascript", { before: "Promise.all" }), ["Ada", "user/ada { name: 'Ada' }"]);
  t.deepEqual(await scene.page("javascript", { from: "Promise.all", before: "store.update" }), ["undefined"]);
  t.deepEqual(await scene.page("javascript", { from: "store.update", before: "store.watch" }), ["tea"]);
  t.deepEqual(await scene.page("javascript", { from: "store.watch", before: "Keyv" }), ["cart/ada { items: [ 'tea' ] }"]);
  t.deepEqual(await scene.page("README.md"), ["{ name: 'Ada' }"]);
  const use = "await cache.set('a', 1); await storage.setItem('b', 2); console.log(await cache.get('a'), await storage.getItem('b'));";
  t.deepEqual(await scene.page("javascript", { from: "Keyv", around: ["", use] }), ["1 2"]);

  scene.write("users.csv", "email,name\nann@localhost,Ann\n");
  // Consul is not installed, so a file stands for its output. Any node serves as the Redis to import from.
  scene.write("consul.json", '[{"key":"from/consul","flags":0,"value":"MQ=="}]');
  scene.replace({ "consul kv export": "cat consul.json", "localhost:6379": "localhost:8002" });
  await scene.page("import-export");
  await scene.page("membership", { before: "10.0.0.3" });
  await scene.page("backups");
});

async function fetchFromNode3(scene: Scene): Promise<void> {
  const isUp = async () => (await getJson<NodeReport>(scene, "/status")).peers.every(({ status }) => status === "alive");
  await waitFor("node3 to be up", isUp);
  await scene.page("mistakes", { from: "concord repair", before: "--list" });
}

for (const [mode, flag] of Object.entries({ "the default mode": "", voters: "--voters=node1,node2,node3", "a ring": "--copies=2" }))
  test.serial(`after a mistake, with ${mode}: the keys return, and a running writer loses nothing`, async (t) => {
    const scene = await Scene.open(t);
    scene.replace(LOCAL_NODES);
    const serve = (n: number, peers: string) =>
      scene.prepare(`concord serve --id=node${n} --port=800${n} --pingfreq=1 --timeout=2 --peers=${peers} ${flag} | tee node${n}.log`);
    await Promise.all([1, 2, 3].map((n) => serve(n, "http://localhost:8001,http://localhost:8002,http://localhost:8003")));
    const statusAt = (port: number) => getJson<NodeReport & RingStatus & { readonly ready: boolean }>(scene, "/status", port);
    const settled = (ports: readonly number[]) =>
      waitFor("the nodes to agree", async () => {
        const all = await Promise.all(ports.map(statusAt));
        if (mode === "a ring") return isRingSettled(all);
        return all.every(({ ready, hash, incomplete }) => ready && hash === all[0]!.hash && incomplete?.length === 0);
      });
    await waitFor("readiness", async () => (await statusAt(8001)).ready);
    if (mode === "a ring") await settled([8001, 8002, 8003]);
    const send = await connectLines(t, scene.port(8001));
    const lines = [
      "HSET user:1 name Ann",
      "MSET user:2 Bob user:22 Cy",
      "SELECT 3",
      "MSET job:1 a done:1 b",
      "SELECT 0",
      "SET cart:1 c EX 9000",
    ];
    for (const line of lines) await send(line);
    await settled([8001, 8002, 8003]);
    if (mode === "a ring") await scene.prepare("concord backup before.backup");
    else {
      await waitFor("node3 to have saved its members", () => membersMetIn(scene.path("data/node3")).length >= 2);
      await scene.prepare("kill -9 $(cat data/node3/concord-pid)");
      await waitFor("a write without node3", async () => (await put(scene, "probe")).ok);
    }
    t.is(await send("FLUSHALL"), "+OK");
    await send("HSET user:1 seen now");

    const writer = await connectLines(t, scene.port(8002));
    const stop = new AbortController();
    const writing = (async () => {
      const replies: string[] = [];
      while (!stop.signal.aborted) replies.push(await sleep(10).then(() => writer("RPUSH today x")));
      return replies;
    })();
    await scene.page("mistakes", { before: "concord backup" });
    if (mode !== "a ring") {
      await scene.page("mistakes", { from: "concord backup", before: "concord repair" });
      await serve(3, "");
      await notices(scene, "is not alone: it keeps the members in its folder (node", async () => undefined);
    }
    if (mode === "the default mode") await fetchFromNode3(scene);
    t.like(await scene.page("mistakes", { from: "--list", before: "user:2" }), ['restore\t"cart:1"']);
    await scene.page("mistakes", { from: "user:2", before: "job:" });
    t.deepEqual([await send("GET user:2"), await send("EXISTS user:22")], ["$Bob", ":0"]);
    const restored = await scene.page("mistakes", { from: "job:", before: "--data=" });
    t.is(restored[0], "3 keys restored, 2 unchanged, 1 skipped (changed since the backup)");
    t.true(restored.includes('concord restore: skipped "user:1"'));
    t.deepEqual(await scene.page("mistakes", { from: "--data=data/before", before: "--overwrite" }), ['{"name":"Ann"}']);
    t.deepEqual(await scene.page("mistakes", { from: "--overwrite" }), ["0 keys restored, 1 unchanged"]);
    stop.abort();
    const replies = await writing;
    t.is(replies.at(-1), `:${replies.length}`);
    t.is(await writer("LLEN today"), `:${replies.length}`);
    t.deepEqual([await send("HGET user:1 name"), await send("GET user:22")], ["$Ann", "$Cy"]);
    if (mode === "a ring") return;
    await settled([8001, 8002, 8003]);
    t.is((await getJson<{ readonly value: string }>(scene, "/store/key?key=user:22", 8003)).value, "Cy");
  });

test.serial("after a mistake, the writes that only an absent member has count once", async (t) => {
  const scene = await Scene.open(t);
  scene.replace(LOCAL_NODES);
  const peers = [8001, 8003].map((port) => `http://localhost:${scene.port(port)}`);
  const start = (n: number) => scene.node(8000 + n, { name: `node${n}`, folder: scene.path(`data/node${n}`), peers });
  const [first, third] = [await start(1), await start(3)];
  for (const line of ["INCRBY count 1000", "RPUSH jobs old", "XADD log 1-1 n old"]) await third.command(line);
  await waitFor("equal hashes", () => first.kv.hash() === third.kv.hash());
  await first.stop();
  for (const line of ["INCR count", "RPUSH jobs unsent", "XADD log 2-1 n unsent"]) await third.command(line);
  await third.stop();
  const nodes = [await start(1)];
  await nodes[0]!.command("FLUSHALL");

  await scene.page("mistakes", { from: "concord backup", before: "concord repair" });
  t.regex((await scene.page("mistakes", { from: "--list", before: "user:2" })).join(), /warning: no contact with node3/);
  nodes.push(await start(3));
  await fetchFromNode3(scene);
  const report = (await scene.page("mistakes", { from: "--list", before: "--data=" })).join("\n");
  t.notRegex(report, /warning/);
  for (const [, key] of /skipped ".*/.exec(report)![0].matchAll(/"(\w+)"/g)) {
    scene.replace({ "user:1": key! });
    await scene.page("mistakes", { from: "--overwrite" });
  }
  await waitFor("equal hashes", () => nodes[0]!.kv.hash() === nodes[1]!.kv.hash());
  for (const { port } of nodes) {
    const send = await connectLines(t, port);
    const replies = [await send("GET count"), await send("LRANGE jobs 0 -1"), await send("XRANGE log - +")];
    t.deepEqual(replies, ["$1001", "[$old $unsent]", "[[$1-1 [$n $old]] [$2-1 [$n $unsent]]]"]);
  }
});

test.serial("the pages that use npm start: the first steps, a conflict and a cut link", async (t) => {
  const scene = await Scene.open(t);
  await scene.prepare("npm start");
  // Each example has its own shell, so this one must also call the function. The quotes keep the scene from replacing its name.
  scene.replace({ '"$@"; }': '"$@"; }; "concord" help put' });
  t.regex((await scene.page("getting-started", { before: "concord serve" })).join(), /concord put/);
  await scene.page("conflicts");
  await scene.page("examples/teaching/local-cluster.md");
  await notices(scene, "data: ", () => put(scene, "hello"));
  await scene.stop();
  await scene.page("getting-started", { from: "concord serve" });
});

test.serial("the pages that start one node: the console, embedding and gRPC", async (t) => {
  const scene = await Scene.open(t);
  scene.replace({ "--port=8081": "--port=8001 --first-port=8001", "3000": "8004" });
  await scene.page("other-stores", { from: "concord console" });
  for (const visits of ["1", "2"]) t.deepEqual(await scene.page("embedding", { before: "createNode" }), [visits]);
  const show = "await node.ready; console.log(node.kv.status().address); process.exit();";
  const embedded = await scene.page("embedding", { from: "createNode", around: ["", show] });
  t.is(embedded.at(-1), `http://localhost:${scene.port(8004)}/kv`);
  await scene.prepare("concord serve --port=8001 --peers=");
  t.regex((await scene.page("grpc", { before: "RunCommand" })).join(), /^world by /);
  await scene.page("grpc", { from: "RunCommand", before: "$TOKEN" });
});

test.serial("offline.md, with a laptop that edits while its link is cut", async (t) => {
  const scene = await Scene.open(t);
  await scene.page("offline", { before: "createNode" });
  t.is((await scene.page("offline", { from: "createNode", before: "index.json" })).at(-1), "saved to the office");
  const office = connect(`http://localhost:${scene.port(8001)}`);
  await Promise.all([
    office.add("items/1", ["tea", "jam"]),
    office.patch("order/1", { packed: false }),
    office.put("order/2", { packed: true }),
  ]);
  await office.put("order/3", { packed: true });
  const work = () => scene.page("offline", { from: "index.json", before: "items/1" });
  t.is((await work()).length, 3);
  const link = await openProxy(t, scene.port(8001));
  const join = [link.url];
  {
    await using ada = await createNode({ name: "ada", cluster: "firm", join, folder: scene.path("data/ada"), log: { silent: true } });
    await waitFor("the laptop to have the office's writes", () => ada.kv.get("order/3"));
  }
  await Promise.all([office.add("items/1", ["cake"]), office.patch("order/1", { packed: true }), office.delete("order/2")]);
  // The laptop edits its old copy, because the link stays silent until the page has come to its last line.
  link.begin({ kind: "silent" });
  scene.replace({
    "http://localhost:8001": link.url,
    "await store.synced();": "await store.put('edited', 1); (await import('node:fs')).writeFileSync('edited', ''); await store.synced();",
  });
  const edited = scene.page("offline", { from: "items/1" });
  await waitFor("the laptop's edits", () => existsSync(scene.path("edited")));
  t.is(await office.get("edited"), undefined);
  link.end();
  await edited;
  t.deepEqual(
    [(await office.get<string[]>("items/1"))?.toSorted(), await office.get("order/1")],
    [["cake", "jam"], { note: "call first", packed: true }],
  );
  t.deepEqual((await work()).toSorted(), ["delete order/2", "put order/1"]);
});

test.serial("the pages with keys, tokens and TLS", async (t) => {
  const scene = await Scene.open(t);
  scene.replace({ "n2.example.org,n3.example.org": "127.0.0.1", "n1.example.org": "localhost" });
  scene.replace({ "0.0.0.0": "127.0.0.1", "10.0.0.1:8001": "127.0.0.1:8002", "10.0.0.3": "127.0.0.1" });
  await scene.page("security");
  const tls = "--tls-cert=certs/localhost.crt --tls-key=certs/localhost.key --tls-ca=certs/ca.crt";
  await scene.prepare(`concord serve --port=8001 --peers= --cluster-key-file=cluster.key --token-file=tokens ${tls}`);
  const token = /^rw (\S+)/m.exec(readFileSync(scene.path("tokens"), "utf8"))![1]!;
  scene.replace({ $TOKEN: token });
  await scene.prepare('redis-cli -p 8001 --tls --cacert certs/ca.crt -a "$TOKEN" SET hello world');
  await scene.page("grpc", { from: "$TOKEN" });
  t.is((await scene.page("redis", { from: "--tls", before: "SUBSCRIBE" })).at(-1), "world");
  await scene.stop();
  await scene.prepare("rm -r data");
  await scene.node(8002, { clusterKeyFile: scene.path("cluster.key") });
  await scene.page("membership", { from: "10.0.0.3" });
});

test.serial("the page on several sites", async (t) => {
  const scene = await Scene.open(t);
  await scene.page("sites", { before: "concord members" });
  const peersAt = async (port: number) =>
    (await getJson<{ readonly peers: readonly { readonly via?: string }[] }>(scene, "/status", port)).peers;
  await waitFor("the hub to relay", async () => (await peersAt(8002)).some(({ via }) => via === "hub"));
  await scene.page("sites", { from: "concord members", before: "NODE_OPTIONS" });
  t.is(await waitFor("the relayed write", async () => (await getJson(scene, "/v1/kv/order/1", 8003)) === 3), true);
});

// e2e/roll-out.test.ts runs these settings behind nginx.
test.serial("a hub behind a proxy", async (t) => {
  const scene = await Scene.open(t);
  scene.replace({ "https://hub.example.org": "http://localhost:8001" });
  for (const argv of ["cluster.key", "--tokens tokens"]) await scene.prepare(`concord keygen ${argv}`);
  await scene.page("sites", { from: "NODE_OPTIONS" });
  t.truthy(await waitFor("the shop to join", () => scene.lastLines.find((line) => line.includes("All peers are up"))));
});

test.serial("the MQTT page", async (t) => {
  const scene = await Scene.open(t);
  scene.replace({ "1883": "8003", "--mqtt=embedded": "--mqtt=embedded:8003", " -t kvstore": " -h 127.0.0.1 -p 8003 -t kvstore" });
  await scene.page("mqtt", { from: "--mqtt=embedded" });
  await notices(scene, '"Key":"seen"', () => fetch(`http://127.0.0.1:${scene.port(8001)}/v1/kv/seen`, { method: "PUT", body: "1" }));
  t.is((await getJson<{ readonly value: string }>(scene, "/store/key?key=town")).value, "Bern");
});

test.serial("the pages of agreed keys, on three nodes with etcd", async (t) => {
  const scene = await Scene.open(t);
  await scene.page("etcd", { from: "concord up", before: "concord serve" });
  t.regex(scene.lastLines.join("\n"), /^Mode: default\..* Keys under "lock:" are agreed\.$/m);
  await scene.stop();
  await scene.prepare("rm -r data");
  await scene.page("agreed-keys", { before: "redis-cli" });
  await waitFor("the prefix to be agreed", async () => (await put(scene, "lock:first")).ok);
  await scene.page("agreed-keys", { from: "redis-cli", before: "concord serve" });
  await scene.page("agreed-keys", { from: "concord export" });
  t.is(await getJson(scene, "/v1/kv/lock:first"), 1);
});

test.serial("the other ways to start agreed keys", async (t) => {
  const scene = await Scene.open(t);
  const restart = async (page: string, from: string, before?: string): Promise<void> => {
    await scene.page(page, { from, before });
    await scene.stop();
    await scene.prepare("rm -r data");
  };
  await restart("agreed-keys", "concord serve", "concord export");

  const { cert, key, ca } = (await certificatesFor(t, ["localhost"])).paths("localhost");
  const [port, ...raftPorts] = await freePorts(4);
  const url = `https://127.0.0.1:${port}`;
  const etcd = await startEtcd([`--cert-file=${cert}`, `--key-file=${key}`, "--bcrypt-cost=4"], url);
  t.teardown(() => etcd.stop());
  const steps = { "user/add": { name: "root", password: "secret" }, "user/grant": { user: "root", role: "root" }, enable: {} };
  for (const [path, body] of Object.entries(steps))
    await fetch(`${etcd.url}/v3/auth/${path}`, { method: "POST", body: JSON.stringify(body) });
  scene.replace({ "=etcd-ca.crt": `=${ca}`, "=client.crt": `=${cert}`, "=client.key": `=${key}` });
  scene.replace({ "=etcd-login": `=${await secretFile(t, "root:secret\n")}` });
  for (const n of [1, 2, 3])
    scene.replace({ [`https://etcd${n}:2379`]: url, [`808${n}`]: `800${n}`, [`:700${n}`]: `:${raftPorts[n - 1]}` });
  await restart("etcd", "--agree-login-file");

  await scene.page("other-stores", { before: "concord console" });
  await waitFor("an agreed write", async () => (await put(scene, "key1")).ok);
  t.is(await getJson(scene, "/v1/kv/key1"), 1);
});

test.serial("the pages of the ring", async (t) => {
  const scene = await Scene.open(t);
  await scene.page("ring", { before: "createCluster" });
  const use = 'console.log(await ioredis.ping(), await nodeRedis.sendCommand(undefined, true, ["PING"])); process.exit();';
  t.deepEqual(await scene.page("ring", { from: "createCluster", before: "dnsLookup", around: ["", use] }), ["PONG PONG"]);
  await scene.page("operating-a-ring", { before: "concord forget" });
  await scene.stop();

  // With one copy of each key, the loss of one node loses partitions.
  const ring = { copies: 1, partitions: 8, timeoutMs: 2_000 };
  await scene.node(8001, { ...ring, name: "node1", ringTuning: { foundAfterMs: 0 } });
  const doomed = await scene.node(8003, { ...ring, name: "node3", join: [`http://localhost:${scene.port(8001)}`] });
  const held = await waitFor("node3 to hold its share", async () => {
    const { nodes, moves } = await getJson<RingReport>(scene, "/v1/ring");
    const partitions = nodes.find(({ name }) => name === "node3")?.partitions ?? [];
    return moves.length === 0 && partitions.length === 4 && partitions;
  });
  const keys = Array.from({ length: 20 }, (_, i) => `key${i}`);
  for (const key of keys) await waitFor(`${key} to be written`, async () => (await put(scene, key)).ok);
  await scene.prepare("concord backup monday.backup");
  await doomed.stop();
  await waitFor("node3 to be down", async () => {
    const { peers } = await getJson<{ readonly peers: readonly { readonly status: string }[] }>(scene, "/status");
    return peers.every(({ status }) => status === "dead");
  });
  scene.replace({ "7,12": held.join() });
  await scene.page("operating-a-ring", { from: "concord forget" });
  t.is((await getJson<unknown[]>(scene, "/store")).length, keys.length);
});

test.serial("the cluster client with TLS and a token", async (t) => {
  const scene = await Scene.open(t);
  // The certificate names no IP address.
  await fillCertificateFolder(scene.path("certs"), [["localhost"]], 1, Date.now());
  scene.replace({ "n1.example.org": "localhost", "process.env.TOKEN": JSON.stringify(WRITE_TOKEN) });
  const tls = "--tls-cert=certs/localhost.crt --tls-key=certs/localhost.key --tls-ca=certs/ca.crt";
  const secrets = `--cluster-key-file=${await clusterKeyFile(t)} --token-file=${await tokenFile(t)} ${tls}`;
  const ring = "--memory --copies=1 --partitions=8 --timeout=60 --peers=https://localhost:8001,https://localhost:8002";
  for (const port of [8001, 8002])
    await scene.prepare(`concord serve --port=${port} --address=https://localhost:${port} ${ring} ${secrets}`);
  const use = `await cluster.set("town", "Bern");
    const hosts = await Promise.all(cluster.nodes("master").map((node) => node.ping().then(() => node.options.host)));
    console.log(hosts.join(), await cluster.get("town"));
    process.exit();`;
  const status = `curl --cacert certs/ca.crt --oauth2-bearer ${WRITE_TOKEN} https://localhost:8001/v1/ring`;
  await waitFor("both nodes to hold their share", async () => {
    const { nodes = [], moves = [] } = JSON.parse((await scene.prepare(`${status} || echo {}`)).at(-1)!) as Partial<RingReport>;
    return moves.length === 0 && nodes.filter(({ partitions }) => partitions.length === 4).length === 2;
  });
  t.deepEqual(await scene.page("ring", { from: "dnsLookup", around: ["", use] }), ["localhost,localhost Bern"]);
});

test.serial("the pages of voters, job queues and locks", async (t) => {
  const scene = await Scene.open(t);
  await scene.page("voters");
  t.deepEqual(await scene.page("applications", { around: ["", "process.exit();"] }), ["welcome-7"]);
  t.deepEqual(await getJson(scene, "/v1/kv/bull:mail:wait"), ["welcome-7"]);
  scene.write("nightly.sh", "#!/bin/sh\n");
  chmodSync(scene.path("nightly.sh"), 0o755);
  const given = `import { connect } from "concord/client"; const client = connect("http://localhost:8001");
    const makeReport = ({ fence }) => console.log("fence", String(fence));`;
  t.regex((await scene.page("locks", { before: "If-None-Match", around: [given, ""] })).join(), /^fence \d+$/);
  const reserve = () => scene.page("locks", { from: "If-None-Match" });
  await reserve();
  await t.throwsAsync(reserve, { message: /error: 412/ });
});

test.serial("the page of two nodes", async (t) => {
  const scene = await Scene.open(t);
  t.regex((await scene.page("two-nodes")).join("\n"), /with a second copy on node/);
});

test.serial("every command and program in the manual has run", (t) => {
  const left = EXAMPLES.filter((example) => !DONE.has(example) && !DEPLOYED_PAGES.includes(example.page));
  t.true(...compared(DONE.size, ">", 50));
  const unexplained = left.filter(({ text }) => !Object.hasOwn(NOT_RUN, text)).map(({ page, text }) => `${page}: ${text}`);
  t.deepEqual(unexplained, [], "add these to a test in this file");
  t.deepEqual(
    Object.keys(NOT_RUN).filter((text) => /\bconcord\b/.test(text) || !left.some((example) => example.text === text)),
    [],
    "NOT_RUN holds only commands of other programs that a page shows",
  );
});

test("commands are split at line ends outside quotes, and a block of an unknown language is reported", (t) => {
  const page = ["```sh", "a \\", "  b", 'c "#', 'd"', "```", "```python", "e", "```", "```text", "f", "```"];
  t.deepEqual(
    examplesIn("page", page.join("\n")).map(({ kind, text, shown }) => [kind, text, shown]),
    [
      ["command", "a \\\n  b", []],
      ["command", 'c "#\nd"', []],
      ["unknown", "e", []],
    ],
  );
});
