/** Concord nodes next to an independent implementation of the base protocol. */
import { createServer, request } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import test, { type ExecutionContext } from "ava";
import { keygen } from "../../../../cmd/commands/keygen.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { startForeignNode } from "../foreign-node.ts";
import { send } from "../../../support/http.ts";
import { startTestNode, until, type TestNode } from "../../../support/nodes.ts";
import { freePort, serveDuring } from "../../../support/ports.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { including, related, someOf } from "../../../support/explained.ts";

const put = (node: TestNode, key: string, value: unknown, query = "") =>
  send(node.url, "POST", `/store${query}`, { body: JSON.stringify({ key, value }) });
const read = async (node: TestNode, key: string) => (await send(node.url, "GET", `/store/key?key=${key}`)).json?.value;

test("a foreign peer is reported up and receives the whole store, then each new write", async (t) => {
  const foreign = await startForeignNode(t);
  const node = await startTestNode(t, { peers: [foreign.url] });
  await put(node, "before", { a: 1 });
  await until("the peer is up", () => node.lines.includes(`Peer ${foreign.url} is up`), [node]);
  await until("the peer has the existing keys", () => foreign.data.has("before"), [node]);
  t.true(...including(node.lines, "All peers are up"));
  t.true(...including(node.lines, `${foreign.url}: store hashes differ, replicating`));
  await put(node, "after", "x");
  await until("the peer has the write", () => foreign.data.get("after") === "x");
  t.deepEqual(foreign.data.get("before"), { a: 1 });
});

test("a web server that is not a store is reported and receives no data", async (t) => {
  const requests: string[] = [];
  const server = createServer((incoming, outgoing) => {
    requests.push(`${incoming.method} ${incoming.url}`);
    // Like many web servers, it returns the same page for every path.
    outgoing
      .writeHead(incoming.method === "GET" ? 200 : 405, { "content-type": "text/html" })
      .end("\n<!doctype html><title>My app</title>");
  });
  const url = `http://localhost:${await serveDuring(t, server)}`;
  const node = await startTestNode(t, { peers: [url] });
  const line = `Peer ${url} is down: the server at this address is not a Concord node; it answers GET /ping with a page`;
  await until("the reason is logged", () => node.lines.includes(line), [node]);
  await put(node, "k", "v");
  node.tick();
  await sleep(50);
  t.deepEqual([...new Set(requests)], ["POST /peer", "GET /ping"]);
  t.false(...someOf(node.lines, (other) => other.includes("base protocol")));
});

test("a write with w=2 counts a foreign peer that accepted it", async (t) => {
  const foreign = await startForeignNode(t);
  const node = await startTestNode(t, { peers: [foreign.url] });
  await until("the peer is up", () => node.lines.includes(`Peer ${foreign.url} is up`), [node]);
  const { status, json } = await put(node, "k", "v", "?w=2");
  t.deepEqual([status, json.copies], [200, 2]);
  t.is(foreign.data.get("k"), "v");
});

test("nothing is pushed again while the peer's hash is unchanged, and everything when it returns empty", async (t) => {
  const port = await freePort();
  const first = await startForeignNode(t, port);
  const node = await startTestNode(t, { peers: [first.url] });
  for (let i = 0; i < 250; i++) await node.kv.write([{ key: `k${i}`, value: Buffer.from(`"v${i}"`) }]);
  await until("the peer has all keys", () => first.data.size === 250, [node]);
  await until("the peer's hash has been read", () => first.seen.at(-1) === "GET /store/hash", [node]);
  const pushes = () => first.seen.filter((line) => line === "POST /replicate").length;
  const pushesBefore = pushes();
  for (let i = 0; i < 5; i++) {
    node.tick();
    await sleep(30);
  }
  t.is(pushes(), pushesBefore);
  await first.stop();
  await until("the peer is down", () => node.lines.some((line) => line.startsWith(`Peer ${first.url} is down:`)), [node]);
  await put(node, "while-away", 1);
  const second = await startForeignNode(t, port);
  await until("the peer has all keys again", () => second.data.size === 251, [node]);
});

