/** Three `concord serve --primary` processes with data folders, and the means to kill their primary. */
import { join } from "node:path";
import type { PrimaryStatus } from "../../../lib/core/interface/primary.ts";
import { freePorts } from "../../support/ports.ts";
import { NodeProcess } from "../../support/processes.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";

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
  const [folder, ports] = await Promise.all([temporaryFolder(t), freePorts(3)]);
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  const nodes = ports.map((port, at) => {
    const name = `node${at + 1}`;
    return new NodeProcess(t, port, { name, folder: join(folder, name), address: urls[at]!, peers: urls.toSpliced(at, 1) });
  });
  await Promise.all(nodes.map((node) => node.start({ extra: ["--primary"] })));
  const primary = () => waitFor("a primary with a second copy", () => primaryOf(nodes), { nodes });
  await primary();
  return {
    name: "mymaster",
    sentinels: ports.map((port) => ({ host: "127.0.0.1", port })),
    killPrimary: async () => void (await (await primary()).end("SIGKILL")),
  };
}

async function primaryOf(nodes: readonly NodeProcess[]): Promise<NodeProcess | undefined> {
  for (const node of nodes) {
    const { primary } = ((await node.status()) ?? {}) as { readonly primary?: PrimaryStatus };
    if (primary?.role === "primary" && primary.hasSecondCopy) return node;
  }
  return undefined;
}
