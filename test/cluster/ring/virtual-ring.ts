/** A virtual cluster with `--copies`. */
import { ringOf, type Ring } from "../../../lib/cluster/ring/ring.ts";
import type { RingView } from "../../../lib/cluster/ring/view.ts";
import type { PlannedNode, PlannedRing } from "../../../lib/sim/plan.ts";
import { checkRing, whyUnsettled } from "../../../lib/sim/ring/convergence.ts";
import { VirtualCluster } from "../../support/virtual-cluster.ts";

export { joining, keys, listing } from "../../support/virtual-cluster.ts";

export class VirtualRing extends VirtualCluster {
  constructor(nodes: readonly PlannedNode[], ring: Partial<PlannedRing> = {}) {
    super(nodes, { ring: { copies: 2, partitions: 4, dropRowsMax: 512, ...ring } });
  }

  ring(name: string): Ring {
    return ringOf(this.machine(name).running!.node.replica)!;
  }

  view(name: string): RingView {
    return this.ring(name).view(this.machine(name).running!.clock.now());
  }

  /** Waits until the running nodes have converged, and checks their data against all writes so far. */
  async settle(): Promise<void> {
    await this.until("the ring to settle", () => whyUnsettled(this.world, this.running) === undefined, 100);
    checkRing(this.world, this.running);
    await this.pass(200);
  }

  protected override hint(): string {
    return `; ${whyUnsettled(this.world, this.running)}`;
  }
}
