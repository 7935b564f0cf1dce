/** A planned stop or handover loses and doubles no job, although the clients send again what was not answered. */
import test from "ava";
import { connectLines } from "../../api/redis/resp-client.ts";
import { send } from "../../support/http.ts";
import { primaryOf, startProcessCluster } from "../../support/process-clusters.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { startClients } from "./moves.ts";

type Move = (t: Teardown, primary: NodeProcess, other: NodeProcess) => Promise<unknown>;

async function restart(node: NodeProcess): Promise<void> {
  await waitFor("a yes", async () => (await send(node.url, "GET", "/v1/may-stop")).status === 200, { nodes: [node] });
  await node.end("SIGTERM");
  await node.start();
  await waitFor("readiness", async () => (await send(node.url, "GET", "/readyz")).status === 200, { nodes: [node] });
}

const MOVES: readonly Move[] = [
  (_, primary) => restart(primary),
  (_, primary, other) => other.client.request("POST", `/v1/primary?to=${other.name}`),
  async (t, _, other) => (await connectLines(t, other.port))("SENTINEL FAILOVER mymaster"),
];

const COUNT = Number(process.env["MOVES"] ?? 50);

for (const [title, count, flags] of [
  ["three voters", 3, ["--voters=node1,node2,node3"]],
  ["two nodes", 2, []],
] as const)
  test.serial(`${COUNT} planned moves under load lose and double no job: ${title}`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count, flags: ["--primary=mymaster", ...flags] });
    await primaryOf(nodes);
    const target = { name: "mymaster", sentinels: nodes.map(({ port }) => ({ host: "127.0.0.1", port })) };
    await withTeardown(async (clients) => {
      const accounts = Object.entries(await startClients(clients, target));
      const logs = { nodes: accounts.map(([name, { lines }]) => ({ name, port: 0, lines })) };
      const moreJobs = async (): Promise<void> => {
        const goals = accounts.map(([, { acknowledged }]) => acknowledged.length + 10);
        await waitFor("all clients to go on", () => accounts.every(([, { acknowledged }], at) => acknowledged.length >= goals[at]!), logs);
      };
      for (let move = 0; move < COUNT; move++) {
        await moreJobs();
        const primary = await primaryOf(nodes);
        await MOVES[move % MOVES.length]!(
          clients,
          primary,
          nodes.find((node) => node !== primary)!,
        );
        await waitFor("another primary", async () => (await primaryOf(nodes)) !== primary, { nodes });
      }
      await moreJobs();
      for (const [name, account] of accounts) {
        // A queue is in order, so the worker has seen every earlier job when it has this one.
        const last = account.acknowledged.length;
        await waitFor(`the jobs of ${name}`, () => account.received.some((job) => job > account.acknowledged[last - 1]! + 50), logs);
        const lost = account.lost.filter((job) => account.acknowledged.indexOf(job) < last);
        t.deepEqual({ name, lost, doubled: account.doubled }, { name, lost: [], doubled: [] });
      }
    });
  });
