/** Pushes many jobs through one queue, to show whether the rate, the memory and the files level off. */
import { withTeardown } from "../../support/teardown.ts";
import type { System } from "../cluster/systems.ts";
import { cpuUs, diskBytes, megabytes, memoryBytes } from "../cluster/usage.ts";
import { line, perSecondText } from "../measure.ts";
import { throughOneQueue } from "./cases.ts";

const PARTS = 10;

export function runLong({ name, servers, folder }: System, jobs: number): Promise<void> {
  return withTeardown(async (t) => {
    const push = await throughOneQueue(t, servers[0]!);
    const count = Math.ceil(jobs / PARTS);
    for (let part = 1; part <= PARTS; part++) {
      const [startedMs, beforeUs] = [performance.now(), cpuUs(servers)];
      await push(count);
      const rate = perSecondText((1_000 * count) / (performance.now() - startedMs));
      const sizes = `memory ${servers.map((server) => megabytes(memoryBytes(server))).join(", ")}; files ${megabytes(diskBytes(folder))}`;
      line(`${part * count} jobs: ${name}`, rate, `${Math.round((cpuUs(servers) - beforeUs) / count)} µs CPU; ${sizes}`);
    }
  });
}
