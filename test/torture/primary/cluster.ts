/** The nodes of the primary's campaign. On a site, each has its own network namespace. */
import { mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { primaryOf, startProcessCluster, type ClusterOptions } from "../../support/process-clusters.ts";
import type { NodeProcess, ProcessOptions } from "../../support/processes.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { call } from "../site.ts";

/** Called for each node before its first start, with the folder that holds its data folder. */
export type Prepare = (t: Teardown, disk: string, at: number) => Promise<Pick<ProcessOptions, "flags" | "wrap">>;

export async function startNodes(t: Teardown, options: ClusterOptions, prepare?: Prepare): Promise<readonly NodeProcess[]> {
  const home = await temporaryFolder(t);
  const each = async (at: number): Promise<ProcessOptions> => {
    const disk = join(home, String(at));
    await mkdir(disk);
    return { folder: join(disk, "data"), ...(await prepare?.(t, disk, at)) };
  };
  return (await startProcessCluster(t, { isSigned: true, pingfreq: 2, timeout: 15, ...options, each })).nodes;
}

/** Resolves with the primary, when all nodes follow it and every voter counts and has caught up. */
export async function settled(nodes: readonly NodeProcess[]): Promise<NodeProcess> {
  const seesAllCount = async (node: NodeProcess): Promise<boolean> => {
    const view = (await node.status())?.primary;
    if (view?.voters === undefined) return view !== undefined;
    return view.voters.isInEffect && view.voters.members.every(({ state, behind }) => state === "counts" && behind === undefined);
  };
  await waitFor("all voters to count", async () => (await Promise.all(nodes.map(seesAllCount))).every(Boolean), { nodes });
  return primaryOf(nodes);
}

/** For the nodes of `startNodes`. */
export function votersFlag(count: number): string {
  return `--voters=${Array.from({ length: count }, (_, at) => `node${at + 1}`).join()}`;
}

export function diskOf({ options }: NodeProcess): string {
  return dirname(options.folder!);
}

/** Needs the mount namespace of a campaign. */
export function mountDisk(mebibytes: number): Prepare {
  return async (t, disk) => {
    call("mount", ["-t", "tmpfs", "-o", `size=${mebibytes}m`, "tmpfs", disk]);
    t.teardown(() => call("umount", ["--lazy", disk]));
    return {};
  };
}

export const mountSmallDisk = mountDisk(128);
