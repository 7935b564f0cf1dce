/**
 * Opens the copies of a simulated ring node, and gives each of them the checks of a single store (checks/store-observer.ts).
 */
import type { Input } from "../../cluster/replica/input.ts";
import type { Replica } from "../../cluster/replica/replica.ts";
import { onRing, ringOf } from "../../cluster/ring/ring.ts";
import type { Incarnation } from "../../core/data/dot.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Output } from "../../core/interface/output.ts";
import { openPartitions } from "../../core/partitions/open-partitions.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Storage } from "../../core/ports.ts";
import type { Store, StoreOptions } from "../../core/store/store.ts";
import { checkCollectionStep, isOfCollection } from "../checks/collections.ts";
import { checkWrite, StoreObserver, type Observer, type Submitted } from "../checks/store-observer.ts";
import type { PlannedRing } from "../plan.ts";
import type { NodeClock } from "../world/clock.ts";
import type { BatchFate } from "../world/disk.ts";
import type { NodeData } from "../world/node-data.ts";
import type { World } from "../world/world.ts";
import { intercept } from "../intercept.ts";

export async function openRingData(world: World, ring: PlannedRing, storage: Storage, options: StoreOptions): Promise<NodeData> {
  const { stores, rebuilt, healed } = await openPartitions(storage, options, ring.partitions, ring.copies);
  return {
    forReplica: onRing(stores, { idleBelow: 0, ...ring, zone: world.zones.onStart(options.name) }),
    partitions: stores,
    count: stores.durableTotals().count,
    rebuilt: [...rebuilt.values()][0],
    healed: [...healed.values()][0],
    observe(replica, clock) {
      world.moves.watch(options.name, replica, ringOf(replica)!);
      world.zones.watch(options.name, replica, ringOf(replica)!);
      return new RingObserver(world, options.name, clock, stores, replica);
    },
  };
}

class RingObserver implements Observer {
  readonly #world: World;
  readonly #node: string;
  readonly #clock: NodeClock;
  readonly #stores: PartitionStores;
  readonly #replica: Replica;
  readonly #observers = new Map<Store, StoreObserver>();
  readonly #submitted: Submitted[] = [];
  /** The incarnation that later writes must no longer use. */
  #retiredIncarnation: Incarnation | undefined;

  constructor(world: World, node: string, clock: NodeClock, stores: PartitionStores, replica: Replica) {
    this.#world = world;
    this.#node = node;
    this.#clock = clock;
    this.#stores = stores;
    this.#replica = replica;
    for (const { store } of replica.placement.copies) this.#observe(store);
    this.#intercept();
  }

  #intercept(): void {
    intercept(this.#stores, "create", (create) => this.#observe(create()));
    intercept(this.#replica, "step", (step, input) => {
      for (const { store, expiry } of this.#replica.placement.copies) this.#observers.get(store)?.watchSweep(expiry);
      return input.type === "write" ? this.#checkStep(input, step) : step();
    });
  }

  recordMetPeers(): void {
    this.#world.lifetimes.meet(this.#node, this.#clock.time.isGuessed, this.#replica.membership.peers());
  }

  submit(submitted: readonly Submitted[]): void {
    for (const operation of submitted) operation.retiredIncarnation = this.#retiredIncarnation;
    this.#submitted.push(...submitted);
  }

  skip(count: number): void {
    this.#submitted.splice(0, count);
  }

  expectRotation(incarnation: Incarnation): void {
    this.#retiredIncarnation = incarnation;
  }

  endBatch(): BatchFate {
    const fates = Array.from(this.#observers.values(), (observer) => observer.endBatch());
    const open = new Set(Array.from(this.#replica.placement.copies, ({ store }) => store));
    for (const store of this.#observers.keys()) if (!open.has(store)) this.#observers.delete(store);
    return { durable: () => fates.forEach((fate) => fate.durable()), lost: () => fates.forEach((fate) => fate.lost()) };
  }

  checkSeen(): void {
    for (const { store } of this.#replica.placement.copies) this.#observers.get(store)!.checkSeen();
  }

  #observe(store: Store): Store {
    this.#observers.set(store, new StoreObserver(this.#world, this.#node, this.#clock, store, this.#replica));
    return store;
  }

  #storeOf(key: EntryKey): Store | undefined {
    return this.#stores.get(this.#stores.partitionOf(key));
  }

  #checkStep({ ticket, operations }: Extract<Input, { type: "write" }>, step: () => Output[]): Output[] {
    const [first] = operations;
    if (first === undefined || !isOfCollection(first.key)) return this.#checkPlainWrite(ticket, operations.length, step);
    const store = this.#storeOf(first.key);
    return store === undefined ? step() : checkCollectionStep(this.#world, store, first, step);
  }

  /** A copy may come or go while a write is queued, so the operations are given to their observers only now. */
  #checkPlainWrite(ticket: number, count: number, step: () => Output[]): Output[] {
    const parts = new Map<StoreObserver, Submitted[]>();
    for (const operation of this.#submitted.splice(0, count)) {
      const store = this.#storeOf(operation.key);
      const observer = store && this.#observers.get(store);
      if (observer !== undefined) parts.set(observer, [...(parts.get(observer) ?? []), operation]);
    }
    for (const [observer, operations] of parts) observer.enqueue(operations);
    return checkWrite(this.#world, this.#node, parts, ticket, step);
  }
}
