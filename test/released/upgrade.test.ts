/** A rolling upgrade under writes keeps a released cluster together. */
import { cp } from "node:fs/promises";
import { join } from "node:path";
import test, { type ExecutionContext } from "ava";
import { InProcessNode } from "../support/in-process-node.ts";
import { freePort, freePorts } from "../support/ports.ts";
import { putAll, sameData, sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { readCollections, writeCollections } from "./collections.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

/** Computes each node's flags from the addresses of all nodes. */
type Layout = (urls: readonly string[]) => readonly { readonly peers?: readonly string[]; readonly extra?: readonly string[] }[];

const LISTED: Layout = (urls) => urls.map(() => ({ peers: urls }));
const JOINED: Layout = ([seed]) => [{}, { extra: [`--join=${seed}`] }, { extra: [`--join=${seed}`] }];
const PARTLY_NAMED: Layout = ([seed]) => [
  { extra: ["--cluster=shop"] },
  { extra: [`--join=${seed}`, "--cluster=shop"] },
  { extra: [`--join=${seed}`] },
];

const allMet = (nodes: readonly NodeProcess[]) =>
  waitFor(
    "every node to see the two others",
    async () => {
      const statuses = await Promise.all(nodes.map((node) => node.status()));
      return statuses.every((status) => status?.peers.filter((peer) => peer.status === "alive").length === nodes.length - 1);
    },
    { nodes },
  );

async function formCluster(t: ExecutionContext, layout: Layout) {
  const [program, home, ports] = await Promise.all([releasedProgram(t, NEWEST), temporaryFolder(t), freePorts(3)]);
  const flags = layout(ports.map((port) => `http://localhost:${port}`));
  const optionsOf = (i: number) => ({ name: `node${i}`, folder: join(home, `node${i}`), peers: flags[i]!.peers ?? [] });
  const nodes = ports.map((port, i) => new NodeProcess(t, port, { ...optionsOf(i), program }));
  await Promise.all(nodes.map((node, i) => node.start(flags[i])));
  await putAll(nodes[0]!, [{ key: "before", value: 1 }]);
  await sameData(nodes, 1);
  const upgrade = async (i: number): Promise<void> => {
    await nodes[i]!.end("SIGTERM");
    nodes[i] = await new InProcessNode(t, ports[i]!, optionsOf(i)).start(flags[i]);
  };
  return { nodes, upgrade, home };
}

for (const [name, layout] of Object.entries({ LISTED, JOINED, PARTLY_NAMED })) {
  test.serial(`a rolling upgrade keeps the cluster together (${name})`, async (t) => {
    const { nodes, upgrade } = await formCluster(t, layout);
    let keys = 1;
    for (const i of [1, 0, 2]) {
      await upgrade(i);
      for (const node of nodes) await putAll(node, [{ key: `key${keys++}`, value: node.name }]);
      await sameData(nodes, keys);
    }
    await allMet(nodes);
    t.deepEqual(
      nodes.flatMap(({ lines }) => lines.filter((line) => line.includes("exchange nothing"))),
      [],
    );
  });
}

test.serial("the last release and today: both change each other's hashes, sets and counters", async (t) => {
  const { nodes, upgrade } = await formCluster(t, LISTED);
  await upgrade(1);
  const [old, today] = nodes as [NodeProcess, NodeProcess];
  const alone = await new InProcessNode(t, await freePort(), {}).start();
  for (const [node, mark, before] of [
    [old, "a", undefined],
    [today, "b", "a"],
    [old, "c", "b"],
  ] as const) {
    t.deepEqual(await writeCollections(node.url, mark, before), await writeCollections(alone.url, mark, before));
    await sameHash(nodes);
  }
  for (const node of [old, today])
    for (const mark of ["a", "b", "c"]) t.deepEqual(await readCollections(node.url, mark), await readCollections(alone.url, mark));
});

test.serial("its cluster exchanges nothing with a named copy of a folder", async (t) => {
  const { nodes, home } = await formCluster(t, LISTED);
  const dead = nodes[2]!;
  await dead.end("SIGTERM");
  await cp(dead.options.folder!, join(home, "copy"), { recursive: true });
  const copy = await new InProcessNode(t, await freePort(), { folder: join(home, "copy") }).start({ extra: ["--cluster=trial"] });
  t.true(await copy.client.delete("before"));
  t.deepEqual((await copy.status())?.peers, []);
});
