/** Real nodes continue their writers after an orderly restart. Twins, kills and the last release cost a writer, and no increment. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cp } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import { createNode } from "../../lib/server/embedded.ts";
import { openBroker, startAt } from "../net/mqtt/support.ts";
import { NEWEST, releasedProgram } from "../released/releases.ts";
import { scriptOf } from "../support/launch.ts";
import { logInto } from "../support/nodes.ts";
import { freePort } from "../support/ports.ts";
import { allUp, primaryOf, sameHash, startProcessCluster } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { startStar } from "../support/star.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

const count = (node: NodeProcess) => node.client.store.increment("visits");

async function restart(node: NodeProcess): Promise<void> {
  await node.end("SIGTERM");
  await node.start();
}

/** The counter's value and the number of writers, once the nodes are equal. */
async function outcomeAt(nodes: readonly NodeProcess[]): Promise<{ visits: unknown; writers: number }> {
  await sameHash(nodes);
  const { client, url } = nodes[0]!;
  const visits: unknown = await (await fetch(`${url}/v1/kv/visits`)).json();
  return { visits, writers: (await client.status()).incarnations };
}

test.serial("a rolling restart under writes adds no writer", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3 });
  let visits = 0;
  for (const node of nodes) {
    await count(node);
    visits++;
    const restarted = restart(node).then(() => true);
    const other = nodes.find((one) => one !== node)!;
    for (; !(await Promise.race([restarted, sleep(20, false)])); visits++) await count(other);
    await allUp(nodes);
  }
  for (const node of nodes) await count(node);
  t.deepEqual(await outcomeAt(nodes), { visits: visits + 3, writers: 3 });
});

for (const flag of ["--primary=shop", "--voters=node1,node2,node3"]) {
  test.serial(`with ${flag}, a rolling restart leaves at most one writer for each node`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 3, flags: [flag] });
    for (let restarts = 0; restarts < 3; restarts++) {
      const primary = await primaryOf(nodes);
      await count(primary);
      await restart(primary);
      await allUp(nodes);
    }
    await count(await primaryOf(nodes));
    const { visits, writers } = await outcomeAt(nodes);
    t.deepEqual([visits, Math.max(3, writers)], [4, 3]);
  });
}

test.serial("a spoke adds no writer, and of its twins only one continues it", async (t) => {
  const { hubs, spokes, nodes } = await startStar(t, { spokes: 1 });
  const shop = spokes[0]!;
  for (let night = 0; night < 2; night++) {
    await count(shop);
    await restart(shop);
  }
  await count(shop);
  await shop.end("SIGTERM");
  const folder = join(await temporaryFolder(t), "twin");
  await cp(shop.options.folder!, folder, { recursive: true });
  const twin = new NodeProcess(t, await freePort(), { ...shop.options, folder });
  t.is((await hubs[0]!.client.status()).incarnations, 1);
  await Promise.all([shop, twin].map(async (node) => count(await node.start())));
  const { visits, writers } = await outcomeAt([...nodes, twin]);
  t.deepEqual([visits, Math.min(2, writers)], [5, 2]);
});

test.serial("SIGKILL at any step of the stop costs at most a writer", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2 });
  const [node, peer] = nodes as [NodeProcess, NodeProcess];
  await count(node);
  const added: number[] = [];
  let before = await outcomeAt(nodes);
  for (const step of ["draining", "stopped", "sending", "answered", "closed"]) {
    await node.end("SIGTERM");
    const args = [...scriptOf("test/e2e/restarts-child.ts"), step, `${node.port}`, node.options.folder!, peer.url];
    t.deepEqual(await once(spawn(process.execPath, args, { stdio: "ignore" }), "exit"), [null, "SIGKILL"]);
    await count(await node.start());
    await allUp(nodes);
    const after = await outcomeAt(nodes);
    added.push(after.writers - before.writers);
    before = after;
  }
  // The ping may or may not have left.
  t.deepEqual([before.visits, added.toSpliced(2, 1)], [11, [1, 1, 0, 0]]);
});

test.serial("a node stops beside a frozen peer, and leaves its writer with one that runs", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, timeout: 20 });
  const [node, frozen] = nodes as [NodeProcess, NodeProcess];
  await count(node);
  process.kill(frozen.pid, "SIGSTOP");
  t.like(await node.end("SIGTERM"), { code: 0 });
  process.kill(frozen.pid, "SIGCONT");
  await count(await node.start());
  t.deepEqual(await outcomeAt(nodes), { visits: 2, writers: 1 });
});

test.serial("a peer of the last release keeps no writer, and loses no increment", async (t) => {
  const program = await releasedProgram(t, NEWEST);
  const { nodes } = await startProcessCluster(t, { count: 2, each: (at) => (at === 0 ? {} : { program }) });
  await count(nodes[0]!);
  await restart(nodes[0]!);
  await count(nodes[0]!);
  t.deepEqual(await outcomeAt(nodes), { visits: 2, writers: 2 });
});

test.serial("an embedded node adds no writer", async (t) => {
  const peer = await new NodeProcess(t, await freePort(), { folder: await temporaryFolder(t) }).start();
  const [port, folder] = [await freePort(), await temporaryFolder(t)];
  for (let run = 0; run < 3; run++) {
    const node = await createNode({ address: `http://127.0.0.1:${port}/kv`, peers: [peer.url], folder, log: logInto([]) });
    const server = createServer(node.listener).listen(port, "127.0.0.1");
    await node.connect().increment("visits");
    await node.stop();
    await server[Symbol.asyncDispose]();
  }
  t.deepEqual(await outcomeAt([peer]), { visits: 3, writers: 1 });
});

test.serial("a node behind an MQTT broker adds no writer", async (t) => {
  const { url } = await openBroker(t);
  const peer = await startAt(t, url, { folder: await temporaryFolder(t) });
  const folder = await temporaryFolder(t);
  for (let run = 1; run <= 3; run++) {
    const node = await startAt(t, url, { name: "shop", folder });
    await node.command("INCR visits");
    await waitFor("the increment to arrive", () => peer.value("visits") === run);
    await waitFor("the peer to answer", () => node.kv.status().peers.some(({ status }) => status === "alive"));
    await node.stop();
  }
  t.is(peer.kv.status().incarnations, 1);
});
