/** What a node knows about its ring, for routing and for the status. The figures of other nodes are those of their last ping. */
import type { Duplicates, Hash128 } from "../../core/data/digest.ts";
import type { Partition } from "../../core/data/placement.ts";
import type { RepairProgress } from "../../core/interface/output.ts";
import type { CopyState } from "../../core/partitions/partition-stores.ts";
import { COPIES_MAX, allPartitions } from "../../core/partitions/slots.ts";
import type { Now } from "../../core/ports.ts";
import type { Peer } from "../membership/peer.ts";
import type { PlacementDeps } from "../replica/placement.ts";
import type { Copies } from "./copies.ts";
import { whyNotFounding } from "./founding.ts";
import type { RingParts } from "./jobs/parts.ts";
import { isReady, type RingPeer } from "./peers.ts";
import { isHolder, type NodeId, type Table } from "./table.ts";

/** A node that has an assignment to a partition, or a copy of it, or both. */
export interface CopyView {
  readonly id: NodeId;
  /** "" if the node has not answered since this one started. */
  readonly name: string;
  readonly address: string;
  readonly isSelf: boolean;
  readonly isUp: boolean;
  readonly isAssigned: boolean;
  /** Undefined if the node has no copy yet, or has not reported since this one started. */
  readonly state: CopyState | undefined;
  readonly root: Hash128 | undefined;
  /** The number of values. */
  readonly count: number;
  readonly keyCount: number;
  readonly siblingCount: number;
  readonly duplicates: Duplicates | undefined;
}

export interface PartitionView {
  readonly partition: Partition;
  /** The holders in the order of the table, then the nodes that are giving up a copy. */
  readonly copies: readonly CopyView[];
  /** Some node that is up has a `ready` copy. */
  readonly isServed: boolean;
}

/** A copy that is arriving at this node, or leaving it. */
export interface MoveView {
  readonly partition: Partition;
  readonly direction: "in" | "out";
  readonly state: CopyState;
  /** In: the source, while its repair runs. Out: the holders that are not ready, or whose receipts are missing. */
  readonly peers: readonly string[];
  /** The values that the emptiest receiver has, and the values of the fullest complete copy. */
  readonly done: number;
  readonly total: number;
}

export interface RingView {
  readonly partitions: number;
  /** The wanted number of copies. */
  readonly copies: number;
  /** Undefined until this node has founded or joined a ring. */
  readonly table: Table | undefined;
  /** Why there is no table yet, as a clause about this node. */
  readonly waiting: string | undefined;
  /** Empty without a table. */
  readonly all: readonly PartitionView[];
  readonly moves: readonly MoveView[];
  readonly isLeaving: boolean;
  /** The copies do not follow the zones yet, because more nodes are expected to get one (zones.ts). */
  readonly waitsForZones: boolean;
}

type ViewDeps = Pick<RingParts, "node" | "stores" | "layout" | "peers" | "copies" | "moves" | "leave">;

/** `live`: the peers of this ring that are up. */
export function viewRing({ node, stores, layout, peers, copies, moves, leave }: ViewDeps, live: readonly RingPeer[], now: Now): RingView {
  const { table } = layout;
  const { known } = peers;
  const common = { partitions: stores.partitions, copies: layout.copies, table, isLeaving: leave.isLeaving };
  if (table === undefined) {
    const waiting = whyNotFounding(node, stores, peers.live) ?? "it is about to found a ring";
    return { ...common, waiting, all: [], moves: [], waitsForZones: false };
  }
  const all = allPartitions(table.partitions).map((partition) => viewPartition(node, copies, table, known, partition));
  const moving = all.flatMap((view) => {
    const copy = copies.get(view.partition);
    const awaited = copy?.isFrozen === true ? moves.awaitedHolders(copy, table, live) : undefined;
    return viewMove(view, copy?.puller.progress(now), awaited) ?? [];
  });
  return { ...common, waiting: undefined, all, moves: moving, waitsForZones: layout.zoneList.isWaiting(table, now) };
}

/** The peers that serve the partition now, best first: responsive before slow, holders before sources, then in the order of the table. */
export function rankServers(table: Table | undefined, live: readonly RingPeer[], partition: Partition): Peer[] {
  const holders = table?.holders[partition] ?? [];
  const rankOf = ({ id, member }: RingPeer) =>
    (member.status === "alive" ? 0 : 2 * COPIES_MAX) + (holders.includes(id) ? holders.indexOf(id) : COPIES_MAX);
  const servers = live.filter((peer) => peer.member.isUp && isReady(peer, partition));
  return servers.sort((a, b) => rankOf(a) - rankOf(b)).map(({ member }) => member);
}

/** `known`: the peers of this ring, including those that are down. */
export function viewPartition(
  node: PlacementDeps,
  own: Copies,
  table: Table,
  known: readonly RingPeer[],
  partition: Partition,
): PartitionView {
  const { self, membership } = node;
  const viewOf = (id: NodeId): CopyView => {
    const isAssigned = isHolder(table, partition, id);
    if (id === self.id) {
      const { root, count = 0, keyCount = 0, siblingCount = 0, duplicates } = own.stores.get(partition)?.durable ?? {};
      const figures = { state: own.stores.stateOf(partition), root: root?.toHash(), count, keyCount, siblingCount, duplicates };
      return { id, name: self.name, address: self.address, isSelf: true, isUp: true, isAssigned, ...figures };
    }
    const peer = known.find((one) => one.id === id);
    const member: Peer | undefined = peer?.member ?? membership.findNode({ id, instance: "" });
    const { state, root, count = 0, keyCount = 0, siblingCount = 0 } = peer?.copies[partition] ?? {};
    const address = member?.currentAddress ?? table.nodes.find((one) => one.id === id)!.address;
    const figures = { state, root, count, keyCount, siblingCount, duplicates: peer?.duplicates?.get(partition) };
    return { id, name: member?.name ?? "", address, isSelf: false, isUp: member?.isUp === true, isAssigned, ...figures };
  };
  const others = known.flatMap(({ id, copies }) => (copies[partition] === undefined ? [] : id));
  const ids = new Set([...table.holders[partition]!, ...(own.stores.stateOf(partition) === undefined ? [] : [self.id]), ...others]);
  const copies = Array.from(ids, viewOf);
  return { partition, copies, isServed: copies.some(({ isUp, state }) => isUp && state === "ready") };
}

/** `repair`: the running repair of this partition. `awaited`: the holders whose receipts are missing, if the copy is frozen. */
function viewMove(
  { partition, copies }: PartitionView,
  repair: RepairProgress | undefined,
  awaited: readonly NodeId[] | undefined,
): MoveView | undefined {
  const own = copies.find(({ isSelf }) => isSelf);
  if (own?.state === undefined || (own.isAssigned && own.state === "ready")) return undefined;
  const { state } = own;
  const total = Math.max(own.count, ...copies.map((copy) => (copy.state === "ready" || copy.state === "closed" ? copy.count : 0)));
  if (own.isAssigned)
    return { partition, direction: "in", state, peers: repair === undefined ? [] : [repair.peer], done: own.count, total };
  const isAwaited = (copy: CopyView) => awaited?.includes(copy.id) ?? (copy.isAssigned && (copy.state !== "ready" || !copy.isUp));
  const holders = state === "dropping" ? [] : copies.filter(isAwaited);
  const done = Math.min(total, ...holders.map(({ count }) => count));
  return { partition, direction: "out", state, peers: holders.map(({ address }) => address), done, total };
}
