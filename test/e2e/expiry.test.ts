/** Many values that expire together are removed on all nodes. test/cluster/replica/gate/sweeping.test.ts checks that one tick is enough. */
import test from "ava";
import { InProcessNode } from "../support/in-process-node.ts";
import { allUp, contentOf, createProcessCluster } from "../support/process-clusters.ts";
import { waitFor } from "../support/wait.ts";

const COUNT = 20_000;
const PAIRS = 1_000;

test.serial("20,000 sessions that expire together are gone from both nodes, and from the storage", async (t) => {
  const { nodes } = await createProcessCluster(t, { count: 2, memory: true, Node: InProcessNode });
  await Promise.all(nodes.map((node) => node.start()));
  await allUp(nodes);
  const [first] = nodes;
  for (let from = 0; from < COUNT; from += PAIRS) {
    const operations = Array.from({ length: PAIRS }, (_, i) => ({ op: "put", key: `session${from + i}`, value: i, ttl: 5 }));
    const response = await fetch(`${first!.url}/v1/batch`, { method: "POST", body: JSON.stringify({ operations }) });
    t.is(response.status, 200);
  }
  await first!.client.put("stays", 1);
  const isSwept = async () => {
    const counts = await Promise.all(nodes.map(async (node) => (await node.status())?.keys));
    return counts.every((keys) => keys === 1);
  };
  await waitFor("the expired keys to be removed", isSwept, { nodes });
  for (const node of nodes) t.deepEqual({ ...(await contentOf(node)) }, { stays: 1 });
});
