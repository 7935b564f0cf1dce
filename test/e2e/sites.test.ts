/** A hub with spokes that nobody can dial, in real processes: what works at a spoke, and what an operator sees. */
import { join } from "node:path";
import test from "ava";
import { Redis } from "ioredis";
import type { Command } from "../../cmd/cli/command.ts";
import { backup } from "../../cmd/commands/backup.ts";
import { doctor } from "../../cmd/commands/doctor.ts";
import { mayStop } from "../../cmd/commands/may-stop.ts";
import { forget, leave, members } from "../../cmd/commands/members.ts";
import { status } from "../../cmd/commands/status.ts";
import { connectResp } from "../api/redis/resp-client.ts";
import { runWithStreams } from "../cmd/terminal.ts";
import { NEWEST, releasedProgram } from "../released/releases.ts";
import { send } from "../support/http.ts";
import { pairs, putAll, sameData } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { allAlive, createStar, startStar } from "../support/star.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

const run = (command: Command, node: NodeProcess, ...argv: string[]) => runWithStreams(command, [...argv, `--node=${node.url}`]);

/** No ping comes within a test, so only a push can deliver a write. */
const RARE_PINGS = { pingfreq: 600, timeout: 30 };

test.serial("writes, streams, binary keys and published messages go from spoke to spoke without a repair", async (t) => {
  const { spokes } = await startStar(t, { spokes: 2, ...RARE_PINGS });
  const [first, second] = [await connectResp(t, spokes[0]!.port), await connectResp(t, spokes[1]!.port)];
  const repairsBefore = (await spokes[1]!.status())!.repairs;
  t.is(await first("XADD", "events", "1-1", "a", "b"), "$1-1");
  t.is(await first("SET", "\xff\xfe", "binary"), "+OK");
  t.is(await first("SET", "brief", "1", "PX", "200"), "+OK");
  await waitFor("the writes", async () => (await second("GET", "\xff\xfe")) === "$binary", { nodes: spokes });
  t.is(await second("XLEN", "events"), ":1");
  await waitFor("the expiry", async () => (await second("DBSIZE")) === ":2", { nodes: spokes });
  t.deepEqual((await spokes[1]!.status())!.repairs, repairsBefore);

  const subscriber = new Redis(spokes[1]!.port, "127.0.0.1");
  t.teardown(() => subscriber.disconnect());
  const received: string[] = [];
  subscriber.on("message", (_channel: string, message: string) => received.push(message));
  await subscriber.subscribe("news");
  for (const message of ["one", "two", "three"]) await first("PUBLISH", "news", message);
  await waitFor("the messages", () => received.includes("three"), { nodes: spokes });
  t.deepEqual(received, ["one", "two", "three"]);
});

test.serial("a healthy star looks healthy, and its hub shows when a spoke that is away last was in sync", async (t) => {
  const { hubs, spokes, nodes } = await startStar(t, { spokes: 3 });
  const [hub, shop, away] = [hubs[0]!, spokes[0]!, spokes[2]!];
  t.is((await send(shop.url, "PUT", "/v1/kv/a?w=2", { body: "1" })).status, 200);
  await sameData(nodes, 1);
  for (const node of [hub, shop])
    await waitFor("no finding", async () => (await run(doctor, node)).stdout.includes("No problems found."), { nodes });
  t.regex((await run(doctor, shop)).stdout, /^All four nodes are up\. shop1 and hub1 hold the same data\./);
  t.regex((await run(status, shop)).stdout, /shop2 .* up via hub1/);
  t.regex((await run(members, shop)).stdout, /shop3 .* up via hub1/);
  t.notRegex((await send(shop.url, "GET", "/metrics")).text, /concord_peer_up\{.*\} 0/);
  t.regex((await run(forget, shop, "shop2")).failure, /shop2 is up/);
  t.regex((await run(leave, hub, "shop2")).failure, /cannot dial shop2: run concord leave on that machine/);
  t.regex((await send(shop.url, "PUT", "/v1/kv/a?w=3", { body: "2" })).text, /2 of 3 nodes .* only through another do not count/);

  await waitFor("all to be in sync", async () => (await hub.status())?.peers.every(({ inSync }) => inSync));
  await away.end("SIGKILL");
  await waitFor("the hub's row", async () => /shop3 .* down .* last in sync \d+ s ago/.test((await run(members, hub)).stdout), { nodes });
  await waitFor("the spoke's row", async () => /shop3 .* down/.test((await run(status, shop)).stdout), { nodes });
});

