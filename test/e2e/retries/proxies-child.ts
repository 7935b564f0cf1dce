/** Three voters with TLS behind a shipped proxy. The arguments are `nginx` or `haproxy`, and a folder with the certificate `store`. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { Agent, request, type RequestOptions } from "node:https";
import { text as textOf } from "node:stream/consumers";
import { isListening, shippedConfiguration, startNginx } from "../../support/nginx.ts";
import { PATIENCE_MS } from "../../support/patience.ts";
import { contentOf, createProcessCluster, primaryOf } from "../../support/process-clusters.ts";
import { NodeProcess } from "../../support/processes.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../../torture/site.ts";
import { needTool } from "../../torture/tools.ts";
import { outcomeOfHttp, Writer } from "./table.ts";

const [proxy, certs] = process.argv.slice(2);

/** A writer gives up after this. A reader waits as long as the test does, so a proxy that leaves it waiting fails the test. */
const WRITE_TIMEOUT_MS = 15_000;

const withTls = (text: string): string => text.replaceAll("http://", "https://");

class TlsNode extends NodeProcess {
  override get url(): string {
    return withTls(super.url);
  }

  protected override flags(): string[] {
    return [...super.flags().map(withTls), `--tls-cert=${certs}/store.crt`, `--tls-key=${certs}/store.key`, `--tls-ca=${certs}/ca.crt`];
  }
}

/** Only the nodes' addresses and the folder of the certificates differ from the shipped file. */
async function startProxy(t: Teardown, nodes: readonly NodeProcess[]): Promise<void> {
  const config = (await shippedConfiguration(proxy === "nginx" ? "nginx.conf" : "haproxy.cfg"))
    .replace(/n(\d)\.example\.org:8001/g, (_, n: string) => new URL(nodes[Number(n) - 1]!.url).host)
    .replaceAll("/etc/concord", certs!);
  if (proxy === "nginx") return void (await startNginx(t, config, 443));
  await writeFile(`${certs}/store.pem`, await Promise.all(["crt", "key"].map((ending) => readFile(`${certs}/store.${ending}`))));
  await writeFile(`${certs}/haproxy.cfg`, config);
  const haproxy = spawn(needTool("haproxy"), ["-db", "-f", `${certs}/haproxy.cfg`], { stdio: ["ignore", "ignore", "inherit"] });
  t.teardown(() => haproxy.kill("SIGKILL"));
  await waitFor("HAProxy", () => isListening(443));
}

function ask(agent: Agent, options: RequestOptions, body?: string): Promise<{ readonly status: number; readonly text: string }> {
  return new Promise((resolve, reject) => {
    const sent = request({ host: "127.0.0.1", agent, ...options }, (incoming) => {
      textOf(incoming).then((text) => resolve({ status: incoming.statusCode!, text }), reject);
    });
    sent.on("error", reject).end(body);
  });
}

/** The proxies choose a node by the client's address. Resolves with three clients for each node. */
async function clientsOf(nodes: readonly NodeProcess[]): Promise<Agent[][]> {
  const clients = nodes.map((): Agent[] => []);
  for (let last = 2; clients.some(({ length }) => length < 3); last++) {
    const agent = new Agent({ keepAlive: true, localAddress: `127.0.0.${last}` });
    const { name } = JSON.parse((await ask(agent, { path: "/status" })).text) as { readonly name: string };
    clients[nodes.findIndex((node) => node.name === name)]!.push(agent);
  }
  return clients;
}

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

/** A TLS handshake for each request would cost far more than the request. */
async function checkReuse(agent: Agent): Promise<void> {
  const opened = async () => Number(/\nTcp: (?:-?\d+ ){4}(\d+)/.exec(await readFile("/proc/net/snmp", "utf8"))![1]);
  const [before, sinceMs] = [await opened(), performance.now()];
  for (let i = 0; i < 100; i++) await ask(agent, { path: "/ping" });
  // HAProxy checks each node once a second.
  const checks = (3 * (performance.now() - sinceMs)) / 1_000;
  assert.ok((await opened()) - before - checks < 50, "the proxy opens a connection for each request");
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
  const writers = clients.flatMap(startWriters);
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
  const isAt = async (agent: Agent, { name }: NodeProcess): Promise<boolean> =>
    (await ask(agent, { path: "/status" }).catch(() => undefined))?.text.includes(`{"name":"${name}"`) === true;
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
  for (const agent of clients.flat()) agent.destroy();
  console.log("no write counted twice");
}

if (isInsideNamespace()) await withTeardown(play);
else process.exitCode = (await restartInNamespace()).broken.length;
