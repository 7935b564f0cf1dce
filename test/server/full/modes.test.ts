/** A node does not leave its cluster's mode by a forgotten flag, and the mode can still be changed node by node. */
import test from "ava";
import { allUp, createProcessCluster, primaryOf, sameData, startProcessCluster } from "../../support/process-clusters.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { connectLines } from "../../api/redis/resp-client.ts";

const primaryNames = (nodes: readonly NodeProcess[]) => Promise.all(nodes.map(async (node) => (await node.status())?.primaryName));

for (const flags of [[], ["--copies=2"]]) {
  test(`a folder keeps --primary through a kill, until --primary=false ${flags.join()}`.trim(), async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 2, flags });
    const roll = async (...extra: string[]) => {
      for (const node of nodes) {
        await node.end("SIGKILL");
        await node.start({ extra });
        await allUp(nodes);
      }
      return primaryNames(nodes);
    };
    t.deepEqual(await roll("--primary=shop"), ["shop", "shop"]);
    t.deepEqual(await roll(), ["shop", "shop"]);
    t.deepEqual(await roll("--primary=false"), [undefined, undefined]);
    t.deepEqual(await roll(), [undefined, undefined]);
  });
}

for (const flag of ["--primary=shop", "--copies=2", "--voters=node1"]) {
  test(`a new node without ${flag} exits at every start, names the flag, and joins with it`, async (t) => {
    const { nodes } = await createProcessCluster(t, { count: 2, each: (at) => (at === 0 ? { flags: [flag], peers: [] } : {}) });
    const [first, added] = nodes as [NodeProcess, NodeProcess];
    await first.start();
    t.is(await (await connectLines(t, first.port))("SET k 1"), "+OK");
    for (let start = 0; start < 2; start++) {
      await added.launch();
      t.is((await added.exited).code, 2);
      t.regex(added.lastLines.join("\n"), new RegExp(`node1 runs with ${flag.replace("=node1", "")}, and this new node does not`));
    }
    await added.start({ extra: [flag] });
    await allUp(nodes);
    if (!flag.startsWith("--copies")) await primaryOf(nodes);
    t.is(await (await connectLines(t, added.port))("GET k"), "$1");
  });
}

test("a new node with a wrong flag stops no node that works", async (t) => {
  const { nodes } = await createProcessCluster(t, { count: 3 });
  const working = nodes.slice(0, 2);
  await Promise.all(working.map((node) => node.start()));
  await (
    await connectLines(t, nodes[0]!.port)
  )("SET k 1");
  await sameData(working, 1);
  await nodes[2]!.start({ extra: ["--primary"] });
  await allUp(nodes);
  await nodes[0]!.end("SIGTERM");
  await nodes[0]!.start();
  await allUp(nodes);
  t.deepEqual(await primaryNames(nodes), [undefined, undefined, "mymaster"]);
});
