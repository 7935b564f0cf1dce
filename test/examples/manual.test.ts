/** Runs every command and program of the reference pages (manual.ts). Pages share nodes where they can, because starting one is the main cost. */
import { chmodSync, readFileSync } from "node:fs";
import test from "ava";
import type { RingReport } from "../../lib/core/interface/ring-status.ts";
import { fillCertificateFolder } from "../../lib/net/auth/certificate-folder.ts";
import { startRedisServer } from "../api/redis/compare.ts";
import { connectLines } from "../api/redis/resp-client.ts";
import { primaryStatus } from "../server/primary/support.ts";
import { startEtcd } from "../support/etcd.ts";
import { freePorts } from "../support/ports.ts";
import { certificatesFor, clusterKeyFile, secretFile, tokenFile, WRITE_TOKEN } from "../support/secrets.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";
import { DONE, EXAMPLES, examplesIn, Scene } from "./manual.ts";

needTool("mosquitto_pub");
needTool("redis-server");

/** The commands that no test runs, and why. */
const NOT_RUN: Readonly<Record<string, string>> = {
  "sudo apt install etcd-server": "changes the machine; npm run test:full installs the same package",
  "npm install mqtt aedes": "needs the registry; both packages are development dependencies",
};

const AGREE = "examples/manual/agreed-keys.md";
const COMMAND_LINE = "examples/manual/command-line.md";
const MEMBER = "examples/manual/etcd.md";
const GRPC = "examples/manual/grpc.md";
const MEMBERSHIP = "examples/manual/membership.md";
const MQTT = "examples/manual/mqtt.md";
const PRIMARY = "examples/manual/voters.md";
const REDIS = "examples/manual/redis.md";
const RING = "examples/manual/ring.md";

/** Repeats an action until the command that runs in the background has noticed it. */
function notices(scene: Scene, text: string, action: () => Promise<unknown>): Promise<unknown> {
  return waitFor(`a line with ${text}`, async () => (await action(), scene.lastLines.find((line) => line.includes(text))));
}

async function getJson<T>(scene: Scene, path: string): Promise<T> {
  return (await (await fetch(`http://127.0.0.1:${scene.port(8001)}${path}`)).json()) as T;
}

const put = (scene: Scene, key: string): Promise<Response> =>
  fetch(`http://127.0.0.1:${scene.port(8001)}/v1/kv/${key}`, { method: "PUT", body: "1" });

test.serial("the pages for clients, files and storage, on a small cluster", async (t) => {
  const scene = await Scene.open(t);
  const second = await scene.node(8002, { name: "node2" });
  await scene.page(REDIS, { before: "SUBSCRIBE" });
  await waitFor("the nodes to meet", () => second.kv.status().peers[0]?.status === "alive");
  await scene.page(REDIS, { from: "SUBSCRIBE", before: "PUBLISH" });
  await notices(scene, "hello", () => scene.page(REDIS, { from: "PUBLISH", before: "$TOKEN" }));
  await scene.page("examples/manual/collections.md");
  await waitFor("BLPOP to return", () => scene.lastLines.includes("send mail"));
  await scene.page("examples/manual/scripts.md");
  // The page's session would expire if this machine paused between two commands.
  scene.replace({ "ttl=1.5": "ttl=90.5" });
  await scene.page("examples/manual/http.md");
  await scene.page("examples/manual/http-v1.md");
  await scene.page("examples/manual/monitoring.md");
  await notices(scene, "event: push", () => put(scene, "hello"));

  await scene.node(8003);
  t.deepEqual(await scene.page("examples/manual/javascript.md", { before: "Keyv" }), ["Ada", "user/ada { name: 'Ada' }"]);
  t.deepEqual(await scene.page("README.md"), ["{ name: 'Ada' }"]);
  const use = "await cache.set('a', 1); await storage.setItem('b', 2); console.log(await cache.get('a'), await storage.getItem('b'));";
  t.deepEqual(await scene.page("examples/manual/javascript.md", { from: "Keyv", around: ["", use] }), ["1 2"]);

  scene.write("users.csv", "email,name\nann@localhost,Ann\n");
  // Consul is not installed, so a file stands for its output. Any node serves as the Redis to import from.
  scene.write("consul.json", '[{"key":"from/consul","flags":0,"value":"MQ=="}]');
  scene.replace({ "consul kv export": "cat consul.json", "localhost:6379": "localhost:8002" });
  await scene.page("examples/manual/import-export.md");
  await scene.page(MEMBERSHIP, { before: "10.0.0.3" });
  await scene.page("examples/manual/backups.md", { before: "concord restore" });
  await scene.stop();
  await second.stop();
  await scene.prepare("rm -r data");
  await scene.page("examples/manual/backups.md", { from: "concord restore" });
});

