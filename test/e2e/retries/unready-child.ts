/** Three nodes of the default mode behind a shipped proxy (behind-proxy.ts): one dies, returns far behind, and then the disks fill. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { appendFile, rm } from "node:fs/promises";
import type { Agent } from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { allDown, allUp, createProcessCluster, pairs, putAll, sameHash, type ProcessCluster } from "../../support/process-clusters.ts";
import { temporaryFolder, withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../../torture/site.ts";
import { ask, clientsOf, isAt, startProxy, TlsNode } from "./behind-proxy.ts";

const DISK_BYTES = 32 * 1024 * 1024;
const JSON_TYPE = { "content-type": "application/json" };

const put = (agent: Agent, key: string, json: string, bodyAfterMs = 0) =>
  ask(agent, { method: "PUT", path: `/v1/kv/${key}`, headers: JSON_TYPE }, json, bodyAfterMs);
const readinessOf = async ({ url }: TlsNode): Promise<string> => (await fetch(`${url}/readyz`)).text();
const untilReady = (node: TlsNode) => waitFor("readiness", async () => (await readinessOf(node)).includes('"ready":true'));
const untilAt = (agent: Agent, node: TlsNode) => waitFor("a client's return", () => (agent.destroy(), isAt(agent, node)));

/** The proxy tries the dead node again and again. No write was sent to it, so none may fail, not even one whose body is slow. */
async function checkDead(node: TlsNode, agent: Agent): Promise<void> {
  await node.end("SIGKILL");
  await waitFor("another node", async () => (await ask(agent, { path: "/ping" }).catch(() => undefined))?.status === 200);
  const state = { isSlowDone: false };
  const slow = put(agent, "slow", "1", 7_000).finally(() => (state.isSlowDone = true));
  for (let count = 0; !state.isSlowDone; count++, await sleep(20)) {
    const answers = await Promise.all(["a", "b", "c"].map((key) => put(agent, key, String(count))));
    for (const { status, text } of answers) assert.equal(status, 200, text);
  }
  assert.equal((await slow).status, 200);
}

async function checkLagging({ nodes, proxies }: ProcessCluster<TlsNode>, node: TlsNode, agent: Agent): Promise<void> {
  await putAll(
    nodes.find((other) => other !== node)!,
    pairs("missed", 2_000, () => randomBytes(1_500).toString("base64")),
  );
  assert.equal((await put(agent, "flag?w=2", '"new"')).status, 200);
  for (const link of proxies) link.begin({ kind: "bandwidth", bytesPerSecond: 20_000 });
  await node.start();
  const readFlag = async () => assert.equal((await ask(agent, { path: "/v1/kv/flag" })).text, '"new"');
  await waitFor("the end of the first round", async () => (await readinessOf(node)).includes("still catching up"));
  assert.equal(await (await fetch(`${node.url}/v1/kv/flag`)).text(), '"old"', "the node lags");
  // Long enough for either proxy to try the node again.
  for (let reads = 0; reads < 60; reads++, await sleep(100)) await (agent.destroy(), readFlag());
  for (const link of proxies) link.end();
  await untilReady(node);
  await untilAt(agent, node);
  await readFlag();
}

async function checkFull(node: TlsNode, others: readonly TlsNode[], agent: Agent): Promise<void> {
  const filler = `${node.options.folder}/../filler`;
  await assert.rejects(appendFile(filler, Buffer.alloc(DISK_BYTES)), { code: "ENOSPC" });
  await waitFor("the full node to be unready", async () => (await readinessOf(node)).includes("disk is full"));
  assert.match(await (await fetch(`${node.url}/metrics`)).text(), /^concord_ready 0$/m);
  await waitFor("the client to move", async () => (await put(agent, "first", "1").catch(() => undefined))?.status === 200);
  for (let count = 0; count < 20; count++) assert.equal((await put(agent, `full${count}`, "1")).status, 200);
  assert.equal((await ask(agent, { path: "/v1/kv/full0" })).text, "1");

  // It is the best node that is left, and still serves reads.
  await Promise.all(others.map((other) => other.end("SIGKILL")));
  await allDown([node]);
  await untilReady(node);
  await waitFor("a read", async () => (await ask(agent, { path: "/v1/kv/flag" }).catch(() => undefined))?.text === '"new"');
  await Promise.all(others.map((other) => other.start()));
  await waitFor("the full node to be unready again", async () => (await readinessOf(node)).includes("disk is full"));
  await rm(filler);
  await untilReady(node);
}

async function play(t: Teardown): Promise<void> {
  await Site.open(t, 0);
  const disk = await temporaryFolder(t);
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${DISK_BYTES}`, "none", disk]);
  t.teardown(() => execFileSync("umount", ["--lazy", disk]));
  const each = (at: number) => (at === 2 ? { folder: `${disk}/data` } : {});
  const cluster = await createProcessCluster(t, { count: 3, Node: TlsNode, proxied: true, timeout: 15, flags: ["--insecure"], each });
  const [first, second, small] = cluster.nodes as [TlsNode, TlsNode, TlsNode];
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await allUp(cluster.nodes);
  await Promise.all(cluster.nodes.map(untilReady));
  await startProxy(t, cluster.nodes);
  const clients = await clientsOf(cluster.nodes);
  await first.client.put("flag", "old");
  await sameHash(cluster.nodes);
  await checkDead(second, clients[1]![0]!);
  await checkLagging(cluster, second, clients[1]![0]!);
  await checkFull(small, [first, second], clients[2]![0]!);
  for (const agent of clients.flat()) agent.destroy();
  console.log("every client was served");
}

if (isInsideNamespace()) await withTeardown(play);
else process.exitCode = (await restartInNamespace()).broken.length;
