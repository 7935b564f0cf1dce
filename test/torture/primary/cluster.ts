/** The nodes of the primary's campaign. On a site, each has its own network namespace. */
import { mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { startProcessCluster, type ClusterOptions } from "../../support/process-clusters.ts";
import type { NodeProcess, ProcessOptions } from "../../support/processes.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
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

export function diskOf({ options }: NodeProcess): string {
  return dirname(options.folder!);
}

/** Needs the mount namespace of a campaign. */
export const mountSmallDisk: Prepare = async (t, disk) => {
  call("mount", ["-t", "tmpfs", "-o", "size=128m", "tmpfs", disk]);
  t.teardown(() => call("umount", ["--lazy", disk]));
  return {};
};
