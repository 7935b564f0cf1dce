/** Three real nodes with their own etcd members. On a site, each has its own network namespace and wall clock. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { AgreementView } from "../../../lib/core/interface/status.ts";
import { AgreeNode } from "../../support/agree-group.ts";
import { LOADER, moduleUrl, scriptOf } from "../../support/launch.ts";
import { freePorts } from "../../support/ports.ts";
import { clusterKeyFile } from "../../support/secrets.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { createSetClock, type SetClock } from "../clock-wrap.ts";
import type { Machine, Site } from "../site.ts";
import type { Plant } from "./plants.ts";

export class Host extends AgreeNode {
  machine: Machine | undefined;
  clock: SetClock | undefined;
  wrap: readonly string[] = [];

  override get url(): string {
    return this.options.address!;
  }

  override start(): Promise<this> {
    return super.start({ wrap: this.wrap });
  }

  async etcdPid(): Promise<number> {
    return waitFor(`the etcd of ${this.name}`, async () => (await this.view())?.pid, { nodes: [this] });
  }
}

export interface Group {
  readonly nodes: readonly Host[];
  readonly site: Site | undefined;
  /** Resolves with the leader once all three serve agreed keys. */
  settled(): Promise<Host>;
  plant(name: Plant): Promise<void>;
}

export async function startGroup(t: Teardown, site: Site | undefined): Promise<Group> {
  const home = await temporaryFolder(t);
  const [ports, plantFile, keyFile] = [await freePorts(6), join(home, "plant"), await clusterKeyFile(t)];
  const hosts = [0, 1, 2].map((at) => site?.machines[at]!.address ?? "127.0.0.1");
  const peers = hosts.map((host, at) => `http://${host}:${ports[at]!}`);
  const program = [...LOADER, `--import=${moduleUrl("test/torture/agree/plants.ts")}`, scriptOf("cmd/main.ts").at(-1)!];
  const nodes: Host[] = [];
  for (const [at, address] of peers.entries()) {
    const name = `n${at + 1}`;
    const node = new Host(t, ports[at]!, { name, folder: join(home, name), peers, address, program, timeout: 15 });
    const [machine, clock] = [site?.machines[at], site && (await createSetClock(join(home, `clock${at}`), "UTC"))];
    // Reading the offset's file at every use of the clock would slow the node down several times.
    const variables = ["FAKETIME_NO_CACHE=0", "FAKETIME_CACHE_DURATION=1", `TORTURE_PLANT=${plantFile}`];
    const wrap = [...(machine?.wrap ?? []), ...(clock?.wrap ?? ["env"]), ...variables];
    const moreFlags = [`--host=${hosts[at]!}`, `--cluster-key-file=${keyFile}`, "--insecure"];
    nodes.push(Object.assign(node, { etcdPort: ports[3 + at]!, machine, clock, wrap, moreFlags }));
    // A node that stops cleanly ends its etcd first, which would otherwise write into the folder during its removal.
    t.teardown(() => node.end("SIGTERM"));
  }
  await Promise.all(nodes.map((node) => node.start()));
  const isWhole = (view: AgreementView | undefined) =>
    view?.hasMajority === true && view.voters === 3 && view.members.every(({ isUp }) => isUp);
  const findLeader = async () => {
    const views = await Promise.all(nodes.map((node) => node.view()));
    if (!views.every(isWhole)) return undefined;
    const reads = await Promise.all(nodes.map((node) => node.send("GET", "/v1/kv/lock:none")));
    return reads.every(({ status }) => status === 404) && nodes.find(({ name }) => views.every((view) => view?.leader === name));
  };
  return {
    nodes,
    site,
    settled: () => waitFor("all three nodes to serve agreed keys", findLeader, { nodes }),
    async plant(name) {
      await writeFile(plantFile, name);
      for (const { pid } of nodes) process.kill(pid, "SIGUSR2");
      await waitFor("the planted bug", () => nodes.every(({ lines }) => lines.includes(`planted: ${name}`)), { nodes });
    },
  };
}
