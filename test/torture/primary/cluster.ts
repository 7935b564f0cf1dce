/** Real nodes with --primary. On a site, each has its own network namespace. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import type { PrimaryStatus } from "../../../lib/core/interface/primary.ts";
import { freePorts } from "../../support/ports.ts";
import { NodeProcess } from "../../support/processes.ts";
import { clusterKeyFile } from "../../support/secrets.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { call, type Machine, type Site } from "../site.ts";

export interface Setup {
  readonly size: number;
  /** More flags for each node, such as --primary. */
  readonly flags: readonly string[];
  readonly site?: Site;
  /** The arguments for Node.js that run the command line. */
  readonly program?: readonly string[];
  /** Called for each node before its first start. */
  readonly prepare?: (node: Host, t: Teardown) => Promise<void>;
}

export class Host extends NodeProcess {
  machine: Machine | undefined;
  /** Holds the data folder. */
  disk = "";
  readonly wrap: string[] = [];
  readonly extra: string[] = [];

  override get url(): string {
    return this.options.address!;
  }

  override start(): Promise<this> {
    return super.start({ wrap: this.wrap, extra: this.extra });
  }

  async view(): Promise<PrimaryStatus | undefined> {
    return (await this.client.status().catch(() => undefined))?.primary;
  }
}

export async function startNodes(t: Teardown, { size, flags, site, program, prepare }: Setup): Promise<Host[]> {
  const [home, ports, keyFile] = [await temporaryFolder(t), await freePorts(size), await clusterKeyFile(t)];
  const hosts = ports.map((_, at) => site?.machines[at]!.address ?? "127.0.0.1");
  const peers = hosts.map((host, at) => `http://${host}:${ports[at]!}`);
  const nodes: Host[] = [];
  for (const [at, address] of peers.entries()) {
    const [name, machine] = [`n${at + 1}`, site?.machines[at]];
    const disk = join(home, name);
    await mkdir(disk);
    const options = { name, folder: join(disk, "data"), peers, address, pingfreq: 2, timeout: 15, ...(program && { program }) };
    const node = Object.assign(new Host(t, ports[at]!, options), { machine, disk });
    node.wrap.push(...(machine?.wrap ?? []));
    node.extra.push(`--host=${hosts[at]!}`, `--cluster-key-file=${keyFile}`, "--insecure", ...flags);
    await prepare?.(node, t);
    nodes.push(node);
  }
  await Promise.all(nodes.map((node) => node.start()));
  return nodes;
}

/** Needs the mount namespace of a campaign. */
export async function mountSmallDisk({ disk }: Host, t: Teardown): Promise<void> {
  call("mount", ["-t", "tmpfs", "-o", "size=128m", "tmpfs", disk]);
  t.teardown(() => call("umount", ["--lazy", disk]));
}

/** Resolves with the primary once these nodes all follow it, and each of them holds a copy. */
export function settled(nodes: readonly Host[]): Promise<Host> {
  const find = async () => {
    const views = await Promise.all(nodes.map((node) => node.view()));
    const at = views.findIndex((view) => view?.role === "primary");
    const primary = nodes[at];
    const isFollowed = views.every((view) => view?.primary?.name === primary?.name && view?.term === views[at]?.term);
    return isFollowed && nodes.every((node) => node === primary || views[at]?.copies.includes(node.name)) && primary;
  };
  return waitFor("one primary with all its copies", find, { nodes });
}

export async function converged(nodes: readonly Host[]): Promise<void> {
  const agree = async () => {
    const hashes = await Promise.all(nodes.map(async (node) => (await node.status())?.hash));
    return hashes.every((hash) => hash !== undefined && hash === hashes[0]);
  };
  await waitFor("all nodes to hold the same data", agree, { nodes });
}