test.serial("a spoke takes a backup, may stop and leaves, and its last hub warns", async (t) => {
  const { hubs, spokes, nodes } = await startStar(t, { spokes: 3 });
  await putAll(spokes[0]!, pairs("order", 100));
  await sameData(nodes, 100);
  t.like(await run(backup, spokes[1]!, join(await temporaryFolder(t), "backup")), { exitCode: 0 });
  t.like(await run(mayStop, spokes[0]!, "--wait=60"), { exitCode: 0, bytes: Buffer.from("yes\n") });
  t.regex((await run(mayStop, hubs[0]!, "--wait=60")).stderr, /warning: This node is the last hub of shop1, shop2, shop3\./);
  t.regex((await run(leave, hubs[0]!, "--dry-run")).stdout, /warning: This node is the last hub of/);
  await putAll(spokes[2]!, pairs("last", 10));
  t.like(await run(leave, spokes[2]!), { exitCode: 0 });
  await sameData(nodes.slice(0, 3), 110);
  await waitFor("the others to drop it", async () => (await spokes[0]!.status())?.peers.length === 2, { nodes });
});

test.serial("spokes that all advertise the same address get each other's writes, also after restarts", async (t) => {
  const { hubs, spokes, nodes } = await startStar(t, { spokes: 3, sharesAddress: true, pingfreq: 10, timeout: 30 });
  for (const [round, restarted] of [spokes[0]!, hubs[0]!].entries()) {
    for (const { url, name } of spokes) t.is((await send(url, "PUT", `/v1/kv/${name}-${round}?w=2`, { body: "1" })).status, 200, name);
    await sameData(nodes, 3 * (round + 1));
    await restarted.end("SIGTERM");
    await restarted.start();
    await allAlive(nodes);
  }
  for (const node of [hubs[0]!, spokes[1]!]) {
    await waitFor("no finding", async () => (await run(doctor, node)).stdout.includes("No problems found."), { nodes });
    t.is((await node.status())?.peers.length, 3);
  }
});

test.serial("a star of the last release is upgraded node by node", async (t) => {
  const star = await createStar(t, { spokes: 2, program: await releasedProgram(t, NEWEST) });
  const nodes = [...star.nodes];
  for (const node of nodes) await node.start();
  for (const [at, { port, options }] of star.nodes.entries()) {
    await nodes[at]!.end("SIGTERM");
    const { program: _released, ...current } = options;
    nodes[at] = await new NodeProcess(t, port, current).start();
    for (const node of nodes) await putAll(node, pairs(`${node.name}-${at}-`, 1));
    await sameData(nodes, 3 * (at + 1));
  }
  await allAlive(nodes);
  t.is((await nodes[1]!.status())?.peers.find(({ name }) => name === "shop2")?.via, "hub1");
});

test.serial("with two hubs, either may die", async (t) => {
  const { hubs, spokes, nodes } = await startStar(t, { hubs: 2, spokes: 2 });
  t.is((await run(mayStop, hubs[0]!, "--wait=60")).stderr.includes("last hub"), false);
  for (const [at, hub] of hubs.entries()) {
    await hub.end("SIGKILL");
    const other = hubs[1 - at]!;
    const isRelayed = async () => (await spokes[0]!.status())?.peers.some(({ via }) => via === other.name);
    await waitFor(`${other.name} to relay`, isRelayed, { nodes });
    t.is((await send(spokes[0]!.url, "PUT", `/v1/kv/k${at}?w=2`, { body: "1" })).status, 200);
    await sameData([other, ...spokes], at + 1);
    await hub.start();
    await allAlive(nodes);
  }
  await sameData(nodes, 2);
});

test.serial("spokes of a star with over sixteen members exchange data after a restart", async (t) => {
  const { spokes, nodes } = await startStar(t, { spokes: 17, pingfreq: 10, timeout: 30 });
  const restarted = spokes.slice(0, 6);
  for (const spoke of restarted) await spoke.end("SIGTERM");
  for (const spoke of restarted) await spoke.start();
  await allAlive(nodes);
  for (const { url, name } of spokes) t.is((await send(url, "PUT", `/v1/kv/${name}?w=2`, { body: "1" })).status, 200, name);
  await sameData(nodes, spokes.length);
});
