/** Deletions reach a node that was down, even if there are many and a restart has cleared the list of recent deletions. */
import test from "ava";
import { pairs, putAll, sameData, startProcessCluster } from "../support/process-clusters.ts";
import type { NodeProcess } from "../support/processes.ts";

test.serial("a returning node learns that nearly all keys were deleted, although its peer has restarted since", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 2 });
  const [one, two] = nodes as [NodeProcess, NodeProcess];
  await putAll(one, pairs("k", 1_500));
  await sameData(nodes, 1_500);
  t.is((await two.end("SIGTERM")).code, 0);
  for (let from = 0; from < 1_499; from += 1_000) {
    const operations = Array.from({ length: Math.min(1_000, 1_499 - from) }, (_, i) => ({ op: "delete", key: `k${from + i}` }));
    await one.client.request("POST", "/v1/batch", JSON.stringify({ operations }));
  }
  t.is((await one.end("SIGTERM")).code, 0);
  await one.start();
  await two.start();
  t.deepEqual(await sameData(nodes, 1), { k1499: 1_499 });
  for (const { lines } of nodes)
    t.deepEqual(
      lines.filter((line) => line.includes("--accept-removals")),
      [],
    );
});
