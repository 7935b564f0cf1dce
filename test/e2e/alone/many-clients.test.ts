/** Thousands of clients at real processes. */
import { pathToFileURL } from "node:url";
import test, { type ExecutionContext } from "ava";
import { readOpenFilesMax } from "../../../lib/net/listener/open-files.ts";
import { openMany, openRedis, openWatch, type Counting } from "../../api/delivery/crowd.ts";
import { connectResp } from "../../api/redis/resp-client.ts";
import { compared } from "../../support/explained.ts";
import { send } from "../../support/http.ts";
import { ROOT } from "../../support/launch.ts";
import { serialTestIf } from "../../support/linux.ts";
import { freePort } from "../../support/ports.ts";
import { pairs, primaryOf, putAll, startProcessCluster } from "../../support/process-clusters.ts";
import { NodeProcess } from "../../support/processes.ts";
import { isRingSettled } from "../../support/rings.ts";
import { waitFor } from "../../support/wait.ts";

const MIB = 1024 * 1024;

const testWithFiles = serialTestIf(() => readOpenFilesMax() >= 16_384, "16,384 open files");

const MEASURED = ["env", `NODE_OPTIONS=--expose-gc --import=${pathToFileURL(`${ROOT}/test/support/live-memory.mjs`).href}`];

async function startNode(t: ExecutionContext, wrap: readonly string[] = []): Promise<NodeProcess> {
  return new NodeProcess(t, await freePort(), {}).start({ wrap });
}

/** Since the last call. */
async function peakLiveMib(node: NodeProcess): Promise<number> {
  node.lines.length = 0;
  process.kill(node.pid, "SIGUSR2");
  const line = await waitFor("the memory report", () => node.lines.find((one) => one.startsWith("peak live bytes ")));
  return Number(line.split(" ").at(-1)) / MIB;
}

async function allGet(t: ExecutionContext, node: NodeProcess, readers: readonly Counting[], count: number): Promise<void> {
  await waitFor("all to arrive", () => readers.every((one) => one.count >= count || one.socket.destroyed), { nodes: [node] });
  t.deepEqual([...new Set(readers.map((one) => one.count))], [count], node.lines.join("\n"));
}

testWithFiles("without flags a node takes 10,000 Redis clients beside 5,000 watches, and no more", async (t) => {
  const node = await startNode(t);
  const subscribers = await openMany(9_999, () => openRedis(t, node.port, "SUBSCRIBE news"));
  const watchers = await openMany(5_000, () => openWatch(t, node.port, "conf/"));
  const publisher = await connectResp(t, node.port);
  t.is(await publisher("PUBLISH", "news", "1"), ":9999");
  await t.throwsAsync(openRedis(t, node.port, "PING"), { message: /limit of 10000 Redis clients/ });
  await t.throwsAsync(openWatch(t, node.port, ""), { message: /503/ });
  await putAll(node, pairs("conf/", 1));
  await allGet(t, node, [...subscribers, ...watchers], 1);
  for (const { socket } of [...subscribers, ...watchers]) socket.destroy();
  await waitFor("all to be gone", async () => {
    const { redisClients, watches } = (await send(node.url, "GET", "/status")).json;
    return redisClients.open === 1 && watches.open === 0;
  });
});

testWithFiles("a bulk write beside watchers and subscribers, at the primary and at a follower, deposes nobody", async (t) => {
  const flags = ["--voters=node1,node2,node3", "--notify-keyspace-events=E$"];
  const { nodes } = await startProcessCluster(t, { count: 3, flags });
  const primary = await primaryOf(nodes);
  const { term } = (await primary.status())!.primary!;
  const readers: Counting[] = [];
  for (const { port } of [primary, nodes.find((node) => node !== primary)!]) {
    readers.push(...(await openMany(150, () => openWatch(t, port, "conf/"))));
    readers.push(...(await openMany(500, () => openRedis(t, port, "SUBSCRIBE __keyevent@0__:set"))));
  }
  await putAll(primary, pairs("conf/", 5_000));
  await allGet(t, primary, readers, 5_000);
  t.is((await (await primaryOf(nodes)).status())!.primary!.term, term);
});

