/** The clusters that each server runs on, and what happens to them. */
import { startProcessCluster } from "../../support/process-clusters.ts";
import type { Teardown } from "../../support/teardown.ts";
import { startPrimaryCluster, type PrimaryCluster } from "../failover/cluster.ts";

async function startSingle(t: Teardown): Promise<PrimaryCluster> {
  const node = (await startProcessCluster(t, { count: 1 })).nodes[0]!;
  return {
    name: node.name,
    sentinels: [{ host: "127.0.0.1", port: node.port }],
    async fail() {
      await node.end("SIGTERM");
      await node.start();
    },
  };
}

export const FAULTS: Readonly<Record<string, (t: Teardown) => Promise<PrimaryCluster>>> = {
  "one node restarts": startSingle,
  "the primary of three voters is killed": (t) => startPrimaryCluster(t, { mode: "--voters=node1,node2,node3" }),
};