test.serial("the first page: the command in a clone, and two nodes", async (t) => {
  const scene = await Scene.open(t);
  // Each example has its own shell, so this one must also call the function. The quotes keep the scene from replacing its name.
  scene.replace({ '"$@"; }': '"$@"; }; "concord" put --help' });
  t.regex((await scene.page(COMMAND_LINE, { before: "concord serve" })).join(), /concord put/);
  await scene.page(COMMAND_LINE, { from: "concord serve", before: "concord console" });
});

test.serial("the pages that start one node: the console, embedding and gRPC", async (t) => {
  const scene = await Scene.open(t);
  scene.replace({ "--port=8081": "--port=8001 --first-port=8001", "3000": "8004" });
  await scene.page(COMMAND_LINE, { from: "concord console" });
  t.deepEqual(await scene.page("examples/manual/embedding.md", { before: "createNode" }), ["world"]);
  const show = "await node.ready; console.log(node.kv.status().address); process.exit();";
  const embedded = await scene.page("examples/manual/embedding.md", { from: "createNode", around: ["", show] });
  t.is(embedded.at(-1), `http://localhost:${scene.port(8004)}/kv`);
  t.regex((await scene.page(GRPC, { before: "RunCommand" })).join(), /^world by /);
  await scene.page(GRPC, { from: "RunCommand", before: "$TOKEN" });
});

test.serial("the pages with keys, tokens and TLS", async (t) => {
  const scene = await Scene.open(t);
  scene.replace({ "n2.example.org:8001": "127.0.0.1:8002", "n2.example.org": "127.0.0.1", "n1.example.org": "localhost" });
  scene.replace({ "0.0.0.0": "127.0.0.1", "10.0.0.1:8001": "127.0.0.1:8002", "10.0.0.3": "127.0.0.1" });
  const auth = "examples/manual/security.md";
  await scene.page(auth, { before: "concord get" });
  const token = /^rw (\S+)/m.exec(readFileSync(scene.path("tokens"), "utf8"))![1]!;
  scene.replace({ $TOKEN: token });
  await scene.prepare('redis-cli -p 8001 --tls --cacert certs/ca.crt -a "$TOKEN" SET hello world');
  await scene.page(auth, { from: "concord get" });
  await scene.page(GRPC, { from: "$TOKEN" });
  t.is((await scene.page(REDIS, { from: "--tls" })).at(-1), "world");
  await scene.stop();
  await scene.prepare("rm -r data");
  await scene.node(8002, { clusterKeyFile: scene.path("cluster.key") });
  await scene.page(MEMBERSHIP, { from: "10.0.0.3" });
  await scene.page(REDIS, { from: "$TOKEN", before: "--tls" });
});

test.serial("the MQTT page", async (t) => {
  const scene = await Scene.open(t);
  scene.replace({ "1883": "8003", "--mqtt=embedded": "--mqtt=embedded:8003", " -t kvstore": " -h 127.0.0.1 -p 8003 -t kvstore" });
  await scene.page(MQTT, { from: "--mqtt=embedded" });
  await notices(scene, '"Key":"seen"', () => fetch(`http://127.0.0.1:${scene.port(8001)}/v1/kv/seen`, { method: "PUT", body: "1" }));
  t.is((await getJson<{ readonly value: string }>(scene, "/store/key?key=town")).value, "Bern");
});