test("a foreign node that pushes its stale store does not overwrite acknowledged writes", async (t) => {
  const foreign = await startForeignNode(t);
  const node = await startTestNode(t, { peers: [foreign.url] });
  await put(node, "k", "old");
  await put(node, "gone", "old");
  await until("the peer has both keys", () => foreign.data.size === 2, [node]);
  const handAround = async (key: string, value: unknown) => send(node.url, "POST", "/replicate", { body: JSON.stringify({ key, value }) });
  await put(node, "k", "new");
  await until("the peer has the new value", () => foreign.data.get("k") === "new", [node]);
  const { hash } = (await send(node.url, "GET", "/store/hash")).json;
  await handAround("k", "new");
  t.is((await send(node.url, "GET", "/store/hash")).json.hash, hash, "an echoed value is ignored");
  await handAround("k", "theirs");
  t.is(await read(node, "k"), "theirs", "a write on the peer replaces the value that it was sent");
  t.is(node.kv.get("k")?.siblings, 1);
});

test("values that a foreign node sends back are ignored, even if the key was deleted since", async (t) => {
  const foreign = await startForeignNode(t);
  const node = await startTestNode(t, { peers: [foreign.url] });
  await put(node, "k", "old");
  await put(node, "gone", "old");
  await until("the peer has both keys", () => foreign.data.size === 2, [node]);
  await foreign.stop();
  await until("the peer is down", () => node.lines.some((line) => line.includes("is down")), [node]);
  await put(node, "k", "new");
  await send(node.url, "DELETE", "/store/key?key=gone");
  for (const key of ["k", "gone"]) await send(node.url, "POST", "/replicate", { body: `{"key":"${key}","value":"old"}` });
  t.is(await read(node, "k"), "new");
  t.is(await read(node, "gone"), undefined);
});

test("pairs from an unknown sender become siblings of client writes and replace each other", async (t) => {
  const node = await startTestNode(t);
  const replicate = (body: string) => send(node.url, "POST", "/replicate", { body });
  t.deepEqual((await replicate('{"key":"k","value":"v"}')).json, { message: "Key-value pair replicated successfully" });
  t.is(await read(node, "k"), "v");
  await replicate('[{"key":"k","value":"w"},{"key":"l","value":1},{"key":"l","value":2}]');
  t.is(await read(node, "k"), "w");
  t.is(await read(node, "l"), 2);
  t.is(node.kv.get("k")?.siblings, 1);
  await put(node, "k", "acknowledged");
  t.is(node.kv.get("k")?.siblings, 1);
  await replicate('{"key":"k","value":"theirs"}');
  t.deepEqual(
    node.kv
      .siblings("k")
      .map(({ value }) => Buffer.from(value).toString())
      .sort(),
    ['"acknowledged"', '"theirs"'],
  );
  await put(node, "k", "both seen");
  t.is(node.kv.get("k")?.siblings, 1);
});

test("changes that the base protocol cannot express are skipped, with one warning", async (t) => {
  const foreign = await startForeignNode(t);
  const node = await startTestNode(t, { peers: [foreign.url] });
  await node.kv.write([{ key: "picture", value: Buffer.from([1, 2]), contentType: "image/png" }]);
  await until("the peer is up", () => node.lines.includes(`Peer ${foreign.url} is up`), [node]);
  await put(node, "a", 1);
  await send(node.url, "DELETE", "/store/key?key=a");
  await put(node, "b", 1);
  await until("the peer has b", () => foreign.data.has("b"), [node]);
  t.false(...related(foreign.data, "has", "picture"));
  t.is(node.lines.filter((line) => line.includes("does not support deletions")).length, 1);
});

test("streams, consumer groups and binary keys work beside it", async (t) => {
  const foreign = await startForeignNode(t);
  const node = await startTestNode(t, { peers: [foreign.url] });
  await until("the peer is up", () => node.lines.includes(`Peer ${foreign.url} is up`), [node]);
  const replies = [await node.command("XADD s 1 f v"), await node.command("XGROUP CREATE s g 0"), await node.command('SET "\\xff" 1')];
  t.deepEqual(replies, ['"1-0"', "OK", "OK"]);
});

test("a proxy's 502 is blamed neither on another cluster nor on the peer", async (t) => {
  const server = createServer((_incoming, outgoing) => outgoing.writeHead(502).end("<html>Bad Gateway</html>"));
  const url = `http://localhost:${await serveDuring(t, server)}`;
  const clusterKeyFile = join(await temporaryFolder(t), "key");
  await runCommand(keygen, [clusterKeyFile]);
  for (const options of [{}, { clusterKeyFile }]) {
    const node = await startTestNode(t, { peers: [url], ...options });
    await until("the peer is down", () => node.kv.status().peers[0]!.why, [node]);
    t.regex(node.kv.status().peers[0]!.why!, /^it answered 502.*: a proxy may have sent that/);
  }
});

