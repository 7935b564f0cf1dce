/** Three real nodes with their own etcd members. On a site, each has its own network namespace and wall clock. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { AgreementView } from "../../../lib/core/interface/status.ts";
import { AgreeNode } from "../../support/agree-group.ts";
import { moduleUrl, scriptOf } from "../../support/launch.ts";
import { startProcessCluster } from "../../support/process-clusters.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { createSetClock, type SetClock } from "../clock-wrap.ts";
import type { Site } from "../site.ts";
import type { Plant } from "./plants.ts";

export interface Group {
  readonly nodes: readonly AgreeNode[];
  readonly site: Site | undefined;
  readonly clocks: readonly SetClock[];
  /** Resolves with the leader once all three serve agreed keys. */
  settled(): Promise<AgreeNode>;
  plant(name: Plant): Promise<void>;
}

export async function startGroup(t: Teardown, site: Site | undefined): Promise<Group> {
  const home = await temporaryFolder(t);
  const plantFile = join(home, "plant");
  const clocks = await Promise.all((site?.machines ?? []).map(({ name }) => createSetClock(join(home, name), "UTC")));
  const program = [`--import=${moduleUrl("test/torture/agree/plants.ts")}`, scriptOf("cmd/main.ts").at(-1)!];
  // Reading the offset's file at every use of the clock would slow the node down several times.
  const variables = ["FAKETIME_NO_CACHE=0", "FAKETIME_CACHE_DURATION=1", `TORTURE_PLANT=${plantFile}`];
  const each = (at: number) => ({ wrap: [...(clocks[at]?.wrap ?? ["env"]), ...variables] });
  const { nodes } = await startProcessCluster(t, { count: 3, Node: AgreeNode, site, isSigned: true, program, timeout: 15, each });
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
    clocks,
    settled: () => waitFor("all three nodes to serve agreed keys", findLeader, { nodes }),
    async plant(name) {
      await writeFile(plantFile, name);
      for (const { pid } of nodes) process.kill(pid, "SIGUSR2");
      await waitFor("the planted bug", () => nodes.every(({ lines }) => lines.includes(`planted: ${name}`)), { nodes });
    },
  };
}