test.serial("the pages of concord up and of agreed keys, on three nodes with etcd", async (t) => {
  const scene = await Scene.open(t);
  await scene.page(MEMBER, { from: "npm start", before: "concord serve" });
  await scene.page(MEMBER, { from: "concord status", before: "concord serve" });
  t.regex(scene.lastLines.join("\n"), /^Mode: default\..* Keys under "lock:" are agreed\.$/m);
  await waitFor("the prefix to be agreed", async () => (await put(scene, "lock:first")).ok);
  scene.replace({ "name:ada": "lock:ada" });
  const reserve = () => scene.page(AGREE, { from: "If-None-Match", before: "concord lock" });
  await reserve();
  await t.throwsAsync(reserve, { message: /error: 412/ });
  for (const script of ["make-report.sh", "nightly.sh"]) {
    scene.write(script, "#!/bin/sh\necho fence $CONCORD_FENCE\n");
    chmodSync(scene.path(script), 0o755);
  }
  const given = `import { connect } from "concord/client"; const client = connect("http://localhost:8001");
    const makeReport = ({ fence }) => console.log("fence", String(fence));`;
  t.regex((await scene.page(AGREE, { from: "concord lock", before: "concord export", around: [given, ""] })).join(), /^fence \d+$/);
  await scene.page(AGREE, { from: "concord export" });
  t.is(await getJson(scene, "/v1/kv/lock:first"), 1);
  await scene.page("examples/manual/local-cluster.md");
  await notices(scene, "data: ", () => put(scene, "hello"));
});

test.serial("the other ways to start agreed keys", async (t) => {
  const scene = await Scene.open(t);
  const restart = async (page: string, from: string, before: string): Promise<void> => {
    await scene.page(page, { from, before });
    await scene.stop();
    await scene.prepare("rm -r data");
  };
  await restart(AGREE, "concord serve", "If-None-Match");
  await restart(MEMBER, "concord serve", "concord status");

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
  await restart(MEMBER, "--agree-login-file", "RAFT_BIND_ADDR");

  await scene.page(MEMBER, { from: "RAFT_BIND_ADDR" });
  await waitFor("an agreed write", async () => (await put(scene, "key1")).ok);
  t.is(await getJson(scene, "/v1/kv/key1"), 1);
});

/** ioredis waits one second for the slots, which a busy machine can miss. */
const PATIENT = "slotsRefreshTimeout: 60_000";

test.serial("the ring page", async (t) => {
  const scene = await Scene.open(t);
  t.regex((await scene.page(RING, { before: "createCluster" })).join("\n"), /3 copies of each/);
  scene.replace({ "}]);": `}], { ${PATIENT} });` });
  const imports = 'import { Cluster } from "ioredis"; import { createCluster } from "redis";';
  const use = 'console.log(await ioredis.ping(), await nodeRedis.sendCommand(undefined, true, ["PING"])); process.exit();';
  t.deepEqual(await scene.page(RING, { from: "createCluster", before: "dnsLookup", around: [imports, use] }), ["PONG PONG"]);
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
  await scene.page(RING, { from: "concord forget" });
  t.is((await getJson<unknown[]>(scene, "/store")).length, keys.length);
});

