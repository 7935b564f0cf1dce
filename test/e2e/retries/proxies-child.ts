/** Three voters behind a shipped proxy (behind-proxy.ts). */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import type { Agent, RequestOptions } from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type ClientError } from "../../../lib/client/sdk/connect.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { contentOf, createProcessCluster, primaryOf } from "../../support/process-clusters.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../../torture/site.ts";
import { ask, clientsOf, isAt, proxy, startProxy, TlsNode } from "./behind-proxy.ts";
import { outcomeOfHttp, Writer, type Outcome } from "./table.ts";

/** A writer gives up after this. A reader waits as long as the test does, so a proxy that leaves it waiting fails the test. */
const WRITE_TIMEOUT_MS = 15_000;

function startWriters([incrementing, claiming]: readonly Agent[], at: number): Writer[] {
  const write = (agent: Agent, options: RequestOptions, body?: string) =>
    ask(agent, { ...options, signal: AbortSignal.timeout(WRITE_TIMEOUT_MS) }, body).then(outcomeOfHttp);
  const headers = { "if-none-match": "*", "content-type": "application/json" };
  // Several at once, so that a fault finds one that is stored and not yet answered.
  return [1, 2, 3].flatMap((n) => [
    new Writer(`count${at}${n}`, (key) => write(incrementing!, { method: "POST", path: `/v1/kv/${key}/increment` })),
    new Writer(`claim${at}${n}`, (key) => write(claiming!, { method: "PUT", path: `/v1/kv/${key}`, headers }, "1")),
  ]);
}

/** Our client's calls of one moment share a request, so each increment gets a read beside it. */
function startCombinedWriters(): Writer[] {
  const store = connect({ nodes: ["https://localhost"], direct: false, timeoutMs: WRITE_TIMEOUT_MS });
  const write = (key: string): Promise<Outcome> => {
    store.get("beside").catch(() => undefined);
    return store.increment(key).then(
      () => "stored",
      ({ mayBeStored }: ClientError) => (mayBeStored ? "unknown" : "refused"),
    );
  };
  return [1, 2, 3].map((n) => new Writer(`combined${n}`, write));
}

/** A TLS handshake for each request would cost far more than the request. */
async function checkReuse(agent: Agent): Promise<void> {
  const opened = async () => Number(/\nTcp: (?:-?\d+ ){4}(\d+)/.exec(await readFile("/proc/net/snmp", "utf8"))![1]);
  const [before, sinceMs] = [await opened(), performance.now()];
  for (let i = 0; i < 100; i++) await ask(agent, { path: "/ping" });
  // HAProxy checks each node once a second.
  const checks = (3 * (performance.now() - sinceMs)) / 1_000;
  assert.ok((await opened()) - before - checks < 50, "the proxy opens a connection for each request");
}

/** HAProxy passes bytes, and so can only close the connection. */
async function checkWithoutMajority([last, ...others]: readonly NodeProcess[], agent: Agent): Promise<void> {
  await Promise.all(others.map((node) => node.end("SIGKILL")));
  await waitFor("the last voter to be unready", async () => (await fetch(`${last!.url}/readyz`)).status === 503);
  await sleep(200);
  for (let i = 0; i < 40; i++) {
    const answer = await ask(agent, { method: "POST", path: "/v1/kv/alone/increment" });
    assert.equal(outcomeOfHttp(answer), "refused", answer.text);
  }
}

async function play(t: Teardown): Promise<void> {
  const site = await Site.open(t, 3);
  const { nodes } = await createProcessCluster(t, { count: 3, site, Node: TlsNode, timeout: 15, flags: ["--voters=node1,node2,node3"] });
  await Promise.all(nodes.map((node) => node.start()));
  await primaryOf(nodes);
  await waitFor("readiness", async () => (await Promise.all(nodes.map(({ url }) => fetch(`${url}/readyz`)))).every(({ ok }) => ok));
  await startProxy(t, nodes);
  const clients = await clientsOf(nodes);
  await checkReuse(clients[0]![0]!);
  const writers = [...clients.flatMap(startWriters), ...startCombinedWriters()];
  t.teardown(() => void Promise.allSettled(writers.map((writer) => writer.stop())));
  const readers = clients.map((agents) => agents[2]!);
  const read = (agent: Agent) =>
    ask(agent, { path: "/v1/count", signal: AbortSignal.timeout(PATIENCE_MS) }).then(({ status }) => status, String);
  const served = async (): Promise<void> => {
    const sinceMs = performance.now();
    await Promise.all(readers.map((agent) => waitFor("a read", async () => (await read(agent)) === 200, { nodes })));
    await waitFor("all writers", () => writers.every(({ servedMs }) => servedMs > sinceMs), { nodes });
  };
  const allReadsSucceed = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) assert.deepEqual(await Promise.all(readers.map(read)), [200, 200, 200]);
  };
  const signal = ({ pid }: NodeProcess, name: NodeJS.Signals) => process.kill(pid, name);
  const faults: Record<string, (node: TlsNode) => Promise<() => unknown>> = {
    stopped: (node) => node.end("SIGTERM").then(() => () => node.start()),
    killed: (node) => node.end("SIGKILL").then(() => () => node.start()),
    frozen: async (node) => (signal(node, "SIGSTOP"), () => signal(node, "SIGCONT")),
    "cut off": async (node) => site.cut(node, nodes.toSpliced(nodes.indexOf(node), 1)),
  };
  for (const [name, begin] of Object.entries(faults)) {
    const victim = await primaryOf(nodes);
    const own = readers[nodes.indexOf(victim)]!;
    await waitFor("the primary's clients to use it", () => (own.destroy(), isAt(own, victim)), { nodes });
    await served();
    const heal = await begin(victim);
    const sinceMs = performance.now();
    const report = () => console.log(`a primary is ${name}: all clients are served after ${Math.round(performance.now() - sinceMs)} ms`);
    await Promise.all([served().then(report), name === "stopped" && allReadsSucceed()]);
    await heal();
  }
  await Promise.all(writers.map((writer) => writer.stop()));
  const content = await contentOf(await primaryOf(nodes));
  assert.deepEqual(
    writers.flatMap((writer) => writer.lies(content)),
    [],
  );
  if (proxy === "nginx") await checkWithoutMajority(nodes, readers[0]!);
  for (const agent of clients.flat()) agent.destroy();
  console.log("no write counted twice");
}

if (isInsideNamespace()) await withTeardown(play);
else process.exitCode = (await restartInNamespace()).broken.length;
