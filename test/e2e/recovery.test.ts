/**
 * Recovery with real processes. Nodes are stopped, killed, wiped and partitioned. Afterwards every node has all acknowledged writes and
 * none of the deleted keys.
 */
import { rm } from "node:fs/promises";
import test from "ava";
import {
  allDown,
  allUp,
  contentOf,
  createProcessCluster,
  pairs,
  putAll,
  sameData,
  startProcessCluster,
} from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";
import { including } from "../support/explained.ts";

test.serial("a restart within the ping interval loses nothing, even if the node restarts empty", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2, memory: true, pingfreq: 30, timeout: 30 });
  const [kept, restarted] = nodes as [NodeProcess, NodeProcess];
  await putAll(kept, pairs("a", 50));
  await putAll(restarted, pairs("b", 50));
  await sameData(nodes, 100);

  await restarted.end("SIGKILL");
  await restarted.start();
  t.is(Object.keys(await contentOf(restarted)).length, 100, "the node serves clients only after it has caught up");
  t.is(Object.keys(await contentOf(kept)).length, 100);
  await sameData(nodes, 100);
});

test.serial("a node whose data folder was deleted refills from the others, and keeps what is written to it meanwhile", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2 });
  const [other, emptied] = nodes as [NodeProcess, NodeProcess];
  await putAll(other, pairs("k", 300));
  await sameData(nodes, 300);
  t.true(await emptied.client.delete("k7"));
  await sameData(nodes, 299);

  t.deepEqual(await emptied.end("SIGTERM"), { code: 0, signal: null });
  await rm(emptied.options.folder ?? "", { recursive: true });
  await emptied.start();
  await emptied.client.put("new", { after: "the loss" });
  await sameData(nodes, 300);
  t.is(await emptied.client.get("k7"), undefined);
});

test.serial("after a partition, both sides' writes and deletions are kept, and both show the same value for a conflict", async (t) => {
  const cluster = await startProcessCluster(t, { count: 2, proxied: true });
  const { nodes } = cluster;
  const [one, two] = nodes as [NodeProcess, NodeProcess];
  await putAll(one, pairs("shared", 20));
  await sameData(nodes, 20);

  cluster.cut();
  await allDown(nodes);
  await putAll(one, pairs("one", 20));
  await putAll(two, pairs("two", 20));
  t.true(await one.client.delete("shared3"));
  t.true(await two.client.delete("shared4"));
  await one.client.put("both", "of one");
  await two.client.put("both", "of two");
  // Restart during the partition, to check that the deletion is on disk.
  t.is((await one.end("SIGKILL")).signal, "SIGKILL");
  await one.start();
  t.is(await one.client.get("shared3"), undefined);
  t.is(await two.client.get("shared3"), 3);

  cluster.heal();
  const content = await sameData(nodes, 20 - 2 + 40 + 1);
  t.is(content["shared3"], undefined);
  t.is(content["shared4"], undefined);
  t.true(...including<unknown>(["of one", "of two"], content["both"]));
  for (const { key, value } of [...pairs("one", 20), ...pairs("two", 20)]) t.is(content[key], value);
});

test.serial("three isolated nodes merge all their changes when they reconnect", async (t) => {
  const cluster = await startProcessCluster(t, { count: 3, proxied: true });
  const { nodes } = cluster;
  await putAll(nodes[0]!, pairs("shared", 9));
  await sameData(nodes, 9);

  cluster.cut();
  await allDown(nodes);
  for (const [i, node] of nodes.entries()) {
    await putAll(node, pairs(`of${i}-`, 10));
    t.true(await node.client.delete(`shared${i}`));
    await node.client.put(`shared${i + 3}`, `changed by ${i}`);
  }
  cluster.heal();
  const content = await sameData(nodes, 9 - 3 + 30);
  for (const i of nodes.keys()) {
    t.is(content[`shared${i}`], undefined);
    t.is(content[`shared${i + 3}`], `changed by ${i}`);
    t.is(content[`of${i}-9`], 9);
  }
});

test.serial("nodes may be started in any order, and written to before the others exist", async (t) => {
  const { nodes } = await createProcessCluster(t, { count: 3, memory: true });
  const [first, second, third] = nodes as [NodeProcess, NodeProcess, NodeProcess];
  await third.start();
  await putAll(third, pairs("of the third", 5));
  await first.start();
  await putAll(first, pairs("of the first", 5));
  await sameData([first, third], 10);
  await second.start();
  t.is(Object.keys(await contentOf(second)).length, 10);
  await allUp(nodes);
  await sameData(nodes, 10);
  await waitFor(
    "every node to log that all peers are up",
    () => nodes.every(({ lines }) => lines.some((line) => line.endsWith("All peers are up"))),
    { nodes },
  );
});