test.serial("the cluster client with TLS and a token", async (t) => {
  const scene = await Scene.open(t);
  // The certificate names no IP address.
  await fillCertificateFolder(scene.path("certs"), [["localhost"]], 1, Date.now());
  scene.replace({ "n1.example.org": "localhost", "process.env.TOKEN": JSON.stringify(WRITE_TOKEN) });
  scene.replace({ "dnsLookup:": `${PATIENT}, dnsLookup:` });
  const tls = "--tls-cert=certs/localhost.crt --tls-key=certs/localhost.key --tls-ca=certs/ca.crt";
  const secrets = `--cluster-key-file=${await clusterKeyFile(t)} --token-file=${await tokenFile(t)} ${tls}`;
  const ring = "--memory --copies=1 --partitions=8 --timeout=60 --peers=https://localhost:8001,https://localhost:8002";
  for (const port of [8001, 8002])
    await scene.prepare(`concord serve --port=${port} --address=https://localhost:${port} ${ring} ${secrets}`);
  const imports = 'import { readFileSync } from "node:fs"; import { Cluster } from "ioredis";';
  const use = `await cluster.set("town", "Bern");
    const hosts = await Promise.all(cluster.nodes("master").map((node) => node.ping().then(() => node.options.host)));
    console.log(hosts.join(), await cluster.get("town"));
    process.exit();`;
  const status = `curl --cacert certs/ca.crt --oauth2-bearer ${WRITE_TOKEN} https://localhost:8001/v1/ring`;
  await waitFor("both nodes to hold their share", async () => {
    const { nodes = [], moves = [] } = JSON.parse((await scene.prepare(`${status} || echo {}`)).at(-1)!) as Partial<RingReport>;
    return moves.length === 0 && nodes.filter(({ partitions }) => partitions.length === 4).length === 2;
  });
  t.deepEqual(await scene.page(RING, { from: "dnsLookup", before: "concord forget", around: [imports, use] }), [
    "localhost,localhost Bern",
  ]);
});

test.serial("the page that replaces Redis and Sentinel", async (t) => {
  const [scene, redisPort] = await Promise.all([Scene.open(t), startRedisServer(t)]);
  await (
    await connectLines(t, redisPort)
  )("RPUSH jobs imported");
  scene.replace({ "localhost:6379": `127.0.0.1:${redisPort}` });
  await scene.page(PRIMARY, { from: "--primary=mymaster", before: "SENTINEL" });
  const urls = [8001, 8002, 8003].map((port) => ({ url: `http://127.0.0.1:${scene.port(port)}` }));
  const allFollow = async () => (await Promise.all(urls.map(primaryStatus))).every(({ copies }) => copies.length === 2);
  await waitFor("two followers", allFollow);
  await waitFor("a voter to spare", async () => (await primaryStatus(urls[0]!)).voters?.spare === 1);
  await scene.page(PRIMARY, { from: "SENTINEL", around: ["", "redis.disconnect(); process.exit();"] });
  t.deepEqual(await getJson(scene, "/v1/kv/jobs"), ["imported", "send mail"]);
  t.like(await primaryStatus(urls[0]!), { role: "primary" });
  await scene.page("examples/manual/applications.md", { around: ["", "process.exit();"] });
  t.deepEqual(await getJson(scene, "/v1/kv/bull:mail:wait"), ["welcome-7"]);
});

test.serial("the section about voters", async (t) => {
  const scene = await Scene.open(t);
  await scene.page(PRIMARY, { before: "--primary=mymaster" });
  const voters = async () => (await primaryStatus({ url: `http://127.0.0.1:${scene.port(8001)}` })).voters;
  await waitFor("three voters", async () => (await voters())?.spare === 1);
  t.like(await voters(), { isInEffect: true, needed: 2 });
});

test.serial("every command and program in the reference pages has run", (t) => {
  const left = EXAMPLES.filter((example) => !DONE.has(example));
  t.true(DONE.size > 50);
  const unexplained = left.filter(({ text }) => !Object.hasOwn(NOT_RUN, text)).map(({ page, text }) => `${page}: ${text}`);
  t.deepEqual(unexplained, [], "add these to a test in this file");
  t.deepEqual(
    Object.keys(NOT_RUN).filter((text) => /\bconcord\b/.test(text) || !left.some((example) => example.text === text)),
    [],
    "NOT_RUN holds only commands of other programs that a page shows",
  );
});

test("commands are split at line ends outside quotes, and a block of an unknown language is reported", (t) => {
  const page = ["```sh", "a \\", "  b   # a remark", 'c "#', 'd"   # {"x":1}', "```", "```python", "e", "```", "```text", "f", "```"];
  t.deepEqual(
    examplesIn("page", page.join("\n")).map(({ kind, text, shown }) => [kind, text, shown]),
    [
      ["command", "a \\\n  b", []],
      ["command", 'c "#\nd"', ['{"x":1}']],
      ["unknown", "e", []],
    ],
  );
});
