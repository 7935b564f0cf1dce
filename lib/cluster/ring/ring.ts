/**
 * The placement with `--copies`: each partition is held by a few nodes, as the layout table says. PROTOCOL.md explains how it works.
 *
 * This file only passes the replica's inputs and queries to the jobs of the ring and their parts (jobs/).
 */
import type { EntryKey } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import type { Output, RepairProgress, StalledRepair } from "../../core/interface/output.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Now, StorageReader } from "../../core/ports.ts";
import type { Steps } from "../../core/steps.ts";
import type { Ping, Summary } from "../../core/wire/message.ts";
import type { Peer } from "../membership/peer.ts";
import type { Input } from "../replica/input.ts";
import type { DataInput, DataMessage, Load, PlacementDeps, Placement, PlacementPlan } from "../replica/placement.ts";
import type { WriteInput } from "../replica/write.ts";
import { refusalOf } from "./bundles.ts";
import type { OnOutput, RingCopy } from "./copies.ts";
import { routeOutput } from "./jobs/copy-outputs.ts";
import { onOperator } from "./jobs/operator.ts";
import { RingParts, type RingOptions } from "./jobs/parts.ts";
import { Reconciler } from "./jobs/reconciler.ts";
import { Reports } from "./jobs/reports.ts";
import type { Pace } from "./pace.ts";
import type { Scrubs } from "./scrubs.ts";
import type { Table, Zones } from "./table.ts";
import { rankServers, viewPartition, viewRing, type PartitionView, type RingView } from "./view.ts";

/** The data of a partitioned node, for the constructor of `Replica`. */
export function onRing(stores: PartitionStores, options: RingOptions): PlacementPlan {
  const open = () => stores.held().flatMap((partition) => stores.get(partition) ?? []);
  return {
    // Any node may need any other. Nodes hold different keys, so they compare their copies and not their summaries.
    peering: { pingsEverybody: true, staysMember: true, isCompared: () => false },
    isNew: () => open().every(({ context }) => context.isEmpty),
    rotateIncarnation: () => open().forEach((store) => store.rotateIncarnation()),
    create: (node, now) => new Ring(stores, options, node, now),
  };
}

/** Undefined if the node is not partitioned. */
export function ringOf({ placement }: { readonly placement: Placement }): Ring | undefined {
  return placement instanceof Ring ? placement : undefined;
}

export class Ring implements Placement {
  readonly stores: PartitionStores;
  readonly data: PartitionStores;
  readonly reader: StorageReader;
  readonly scrubber: Scrubs;
  readonly #parts: RingParts;
  readonly #reconciler: Reconciler;
  readonly #reports: Reports;

