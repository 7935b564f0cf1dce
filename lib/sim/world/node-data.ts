/** The data of one process lifetime of a simulated node: a single store, or the copies of a ring (../ring/ring-data.ts). */
import type { PlacementPlan } from "../../cluster/replica/placement.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Storage } from "../../core/ports.ts";
import { openStore, type Opened } from "../../core/store/store-open.ts";
import type { Store, StoreOptions } from "../../core/store/store.ts";
import { StoreObserver, type Observer } from "../checks/store-observer.ts";
import type { NodeClock } from "./clock.ts";
import type { World } from "./world.ts";

export interface NodeData extends Pick<Opened, "rebuilt" | "healed"> {
  readonly forReplica: Store | PlacementPlan;
  readonly partitions?: PartitionStores;
  /** The number of values at the start. */
  readonly count: number;
  /** Starts checking all changes. */
  observe(replica: Replica, clock: NodeClock): Observer;
}

export async function openSingleStore(world: World, storage: Storage, options: StoreOptions): Promise<NodeData> {
  const { store, rebuilt, healed } = await openStore(storage, options);
  const observe = (replica: Replica, clock: NodeClock): Observer => {
    const view = new StoreObserver(world, options.name, clock, store);
    view.watch(replica);
    world.leaves.watch(options.name, replica);
    return view;
  };
  return { forReplica: store, count: store.count, rebuilt, healed, observe };
}
