/** Three `concord serve --primary` processes with data folders, and the means to kill their primary. */
import { freePorts } from "../../support/ports.ts";
import { primaryOf, startProcessCluster } from "../../support/process-clusters.ts";
import type { Teardown } from "../../support/teardown.ts";

export interface PrimaryCluster {
  /** The master's name. */
  readonly name: string;
  /** The address of every node, in the form that ioredis and node-redis take. */
  readonly sentinels: { host: string; port: number }[];
  /** Injects the scenario's fault. */
  fail(): Promise<void>;
}

/**
 * Resolves when the primary has a second copy. The fault is SIGKILL, and the primary stays down.
 * With `onSentinelPort`, `sentinels` lists the nodes' Sentinel ports.
 */
export async function startPrimaryCluster(t: Teardown, { mode = "--primary", onSentinelPort = false } = {}): Promise<PrimaryCluster> {
  const sentinelPorts = onSentinelPort ? await freePorts(3) : [];
  const each = (at: number) => ({ flags: onSentinelPort ? [`--sentinel-port=${sentinelPorts[at]}`] : [] });
  const { nodes } = await startProcessCluster(t, { count: 3, flags: [mode], each });
  await primaryOf(nodes);
  return {
    name: "mymaster",
    sentinels: nodes.map(({ port }, at) => ({ host: "127.0.0.1", port: sentinelPorts[at] ?? port })),
    fail: async () => void (await (await primaryOf(nodes)).end("SIGKILL")),
  };
}
