/** Complete nodes over real sockets: their log, their data after faults, startup and shutdown. */
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { ConcordError } from "../../lib/core/errors.ts";
import { startNode } from "../../lib/server/serve.ts";
import { createMemoryStorage } from "../../lib/storage/memory/memory.ts";
import { send } from "../support/http.ts";
import { startCluster, startTestNode, until, type TestNode } from "../support/nodes.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { clusterKeyFile } from "../support/secrets.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { compared, including } from "../support/explained.ts";

const put = (node: TestNode, key: string, value: unknown, query = "") =>
  send(node.url, "POST", `/store${query}`, { body: JSON.stringify({ key, value }) });
const read = async (node: TestNode, key: string) => (await send(node.url, "GET", `/store/key?key=${key}`)).json?.value;
const agree = (nodes: readonly TestNode[]) => () => new Set(nodes.map((node) => node.kv.hash())).size === 1;

test("a write to one of three nodes can be read from all", async (t) => {
  const nodes = await startCluster(t, 3);
  await until("all are up", () => nodes.every(({ lines }) => lines.includes("All peers are up")), nodes);
  const { status, json } = await put(nodes[0]!, "hello", "world", "?w=3");
  t.deepEqual([status, json.copies], [200, 3]);
  for (const node of nodes) t.is(await read(node, "hello"), "world");
  t.is((await send(nodes[1]!.url, "DELETE", "/store/key?key=hello")).status, 200);
  await until("the deletion is everywhere", () => nodes.every((node) => node.kv.get("hello") === undefined));
  t.true(agree(nodes)());
});

test("peers and clients can have separate ports, and each is rejected on the other's", async (t) => {
  const ports = await freePorts(2);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const clusterKey = await clusterKeyFile(t);
  const nodes = await Promise.all(ports.map((peerPort) => startTestNode(t, { peerPort, peers, clusterKeyFile: clusterKey })));
  const [one, two] = nodes as [TestNode, TestNode];
  t.deepEqual([one.address, one.url], [peers[0], `http://127.0.0.1:${one.port}`]);
  await until("they are up", () => nodes.every(({ lines }) => lines.includes("All peers are up")), nodes);
  t.is((await send(one.url, "POST", "/store?w=2", { body: '{"key":"k","value":1}' })).status, 200);
  t.is((await send(two.url, "GET", "/store/key?key=k")).json.value, 1);
  const atPeers = await send(peers[0]!, "GET", "/store/key?key=k");
  t.deepEqual([atPeers.status, atPeers.json.error], [403, `clients of this node must use port ${one.port} (--port)`]);
  const atClients = await send(one.url, "POST", "/peer", { body: "x" });
  t.deepEqual([atClients.status, atClients.json.error], [403, `peers of this node must use port ${ports[0]} (--peer-port)`]);
  for (const url of [one.url, peers[0]!]) t.is((await send(url, "GET", "/livez")).status, 200);
  await one.stop();
  await t.throwsAsync(send(peers[0]!, "GET", "/livez"));
});

test.serial("a node that was down is repaired, and none of its writes are lost", async (t) => {
  const [portA, portB] = (await freePorts(2)) as [number, number];
  const [urlA, urlB] = [`http://localhost:${portA}`, `http://localhost:${portB}`];
  const a = await startTestNode(t, { port: portA, peers: [urlB] });
  await a.ready;
  t.deepEqual(a.lines, [`Peer ${urlB} is not up yet`]);
  await put(a, "only-a", 1);
  const b = await startTestNode(t, { port: portB, peers: [urlA], timeoutMs: 5_000 });
  await b.ready;
  t.is(await read(b, "only-a"), 1, `the first round must repair it first: ${b.lines.join("\n")}`);
  t.true(...including(b.lines, `Peer ${urlA} is up`));
  t.true(...including(b.lines, `${urlA}: store hashes differ, replicating`));
  t.regex(
    b.lines.join("\n"),
    /repaired by full \(this node holds nothing yet\): 1 difference, 1 entry, \d+ bytes, in 1 request and \d+ ms/,
  );
  await until("a sees b", () => a.lines.includes(`Peer ${urlB} is up`), [a, b]);
  await until("both agree", () => a.lines.includes(`${urlB}: store hashes match, no replication needed`), [a, b]);
  t.is(a.lines.filter((line) => line === "All peers are up").length, 1);
});

/** A peer that accepts connections and stays silent until the test closes them. */
async function startSilent(t: ExecutionContext): Promise<{ readonly url: string; disconnect(): void }> {
  const silent = createServer(() => undefined);
  await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
  const disconnect = (): void => {
    silent.close();
    silent.closeAllConnections();
  };
  t.teardown(disconnect);
  return { url: `http://localhost:${(silent.address() as { port: number }).port}`, disconnect };
}

test("a client's request waits for the first round with the peers, and a peer's does not", async (t) => {
  const peer = await startSilent(t);
  const node = await startTestNode(t, { peers: [peer.url], timeoutMs: 60_000 });
  let answered = false;
  const reading = send(node.url, "GET", "/store/key?key=x").finally(() => (answered = true));
  t.is((await send(node.url, "GET", "/ping")).status, 200);
  t.is((await send(node.url, "GET", "/status")).status, 200);
  t.false(answered, "the read was sent first");
  peer.disconnect();
  t.is((await reading).status, 404);
});

