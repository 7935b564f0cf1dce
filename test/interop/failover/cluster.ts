/** Three `concord serve --primary` processes with data folders, and the means to kill their primary. */
import { primaryOf, startProcessCluster } from "../../support/process-clusters.ts";
import type { Teardown } from "../../support/teardown.ts";

export interface PrimaryCluster {
  /** The master's name. */
  readonly name: string;
  /** The address of every node, in the form that ioredis and node-redis take. */
  readonly sentinels: { host: string; port: number }[];
  /** Sends SIGKILL to the primary, once it has a second copy. It stays down. */
  killPrimary(): Promise<void>;
}

/** Resolves when the primary has a second copy. */
export async function startPrimaryCluster(t: Teardown): Promise<PrimaryCluster> {
  const { nodes } = await startProcessCluster(t, { count: 3, flags: ["--primary"] });
  await primaryOf(nodes);
  return {
    name: "mymaster",
    sentinels: nodes.map(({ port }) => ({ host: "127.0.0.1", port })),
    killPrimary: async () => void (await (await primaryOf(nodes)).end("SIGKILL")),
  };
}
