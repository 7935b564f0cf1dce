/** Two nodes replicate in both directions although only one of them can open connections. */
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { clusterKeyFile } from "../support/secrets.ts";
import { openProxy, type TcpProxy } from "../support/proxy.ts";
import { InProcessNode } from "../support/in-process-node.ts";
import { freePorts } from "../support/ports.ts";
import { pairs, putAll, sameData } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

/** The office cannot reach home: nothing listens at home's address. Home reaches the office, through `proxy` if one is given. */
async function officeAndHome(t: ExecutionContext, Node: typeof NodeProcess, proxy?: (port: number) => Promise<string>) {
  const folder = await temporaryFolder(t);
  const [officePort, homePort, unusedPort] = (await freePorts(3)) as [number, number, number];
  const address = `http://localhost:${unusedPort}`;
  const officeUrl = (await proxy?.(officePort)) ?? `http://localhost:${officePort}`;
  const office = new Node(t, officePort, { name: "office", folder: join(folder, "office"), peers: [address], address: officeUrl });
  const home = new Node(t, homePort, { name: "home", folder: join(folder, "home"), peers: [officeUrl], address });
  return { office, home };
}

async function waitForReversePoll(office: NodeProcess, home: NodeProcess): Promise<void> {
  const both = async () => (await office.status())?.peers[0]?.connects === "peer" && (await home.status())?.peers[0]?.status === "alive";
  await waitFor("home to poll the office", both, { nodes: [office, home] });
}

for (const isSigned of [false, true]) {
  test(`the node that cannot connect catches up within seconds of its start${isSigned ? ", with a cluster key" : ""}`, async (t) => {
    const extra = isSigned ? [`--cluster-key-file=${await clusterKeyFile(t)}`] : [];
    const { office, home } = await officeAndHome(t, InProcessNode);
    await Promise.all([office.start({ extra }), home.start({ extra })]);
    await waitForReversePoll(office, home);
    await putAll(office, pairs("old", 300));
    await sameData([office, home], 300);

    await office.end("SIGTERM");
    await putAll(home, pairs("new", 200));
    for (let i = 0; i < 100; i++) await home.client.delete(`old${i}`);
    await office.start({ extra });
    await sameData([office, home], 400);
    await waitForReversePoll(office, home);
    await putAll(office, pairs("more", 50));
    await sameData([office, home], 450);
    t.deepEqual(
      (await home.status())?.peers.map(({ status, connects }) => [status, connects]),
      [["alive", "this-node"]],
    );
  });
}

test("a laptop that slept and lost its connections catches up", async (t) => {
  let proxy: TcpProxy | undefined;
  const { office, home } = await officeAndHome(t, NodeProcess, async (port) => (proxy = await openProxy(t, port)).url);
  await Promise.all([office.start(), home.start()]);
  await waitForReversePoll(office, home);
  process.kill(home.pid, "SIGSTOP");
  // Like a router that has lost its NAT table: only new connections work.
  for (const connection of proxy!.connections) connection.fault = { kind: "silent" };
  await putAll(office, pairs("missed", 50));
  await waitFor("the office to see home as down", async () => (await office.status())?.peers[0]?.status === "dead", { nodes: [office] });
  process.kill(home.pid, "SIGCONT");
  await sameData([office, home], 50);
  await waitForReversePoll(office, home);
  await office.client.delete("missed0");
  t.is(Object.keys(await sameData([office, home], 49)).length, 49);
});