test("a client does not wait forever for a silent peer", async (t) => {
  const peer = await startSilent(t);
  const node = await startTestNode(t, { peers: [peer.url], timeoutMs: 500 });
  t.is((await send(node.url, "GET", "/store/key?key=x")).status, 404);
});

test("a request that arrives during startup is answered", async (t) => {
  const port = await freePort();
  const starting = startTestNode(t, { port });
  let answer: Awaited<ReturnType<typeof send>> | undefined;
  for (let i = 0; i < 200 && answer === undefined; i++) {
    answer = await send(`http://127.0.0.1:${port}`, "GET", "/ping").catch(() => undefined);
  }
  t.is(answer?.status, 200);
  await starting;
});

test("stopping releases the port and the folder, and a restart finds the data", async (t) => {
  const folder = await temporaryFolder(t);
  const first = await startTestNode(t, { folder });
  await put(first, "k", { deep: [1, 2] });
  const error = await t.throwsAsync(startTestNode(t, { folder }), { instanceOf: ConcordError });
  t.is(error?.code, "locked");
  await first.stop();
  await t.throwsAsync(send(first.url, "GET", "/ping"), { code: "ECONNREFUSED" });
  const second = await startTestNode(t, { folder, port: first.port });
  t.deepEqual(await read(second, "k"), { deep: [1, 2] });
});

test("a port conflict is reported in one line, before anything is opened", async (t) => {
  const node = await startTestNode(t);
  const folder = join(tmpdir(), "concord-never-made");
  const error = await t.throwsAsync(startTestNode(t, { port: node.port, folder }), { instanceOf: ConcordError });
  t.is(error?.code, "invalid");
  t.regex(error?.message ?? "", new RegExp(`^port ${node.port} is taken already: stop the program that listens there, or choose another`));
});

test("invalid options are rejected with an error that names them", async (t) => {
  const refused = async (options: Parameters<typeof startNode>[0], message: RegExp) => {
    const error = await t.throwsAsync(startNode({ memory: options.folder === undefined, ...options }), { instanceOf: ConcordError });
    t.regex(error?.message ?? "", message);
  };
  await refused({ port: 70_000, peers: [] }, /the port is 70000/);
  await refused({ port: 0, peers: ["localhost:8002"] }, /"localhost:8002" is not a base URL: write http:\/\/localhost:8002/);
  await refused({ port: 0, peers: ["ftp://x"] }, /is not a base URL, such as/);
  await refused({ port: 0, peers: ["http://x:1/?a=b"] }, /may only contain a host/);
  await refused({ port: 0, peers: [], pingEveryMs: 0 }, /the ping interval is 0 s/);
  await refused({ port: 0, peers: [], name: "" }, /the name must have/);
  await refused({ port: 0, peers: [], hostname: "192.0.2.1", insecure: true }, /192\.0\.2\.1 is not an address of this machine/);
});

test("a disk failure stops the node with one clear log line; reads continue and writes are rejected", async (t) => {
  const memory = createMemoryStorage();
  let failing = false;
  const broken = () => Promise.reject(new ConcordError("disk-full", "the disk that holds /d has no room"));
  const node = await startTestNode(t, { storage: { ...memory, write: (batch) => (failing ? broken() : memory.write(batch)) } });
  await put(node, "k", 1);
  failing = true;
  const { status, json } = await put(node, "k", 2);
  t.deepEqual([status, json], [504, { error: "the write may or may not be stored: the disk that holds /d has no room" }]);
  t.is((await node.failed).message, "the disk that holds /d has no room");
  t.deepEqual(node.lines, ["this node has stopped: the disk that holds /d has no room"]);
  t.is(await read(node, "k"), 1);
  t.is((await put(node, "k", 3)).status, 507);
  t.is((await send(node.url, "GET", "/status")).json.stopped, "the disk that holds /d has no room");
});

test("stopping finishes pending writes and rejects new ones", async (t) => {
  const memory = createMemoryStorage();
  let writes = 0;
  const storage = {
    ...memory,
    write: (batch: Parameters<typeof memory.write>[0]) => (writes++, sleep(300).then(() => memory.write(batch))),
  };
  const node = await startTestNode(t, { storage });
  const inFlight = put(node, "a", 1);
  await until("the write is in flight to the disk", () => writes > 0);
  const stopping = node.stop();
  await t.throwsAsync(node.kv.write([{ key: "b", value: Buffer.from("1") }]), { message: /this node is stopping/ });
  t.is((await inFlight).status, 200);
  await stopping;
  t.true(...compared(memory.records.size, ">", 0));
});

test("stopping pushes the last writes to the peers", async (t) => {
  const [a, b] = (await startCluster(t, 2)) as [TestNode, TestNode];
  await until("both are up", () => [a, b].every(({ lines }) => lines.includes("All peers are up")), [a, b]);
  const writes = Array.from({ length: 200 }, (_, i) => a.kv.write([{ key: `k${i}`, value: Buffer.from("1") }]));
  await Promise.all(writes);
  await a.stop();
  t.is(b.kv.status().keys, 200);
});