  constructor(stores: PartitionStores, options: RingOptions, node: PlacementDeps, now: Now) {
    const onOutput: OnOutput = (copy, output, into, at) => routeOutput(this.#parts, this.#reconciler, copy, output, into, at);
    this.#parts = new RingParts(stores, options, node, onOutput, now);
    this.#reconciler = new Reconciler(this.#parts, options, now);
    this.#reports = new Reports(this.#parts, this.#reconciler);
    this.stores = this.data = stores;
    this.reader = stores.reader;
    this.scrubber = this.#parts.scrubs;
  }

  step({ type }: Input, _sender: string | undefined, now: Now, dispatch: () => Output[]): Output[] {
    const { node, repairs, comparisons, announcer } = this.#parts;
    const outputs = dispatch();
    // A client's request changes neither the table, nor a report, nor the state of a copy.
    if (type === "write" || type === "shift" || type === "read" || type === "holders" || node.members.hasLeft) return outputs;
    return [...outputs, ...this.#reconciler.run(now), ...repairs.startNext(now), ...comparisons.proceed(now), ...announcer.announce(now)];
  }

  runOn(copy: RingCopy, now: Now, work: () => Output[]): Output[] {
    return this.#parts.copies.run(copy, now, work);
  }

  write(input: WriteInput, now: Now): Steps<Output[]> {
    this.stores.clientRequests += input.operations.length;
    return this.#parts.requests.write(input, now);
  }

  onInput(input: DataInput, now: Now): Output[] {
    const { layout, copies, requests, background, scrubs, alarm } = this.#parts;
    switch (input.type) {
      case "read":
      case "holders":
        return requests.read(input, now);
      case "continue":
        return background.onContinue(now);
      case "scrub":
        layout.rewriteRows(copies.all);
        return scrubs.begin(input.reason, now);
      case "scrub-slice":
        return scrubs.step(now);
      case "wake":
        alarm.onWake();
        if (this.#reconciler.isDropping || layout.table === undefined) this.#reconciler.schedule();
        return [];
      default:
        this.#reconciler.schedule();
        return onOperator(this.#parts, this.#reconciler, input, now);
    }
  }

  onMessage(message: DataMessage, from: string, now: Now): Output[] {
    if (message.kind === "bundle") return this.#parts.bundles.onBundle(from, message, now);
    if (message.kind === "bundle-answer") return this.#parts.bundles.onAnswer(from, message, now);
    // From an unpartitioned node.
    return message.kind === "push" ? [{ type: "reply", message: refusalOf(message) }] : [];
  }

  onPing(ping: Ping, member: Peer, now: Now): Output[] {
    return this.#reports.receive(ping, member, now);
  }

  withExtras(outputs: Output[], _now: Now, input: Input): Output[] {
    return this.#reports.attach(outputs, input);
  }

  onTick(now: Now): Output[] {
    const { peers, bundles, pace, copies, scrubs, background, announcer } = this.#parts;
    this.#reconciler.schedule();
    peers.prune();
    bundles.onTick(now);
    const isPaceNews = pace.onTick();
    if (isPaceNews || this.table === undefined) announcer.renew();
    return [
      ...copies.runEach(now, (copy) => [...copy.onTick(now), ...copy.reviewLosses()]),
      ...copies.runEach(now, (copy) => copy.reads.onTick(now)),
      ...scrubs.step(now),
      ...this.#reports.pingAbsent(now),
      ...background.onTick(now),
    ];
  }

  endBatch(now: Now): Output[] {
    const { bundles, pace } = this.#parts;
    const outputs = bundles.flush(now);
    return this.#reconciler.isDropping ? [...outputs, ...pace.dropSome(now)] : outputs;
  }

  /** The pinger compares no summaries in a ring; `onPing` compares the copies. */
  onDiffers(): void {}

  startRepair(): Output[] {
    return [];
  }

  onInSync(): void {}

  onPeerDown(peer: string, now: Now): Output[] {
    this.#reconciler.schedule();
    this.#parts.bundles.onPeerDown(peer);
    return this.#parts.copies.runEach(now, (copy) => {
      copy.differsSinceMs.delete(peer);
      return copy.onPeerDown(peer, now);
    });
  }

  onPeerFailed(peer: string, now: Now): Output[] {
    return this.#parts.copies.runEach(now, (copy) => copy.onPeerFailed(peer));
  }

  onProgress(exchange: number, now: Now): void {
    this.#parts.bundles.onProgress(exchange, now);
    for (const copy of this.#parts.copies.all) copy.onProgress(exchange, now);
  }

  /** Undefined until this node has founded or joined a ring. */
  get table(): Table | undefined {
    return this.#parts.layout.table;
  }

  get copies(): readonly RingCopy[] {
    return this.#parts.copies.all;
  }

  /** Identifies the founding of this ring. */
  get origin(): string | undefined {
    return this.#parts.layout.origin;
  }

  get zones(): Zones {
    return this.#parts.layout.zoneList.zones;
  }

  get pace(): Readonly<Pick<Pace, "lacksSpace" | "restedMs">> {
    return this.#parts.pace;
  }

  /** The peers that serve the partition now, best first. */
  serversOf(partition: Partition): Peer[] {
    return rankServers(this.table, this.#reconciler.live, partition);
  }

  copyOf(key: EntryKey): RingCopy | undefined {
    return this.#parts.copies.get(this.stores.partitionOf(key));
  }

  peersServing(key: EntryKey): Peer[] {
    return this.serversOf(this.stores.partitionOf(key));
  }

  /** Those that are assigned the key's partition or have a copy of it; without a table, all. */
  peersHolding(key: EntryKey): Peer[] {
    const copies = this.partition(this.stores.partitionOf(key))?.copies;
    return this.#parts.node.membership.peers().filter((member) => copies?.some(({ id }) => id === member.id) !== false);
  }

  /** Undefined without a table. */
  partition(partition: Partition): PartitionView | undefined {
    const { node, copies, peers } = this.#parts;
    return this.table && viewPartition(node, copies, this.table, peers.known, partition);
  }

  view(now: Now): RingView {
    return viewRing(this.#parts, this.#reconciler.live, now);
  }

  /** A missing table counts as a wanted repair, so that the first clients wait for it. */
  get load(): Load {
    const load = { pushKeys: 0, waitingWrites: 0, waitingReads: 0, wantedPulls: this.table === undefined ? 1 : 0 };
    for (const { pusher, reads, puller } of this.#parts.copies.all) {
      load.pushKeys += pusher.queuedKeys;
      load.waitingWrites += pusher.waitingWrites;
      load.waitingReads += reads.waitingCount;
      load.wantedPulls += puller.scheduledCount;
    }
    return load;
  }

  get isLeaving(): boolean {
    return this.#parts.leave.isLeaving;
  }

  get repairingWith(): string | undefined {
    return this.#parts.repairs.active?.puller.activePeer;
  }

  get repairsEnded(): number {
    return this.#parts.repairs.endedCount;
  }

  get sketchReady(): boolean {
    return this.#parts.copies.all.every(({ sketches }) => sketches.isReady);
  }

  get hasBackgroundWork(): boolean {
    return this.#parts.background.hasWork;
  }

  repairing(now: Now): RepairProgress | undefined {
    return this.#parts.repairs.active?.puller.progress(now);
  }

  stalledRepairs(now: Now): readonly StalledRepair[] {
    return this.#parts.repairs.stalled(now);
  }

  /** Only for display. Copies are compared one by one. */
  summary(): Summary {
    const totals = this.stores.durableTotals();
    const root = totals.root.toHash();
    return { root, dotRoot: root, count: totals.count, context: root.slice(0, 8) };
  }
}