/** A hub behind a proxy that answers 404 to the requests that `isRefused` names, and a shop that has met it. */
async function startBehindProxy(t: ExecutionContext) {
  const [port, folder] = await Promise.all([freePort(), temporaryFolder(t)]);
  const proxy = { isRefused: (_line: string): boolean => false, passed: [] as string[] };
  const server = createServer((incoming, outgoing) => {
    const { method, url: path, headers } = incoming;
    if (proxy.isRefused(`${method} ${path}`)) return void outgoing.writeHead(404).end();
    proxy.passed.push(`${method} ${path}`);
    const onward = request({ port, host: "127.0.0.1", method, path, headers }, (answer) =>
      answer.pipe(outgoing.writeHead(answer.statusCode!, answer.headers)),
    );
    incoming.pipe(onward.on("error", () => outgoing.destroy()));
  });
  const address = `http://localhost:${await serveDuring(t, server)}`;
  const hub = await startTestNode(t, { port, address });
  const nowhere = `http://localhost:${await freePort()}`;
  const startShop = () => startTestNode(t, { name: "shop", folder, join: [address], address: nowhere });
  const shop = await startShop();
  await Promise.all([put(hub, "deleted", 1), put(hub, "changed", "old")]);
  await until("the shop has the keys", () => shop.kv.status().keys === 2, [hub, shop]);
  return { proxy, server, hub, shop, startShop };
}

for (const [how, restarts, refused] of [
  ["to everything", false, /./],
  ["to everything, and the shop restarts", true, /./],
  ["to frames until the hash has been read", false, /peer/],
] as const)
  test(`a proxy that answers 404 ${how} is an outage, and no more`, async (t) => {
    const { proxy, server, hub, startShop, ...first } = await startBehindProxy(t);
    proxy.isRefused = (line) => refused.test(line) && !proxy.passed.includes("GET /store/hash");
    server.closeAllConnections();
    if (restarts) await first.shop.stop();
    await hub.kv.write([{ key: "deleted", value: undefined }]);
    await put(hub, "changed", "new");
    const shop = restarts ? await startShop() : first.shop;
    await until("the hub is down", () => shop.lines.some((line) => line.includes(" is down: ")), [shop]);
    proxy.isRefused = () => false;
    await until("the nodes agree", () => shop.kv.hash() === hub.kv.hash(), [hub, shop]);
    t.deepEqual([await read(hub, "deleted"), await read(hub, "changed")], [undefined, "new"]);
    t.false(...including(proxy.passed, "POST /replicate"));
    t.false(...someOf(shop.lines, (line) => line.includes("base protocol")));
  });

test("a member that has passed for a base peer is a Concord node again as soon as /peer answers", async (t) => {
  const { proxy, server, hub, shop } = await startBehindProxy(t);
  proxy.isRefused = (line) => line.includes("/peer");
  server.closeAllConnections();
  await until(
    "it passes for one",
    () => shop.lines.some((line) => line.includes("no replication needed") && proxy.passed.at(-1) === "GET /store/hash"),
    [shop],
  );
  proxy.isRefused = () => false;
  await shop.kv.write([{ key: "deleted", value: undefined }]);
  await until("the deletion arrives", () => hub.kv.get("deleted") === undefined, [shop, hub]);
  t.false(...including(proxy.passed, "POST /replicate"));
});

for (const restarts of [false, true])
  test(`a foreign node at the address of a stopped member gets the whole store${restarts ? ", also after a restart" : ""}`, async (t) => {
    const [ours, folder] = await Promise.all([startTestNode(t), temporaryFolder(t)]);
    const start = () => startTestNode(t, { folder, peers: [ours.address] });
    const first = await start();
    await put(first, "k", "v");
    await until("the member has the key", () => ours.kv.get("k") !== undefined, [first, ours]);
    await ours.stop();
    if (restarts) await first.stop();
    const node = restarts ? await start() : first;
    for (const round of ["first", "second"]) {
      const foreign = await startForeignNode(t, ours.port);
      await until(`the ${round} foreign node has the key`, () => foreign.data.get("k") === "v", [node]);
      // The acknowledgement follows the reading of the hash, which must not reach the next foreign node.
      t.is((await put(node, round, 1, "?w=2")).status, 200);
      await foreign.stop();
    }
    t.true(...including(node.lines, `Peer ${ours.address} speaks only the base protocol`));
  });
