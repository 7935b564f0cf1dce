/**
 * Placement: which keys this node holds, and which peers hold them too. The replica keeps what exists once per node (identity, members,
 * time and pings), and leaves everything about data to its placement.
 *
 * There are two placements. In a full copy (full-copy.ts) all nodes hold one partition with all keys. In a ring (lib/cluster/ring/) each
 * of many partitions is held by a few nodes. Both use one `Copy` (copy.ts) per partition.
 */
import type { Output, RepairProgress, StalledRepair } from "../../core/interface/output.ts";
import type { ScrubView } from "../../core/interface/status.ts";
import type { Now, StorageBatch, StorageReader } from "../../core/ports.ts";
import type { Message, Ping, Summary } from "../../core/wire/message.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Steps } from "../../core/steps.ts";
import type { Peer } from "../membership/peer.ts";
import type { Copy, CopyDeps } from "./copy.ts";
import type { Identity } from "./identity.ts";
import type { Input } from "./input.ts";
import type { MemberExchange } from "./member-exchange.ts";
import type { DataListener, PeerPings } from "./peer-pings.ts";
import type { WriteInput } from "./write.ts";

/** The parts of the replica that all copies share. */
export interface PlacementDeps extends CopyDeps {
  readonly self: Identity;
  readonly members: MemberExchange;
  readonly pings: PeerPings;
  /** Whether the member's copy is as lasting as this node's. One in memory is not, unless this one is too. */
  readonly isLasting: (member: Peer) => boolean;
}

/** What a placement needs from membership. */
interface Peering {
  /** Ping all members, however many there are, and not only the neighbours. */
  readonly pingsEverybody: boolean;
  /** The others never forget this node for being absent, as if it had joined with `--join`. */
  readonly staysMember: boolean;
  /** Whether the summary in this ping or pong covers the same keys as this node's. */
  readonly isCompared: (ping: Ping) => boolean;
}

/** A node's data before the replica exists. */
export interface PlacementPlan {
  readonly peering: Peering;
  /** Nothing has ever been written here. */
  isNew(): boolean;
  rotateIncarnation(): void;
  create(node: PlacementDeps, now: Now): Placement;
}

/** The changes of all copies, which commit as one batch. */
export interface PendingData {
  readonly pendingRows: number;
  takeChanges(): StorageBatch;
  markDurable(): void;
}

export interface ScrubStatus {
  readonly isRunning: boolean;
  readonly nextNumber: number;
  view(): ScrubView;
}

/** The current sizes of the bounded queues. */
export interface Load {
  readonly pushKeys: number;
  readonly waitingWrites: number;
  readonly waitingReads: number;
  readonly wantedPulls: number;
}

type NodeInputType =
  | "message"
  | "discovered"
  | "unreachable"
  | "hung-up"
  | "moving"
  | "base-pong"
  | "ping"
  | "report"
  | "tick"
  | "shift"
  | "hand-over";

export type DataInput = Exclude<Input, { readonly type: NodeInputType | "write" }>;

export type DataMessage = Exclude<Message, { readonly kind: "ping" | "pong" | "publish" | "publish-ack" | "heartbeat" | "heartbeat-ack" }>;

export interface Placement extends DataListener {
  readonly data: PendingData;
  readonly copies: Iterable<Copy>;
  /** Knows the free disk space, less the pending changes. */
  readonly reader: StorageReader;
  readonly scrubber: ScrubStatus;
  readonly load: Load;
  readonly isLeaving: boolean;
  /** The peer of the running repair, if any. */
  readonly repairingWith: string | undefined;
  /** The number of repairs that have ended, which is also the number of the last receipt. */
  readonly repairsEnded: number;
  readonly sketchReady: boolean;
  repairing(now: Now): RepairProgress | undefined;
  stalledRepairs(now: Now): readonly StalledRepair[];
  summary(): Summary;
  /** Undefined if this node has no copy of the key's partition. */
  copyOf(key: EntryKey): Copy | undefined;
  /** The peers that should have the key. */
  peersHolding(key: EntryKey): readonly Peer[];
  /** The peers from which the key can be repaired, best first. */
  peersServing(key: EntryKey): readonly Peer[];
  /** Runs one step of the replica. `sender`: the peer, if the input is a message. */
  step(input: Input, sender: string | undefined, now: Now, dispatch: () => Output[]): Output[];
  /** Whether background work needs another `continue`. */
  readonly hasBackgroundWork: boolean;
  /** Nothing else changes the data between its steps. */
  write(input: WriteInput, now: Now): Steps<Output[]>;
  /** Runs work on one of `copies`, and turns its outputs into those of the node. */
  runOn(copy: Copy, now: Now, work: () => Output[]): Output[];
  onInput(input: DataInput, now: Now): Output[];
  onMessage(message: DataMessage, from: string, now: Now): Output[];
  /** Called after the ping or pong has been handled, if its sender is a member that is up. */
  onPing(ping: Ping, member: Peer, now: Now): Output[];
  onTick(now: Now): Output[];
  /** Adds this placement's fields to outgoing pings and pongs. `input`: the one that has caused them. */
  withExtras(outputs: Output[], now: Now, input: Input): Output[];
  /** Pushes the writes of a batch. */
  endBatch(now: Now): Output[];
}
