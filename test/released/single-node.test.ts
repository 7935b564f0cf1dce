/** A single node of the last release never raised its cluster level, and so changed TTLs by copying values. It gets its first peer. */
import test, { type ExecutionContext } from "ava";
import { runRemoteCommand } from "../../lib/api/redis/remote-command.ts";
import { formatOf } from "../../lib/storage/folder.ts";
import { allUp, createProcessCluster, sameData, sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

const run = ({ url }: NodeProcess, command: string): Promise<string> => runRemoteCommand({ url }, command);

const untilFormat = (node: NodeProcess, format: number) =>
  waitFor(`format ${format} at ${node.name}`, async () => (await formatOf(node.options.folder!)) === format, { nodes: [node] });

/** `old` is running, and has the folder and the port of `upgraded`. Neither lists a peer. `peer` lists them. */
async function startSingleNode(t: ExecutionContext) {
  const each = (at: number) => (at === 0 ? { peers: [] } : {});
  const cluster = await createProcessCluster(t, { count: 2, proxied: true, each });
  const [upgraded, peer] = cluster.nodes as [NodeProcess, NodeProcess];
  const old = await new NodeProcess(t, upgraded.port, { ...upgraded.options, program: await releasedProgram(t, NEWEST) }).start();
  for (const key of ["kept", "ended"]) for (const command of [`SET ${key} user EX 600`, `EXPIRE ${key} 3600`]) await run(old, command);
  for (const command of ["INCRBY views 100", "EXPIRE views 3600"]) await run(old, command);
  t.is(await formatOf(old.options.folder!), 15);
  return { cluster, old, upgraded, peer };
}

/** A deletion beats a concurrent extension, and leaves a concurrent increment. */
async function expectMerges(t: ExecutionContext, cluster: { cut(): void; heal(): void }, a: NodeProcess, b: NodeProcess): Promise<void> {
  await sameData([a, b], 3);
  cluster.cut();
  await run(a, "DEL ended views");
  for (const command of ["EXPIRE ended 7200", "EXPIRE kept 7200", "INCR views"]) await run(b, command);
  cluster.heal();
  t.deepEqual(await sameData([a, b], 2), { kept: "user", views: 1 });
  for (const node of [a, b])
    await waitFor("the extension", async () => Number(/\d+/.exec(await run(node, "TTL kept"))) > 3_600, { nodes: [a, b] });
}

test.serial("a peer of this version joins it, and it is upgraded afterwards", async (t) => {
  const { cluster, old, upgraded, peer } = await startSingleNode(t);
  await allUp([await peer.start(), old]);
  await untilFormat(old, 31);
  await expectMerges(t, cluster, old, peer);
  t.is(await formatOf(peer.options.folder!), 31);
  await old.end("SIGTERM");
  await sameHash([await upgraded.start(), peer]);
  for (const node of [upgraded, peer]) await untilFormat(node, 47);
});

test.serial("it is upgraded, reaches the current level alone, and gets a peer afterwards", async (t) => {
  const { cluster, old, upgraded, peer } = await startSingleNode(t);
  await old.end("SIGTERM");
  await untilFormat(await upgraded.start(), 47);
  await allUp([await peer.start(), upgraded]);
  await expectMerges(t, cluster, upgraded, peer);
});

test.serial("a node of this version that has run alone refuses it, and both say why", async (t) => {
  const { old, peer } = await startSingleNode(t);
  const lone = await new NodeProcess(t, peer.port, { ...peer.options, peers: [] }).start();
  await untilFormat(lone, 47);
  await lone.end("SIGTERM");
  const nodes = [old, await peer.start()];
  await old.end("SIGTERM");
  nodes[0] = await new NodeProcess(t, old.port, { ...old.options, peers: [peer.url] }).start();
  const reasons = [
    /works only with 0\.15\.0 or newer, because it has run without peers/,
    /has run without peers joins only nodes of its own/,
  ];
  await waitFor("both reasons", () => nodes.every(({ lines }, at) => lines.some((line) => reasons[at]!.test(line))), { nodes });
  t.is((await peer.client.status()).keys, 0);
});