testWithFiles("on a ring, watchers and subscribers get all of a bulk write, and no node is taken for down", async (t) => {
  const flags = ["--copies=2", "--partitions=8", "--notify-keyspace-events=E$"];
  // The default timeout. With the 2 s of other tests, three cold nodes on two cores can miss a ping during this write without any reader.
  const { nodes } = await startProcessCluster(t, { count: 3, flags, timeout: 15 });
  const statuses = () => Promise.all(nodes.map(async ({ url }) => (await send(url, "GET", "/status")).json));
  await waitFor("the ring", async () => isRingSettled(await statuses()), { nodes });
  const { port } = nodes[0]!;
  const watchers = await openMany(300, () => openWatch(t, port, "conf/"));
  const subscribers = await openMany(1_000, () => openRedis(t, port, "SUBSCRIBE __keyevent@0__:set"));
  for (const { lines } of nodes) lines.length = 0;
  await putAll(nodes[1]!, pairs("conf/", 2_000));
  await allGet(t, nodes[0]!, [...watchers, ...subscribers], 2_000);
  t.notRegex(nodes.flatMap(({ lines }) => lines).join("\n"), /is down/);
});

testWithFiles("new clients get in while 400 others keep the node busy", async (t) => {
  const node = await startNode(t);
  const busy = await openMany(400, () => openRedis(t, node.port, "PING"));
  let replies = 0;
  for (const [at, { socket }] of busy.entries()) {
    socket.on("data", () => socket.write(`HSET h${at} f ${++replies}\r\n`));
    socket.write("PING\r\n");
  }
  await waitFor("the load", () => replies > 4_000);
  const before = replies;
  await Promise.all([...Array.from({ length: 300 }, () => openRedis(t, node.port, "PING")), send(node.url, "GET", "/livez")]);
  // With one connection for each iteration of the event loop, every busy client would get about a hundred replies.
  t.true(...compared((replies - before) / busy.length, "<", 15));
});

const STALLED: Record<string, { readonly channelOf: (at: number) => string; readonly bytes: number; readonly rounds: number }> = {
  "small messages on one channel": { channelOf: () => "all", bytes: 50, rounds: 2_000 },
  "large messages on a channel each": { channelOf: (at) => `own${at}`, bytes: 100_000, rounds: 120 },
};

for (const [what, { channelOf, bytes, rounds }] of Object.entries(STALLED))
  test.serial(`100 stalled subscribers stay within the bound on memory, and a fast one gets everything: ${what}`, async (t) => {
    const node = await startNode(t, MEASURED);
    const stalled = await openMany(100, (at) => openRedis(t, node.port, `SUBSCRIBE ${channelOf(at)}`));
    const fast = await openRedis(t, node.port, `SUBSCRIBE ${channelOf(0)} ${channelOf(1)}`);
    await waitFor("both subscriptions", async () => /pubsub_clients:101/.test((await (await connectResp(t, node.port))("INFO")) as string));
    for (const { socket } of stalled) socket.pause();
    const [publisher, text, baseline] = [await connectResp(t, node.port), "x".repeat(bytes), await peakLiveMib(node)];
    for (let left = rounds; left > 0; left--) await Promise.all(stalled.map((_, at) => publisher("PUBLISH", channelOf(at), text)));
    await allGet(t, node, [fast], rounds * (channelOf(0) === channelOf(1) ? 100 : 2));
    t.regex(node.lines.join("\n"), /disconnected a subscriber/);
    const grown = (await peakLiveMib(node)) - baseline;
    t.log(`${grown.toFixed(0)} MiB more`);
    t.true(...compared(grown, "<", 256));
  });

test.serial("100 stalled watchers stay within the bound on memory, and a fast one gets everything", async (t) => {
  const node = await startNode(t, MEASURED);
  const stalled = await openMany(100, (at) => openWatch(t, node.port, `k/${at}/`));
  const fast = await openWatch(t, node.port, "k/");
  for (const { socket } of stalled) socket.pause();
  const value = "x".repeat(90_000);
  const baseline = await peakLiveMib(node);
  for (let round = 1; round <= 80; round++) {
    await putAll(
      node,
      stalled.map((_, at) => ({ key: `k/${at}/`, value: value + round })),
    );
    await allGet(t, node, [fast], round * 100);
  }
  const grown = (await peakLiveMib(node)) - baseline;
  t.log(`${grown.toFixed(0)} MiB more`);
  t.true(...compared(grown, "<", 256));
});
