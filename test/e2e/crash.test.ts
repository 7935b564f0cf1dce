/** A peer that never responds, and a peer that dies during a full repair. */
import { randomBytes } from "node:crypto";
import test from "ava";
import { allUp, createProcessCluster, pairs, putAll, sameData, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";

test.serial("a peer that accepts connections but never responds is marked down after the timeout", async (t) => {
  const { nodes, proxies } = await startProcessCluster(t, { count: 2, proxied: true, memory: true, timeout: 2 });
  const [node, silent] = nodes as [NodeProcess, NodeProcess];
  proxies[1]!.begin({ kind: "hang" });
  await node.client.put("written", 1);
  const findDead = async () => (await node.client.status()).peers.find(({ status }) => status === "dead");
  const peer = await waitFor("the silent peer to be down", findDead, { nodes });
  t.is(peer.name, "node2");
  await waitFor("the log line", () => node.lines.some((line) => line.includes(`Peer ${proxies[1]!.url} is down: `)), { nodes: [node] });

  proxies[1]!.end();
  await allUp(nodes);
  await sameData(nodes, 1);
  t.is(await silent.client.get("written"), 1);
});

test.serial("a peer that never responds delays neither a write nor the shutdown", async (t) => {
  // Whatever waited for this timeout would outlast the test.
  const { nodes, proxies } = await startProcessCluster(t, { count: 2, proxied: true, memory: true, timeout: 3_600 });
  const node = nodes[0]!;
  proxies[1]!.begin({ kind: "hang" });
  for (let i = 0; i < 20; i++) await node.client.put("written", i);
  t.is(await node.client.get("written"), 19);
  t.deepEqual(await node.end("SIGTERM"), { code: 0, signal: null });
});

test.serial("a peer dies during a full repair: neither side loses data, and the repair completes later", async (t) => {
  const { nodes, proxies } = await createProcessCluster(t, { count: 2, proxied: true });
  const [full, empty] = nodes as [NodeProcess, NodeProcess];
  await full.start();
  // Random, because a busy node may take its peer for a distant one, and ask for compressed pages.
  const entries = pairs("k", 3_000, (i) => `${i} ${randomBytes(750).toString("base64")}`);
  for (let i = 0; i < entries.length; i += 1_000) await putAll(full, entries.slice(i, i + 1_000));

  // Let the first page and part of the second through, then hang.
  proxies[0]!.begin({ kind: "hang after", bytes: 1_600_000 });
  await empty.start();
  await waitFor("the middle of the push", () => proxies[0]!.isHanging, { nodes });
  await full.end("SIGKILL");
  const held = await waitFor("the first pages", async () => (await empty.status())?.keys || undefined, { nodes });
  t.true(held < 3_000, `${held} keys have arrived`);

  // Kill the receiving node too, while it has only part of the data.
  await empty.end("SIGKILL");
  proxies[0]!.end();
  await Promise.all([full.start(), empty.start()]);
  const content = await sameData(nodes, 3_000);
  t.deepEqual(
    entries.filter(({ key, value }) => content[key] !== value),
    [],
  );
  t.is((await full.client.status()).keys, 3_000, "a partial copy causes no deletions on the other node");
});
