/** A planned stop or handover loses and doubles no job, although the clients send again what was not answered. */
import assert from "node:assert/strict";
import test, { type ExecutionContext } from "ava";
import { primary as primaryCommand } from "../../../../cmd/commands/primary.ts";
import { connectLines } from "../../../api/redis/resp-client.ts";
import { runCommand } from "../../../cmd/terminal.ts";
import { send } from "../../../support/http.ts";
import { primaryOf, startProcessCluster } from "../../../support/process-clusters.ts";
import type { NodeProcess } from "../../../support/processes.ts";
import { isRingSettled } from "../../../support/rings.ts";
import { withTeardown, type Teardown } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import type { Account } from "../account.ts";
import { startClientsAtEachNode, startClusterClients, startSentinelClients } from "../moves.ts";

type Move = (t: Teardown, primary: NodeProcess, other: NodeProcess) => Promise<unknown>;

const VOTERS = "--voters=node1,node2,node3";

/** A worker with several jobs at once may finish them out of order, but not by this many. */
const OVERTAKEN_MAX = 50;

async function restart(node: NodeProcess): Promise<void> {
  await waitFor("a yes", async () => (await send(node.url, "GET", "/v1/may-stop")).status === 200, { nodes: [node] });
  await node.end("SIGTERM");
  await node.start();
  await waitFor("readiness", async () => (await send(node.url, "GET", "/readyz")).status === 200, { nodes: [node] });
}

const MOVES: readonly Move[] = [
  (_, primary) => restart(primary),
  async (_, primary, other) => assert.equal((await runCommand(primaryCommand, [other.name, `--node=${primary.url}`])).exitCode, 0),
  async (t, _, other) => assert.equal(await (await connectLines(t, other.port))("SENTINEL FAILOVER mymaster"), "+OK"),
];

const logsOf = (accounts: readonly Account[]) => ({ nodes: accounts.map(({ name, lines }) => ({ name, port: 0, lines })) });

async function moreJobs(accounts: readonly Account[]): Promise<void> {
  const goals = accounts.map(({ acknowledged }) => acknowledged.length + 10);
  const haveGoneOn = () => accounts.every(({ acknowledged }, at) => acknowledged.length >= goals[at]!);
  await waitFor("all clients to go on", haveGoneOn, logsOf(accounts));
}

/** Runs the steps under load, and asserts that no job is lost. Resolves with the jobs that were received twice. */
async function play(
  t: ExecutionContext,
  accounts: readonly Account[],
  count: number,
  step: (at: number) => Promise<void>,
  mayBeLate = false,
) {
  await moreJobs(accounts);
  for (let at = 0; at < count; at++) {
    await step(at);
    await moreJobs(accounts);
  }
  const lastJobs = accounts.map(({ acknowledged }) => acknowledged.at(-1)!);
  const haveReceived = () => accounts.every(({ received }, at) => received.at(-1)! > lastJobs[at]! + OVERTAKEN_MAX);
  await waitFor("the last jobs", haveReceived, logsOf(accounts));
  const lost = () => accounts.flatMap((one, at) => one.lost.filter((job) => job <= lastJobs[at]!).map((job) => `${one.name}: ${job}`));
  if (mayBeLate) await waitFor(`the late jobs ${lost().join()}`, () => lost().length === 0, logsOf(accounts));
  for (const { name, acknowledged, lines } of accounts) t.log(`${name}: ${acknowledged.length} jobs`, ...new Set(lines));
  t.deepEqual(lost(), []);
  return accounts.flatMap(({ name, doubled }) => doubled.map((job) => `${name}: ${job}`));
}

for (const [title, count, flags] of [
  ["three voters", 3, [VOTERS]],
  ["two nodes", 2, []],
] as const)
  test.serial(`18 planned moves under load lose and double no job: ${title}`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count, flags: ["--primary=mymaster", ...flags] });
    await primaryOf(nodes);
    const target = { name: "mymaster", sentinels: nodes.map(({ port }) => ({ host: "127.0.0.1", port })) };
    const doubled = await withTeardown(async (clients) =>
      play(t, await startSentinelClients(clients, target), 18, async (at) => {
        const primary = await primaryOf(nodes);
        const others = nodes.filter((node) => node !== primary);
        // Some clients stay with a former primary, so each node must get its turn to stop.
        await MOVES[at % MOVES.length]!(clients, primary, others[Math.floor(at / MOVES.length) % others.length]!);
        await waitFor("another primary", async () => (await primaryOf(nodes)) !== primary, { nodes });
      }),
    );
    t.deepEqual(doubled, []);
  });

test.serial("stops of followers lose and double no job of their own clients", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, flags: [VOTERS] });
  await primaryOf(nodes);
  const ports = nodes.map(({ port }) => port);
  const doubled = await withTeardown(async (clients) =>
    play(t, await startClientsAtEachNode(clients, ports), 12, async (at) => {
      const primary = await primaryOf(nodes);
      await restart(nodes.filter((node) => node !== primary)[at % 2]!);
    }),
  );
  t.deepEqual(doubled, []);
});

// Two holders can pop the same job meanwhile, and a job can wait for a repair, as ring.md says.
test.serial("stops of a ring's nodes lose no job", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, flags: ["--copies=2", "--partitions=8", "--primary"] });
  const statusOf = async ({ url }: NodeProcess) => (await send(url, "GET", "/status")).json;
  await waitFor("the ring to settle", async () => isRingSettled(await Promise.all(nodes.map(statusOf))), { nodes });
  const ports = nodes.map(({ port }) => port);
  await withTeardown(async (clients) => {
    const accounts = [...(await startClientsAtEachNode(clients, ports)), ...(await startClusterClients(clients, ports))];
    await play(t, accounts, 12, (at) => restart(nodes[at % nodes.length]!), true);
  });
});
