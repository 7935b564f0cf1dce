/** The outputs of a replica, as plain values. The node executes them once the changes are durable, and the simulator can inspect them. */
import type { Changed } from "../store/change.ts";
import type { PrimaryEvent } from "./primary.ts";
import type { Comparison, ScrubReason, ScrubReport } from "./status.ts";
import type { ConcordError } from "../errors.ts";
import type { FaultReason } from "../wire/fault.ts";
import type { EntryKey } from "../data/layout.ts";
import type { Message } from "../wire/message.ts";
import type { StorageKey } from "../ports.ts";
import type { Dot } from "../data/dot.ts";
import type { PeerProblem } from "./problems.ts";

export type Output =
  /** A message to a peer, by its address. */
  | { readonly type: "send"; readonly to: string; readonly message: Message }
  /** The reply to the request that was this step's input. */
  | { readonly type: "reply"; readonly message: Message }
  /** The result for the client request with this ticket. */
  | { readonly type: "answer-client"; readonly ticket: number; readonly result: WriteResult }
  /** The values of these keys have changed. */
  | { readonly type: "changed"; readonly changes: readonly Changed[] }
  /** These keys are new on this node. There may be thousands, so their values are not included: read them from the storage. */
  | { readonly type: "arrived"; readonly keys: readonly EntryKey[] }
  /** For the log, the status and the counters. */
  | { readonly type: "event"; readonly event: ReplicaEvent }
  /** The reply is not ready yet: submit the same input again. */
  | { readonly type: "again" }
  /** More work is pending: submit `continue` next. */
  | { readonly type: "continue" }
  /** More work is due after a delay: submit `wake` then. */
  | { readonly type: "wake"; readonly afterMs: number };

export type WriteResult =
  | {
      readonly ok: true;
      /** Each operation's dot (one per value for a touch); undefined if the operation found no value. Empty for a read. */
      readonly dots: readonly (Dot | readonly Dot[] | undefined)[];
      /** The number of nodes known to hold the write durably, including this one. For a read, the number that replied. */
      readonly copies: number;
      /** For a `holders` request: the replies of the peers that answered in time. */
      readonly held?: readonly Held[];
      /** For a read: the peers that replied, and hold other members of the key's collection than this node. */
      readonly differing?: readonly string[];
      /** For a fetch: where the next page of members begins, if there is one. */
      readonly membersAfter?: string | undefined;
    }
  /** `dots` is set if the write was stored despite the error. */
  | {
      readonly ok: false;
      readonly error: ConcordError;
      readonly copies: number;
      readonly dots?: readonly (Dot | readonly Dot[] | undefined)[];
    };

/** The writes of one key that a peer holds. */
export interface Held {
  readonly peer: string;
  readonly dots: readonly Dot[];
  /** Stands for the key's member entries, if it has any. */
  readonly memberSum?: string | undefined;
}

/** What keeps a delta from being enough. `dot-pages`: so much differs that the peer has listed its dots. */
export type RepairObstacle = "empty-store" | "forgotten-deletions" | "failed-sketches" | "dot-pages";

/** The result and the cost of one repair from a peer. */
export interface RepairReceipt {
  /** Numbers this process's repairs, across all peers, in the order in which they ended. */
  readonly number: number;
  readonly peer: string;
  /** The repair strategy that was used last. `why` gives the reason for choosing it. */
  readonly kind: "delta" | "sketch" | "full";
  readonly why: string;
  /** What the repair has met on its way. */
  readonly met?: readonly RepairObstacle[];
  /** `behind`: the received entries are merged, but completeness can be verified only after the peer has repaired from this node. */
  readonly result: "joined" | "behind" | "differs" | "too-many-drops" | "interrupted";
  readonly requests: number;
  /** The number of values that only one side held. A key with a different value on each side counts twice. */
  readonly differences: number;
  readonly entriesIn: number;
  /** The number of this node's values that the peer had not seen. The peer fetches them in its own repair. */
  readonly peerLacks: number;
  readonly dropped: number;
  /** The number of values kept although the peer has seen them and does not hold them, because it could not prove their deletion. */
  readonly kept: number;
  /** The number of entries that this node lacks because it had no room for them. */
  readonly refused: number;
  /** Frame bytes received and sent, without HTTP overhead. `entryBytesIn` is the part of `bytesIn` taken by entries. */
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly entryBytesIn: number;
  readonly tookMs: number;
  /** When it ended, by this machine's clock. */
  readonly endedMs: number;
}

/** A running repair. */
export interface RepairProgress extends Pick<RepairReceipt, "peer" | "kind" | "why" | "entriesIn" | "bytesIn"> {
  /** When it started, in cluster time. */
  readonly sinceMs: number;
  /** An estimate of the total number of entries; missing if unknown. */
  readonly entriesExpected?: number | undefined;
  /** An estimate of the time until the last entry, at the speed so far; missing if unknown. */
  readonly leftMs?: number | undefined;
}

/** A peer's data differs, and repair has made no progress for minutes. */
export interface StalledRepair {
  readonly peer: string;
  /** When the stall began, by this machine's clock. */
  readonly sinceMs: number;
  readonly why: string;
}

/** How an attempt to leave the cluster ended. With any result but `left` the node remains a member. */
export type LeaveResult = "left" | "no-member-up" | "only-base-peers" | "only-memory" | "all-leaving" | "holder-down" | "timeout";

export type ReplicaEvent =
  | PrimaryEvent
  | { readonly kind: "peer-up"; readonly peer: string; readonly name: string; readonly movedTo?: string }
  /** `isNew` is true if the peer has not been up since this node started. */
  | ({ readonly kind: "peer-down"; readonly peer: string; readonly isNew?: boolean } & PeerProblem)
  /** `isNotified` is true if another member reported the peer. Otherwise the peer pinged this node. */
  | { readonly kind: "peer-learned"; readonly peer: string; readonly name: string; readonly isNotified?: boolean }
  /** This node cannot dial the member, and stops pinging it. `via`: the name of the peer that relays to it, if any. */
  | { readonly kind: "peer-remote"; readonly peer: string; readonly name: string; readonly via: string | undefined }
  /** The address turned out to belong to another known peer or to this node, and is no longer a separate peer. */
  | { readonly kind: "peer-merged"; readonly peer: string; readonly into: string | undefined }
  /** The peer belongs to another cluster, so no data is exchanged with it. */
  | { readonly kind: "peer-foreign"; readonly peer: string; readonly why: string }
  /** The peer is a member, but divides the keys differently, so no data is exchanged with it. */
  | { readonly kind: "peer-other-layout"; readonly peer: string; readonly why: string }
  /** This node uses a new layout table. `isOwn` is true if this node made the edit. */
  | { readonly kind: "ring-table"; readonly version: number; readonly nodes: number; readonly copies: number; readonly isOwn: boolean }
  /** A copy on this node has a new state. */
  | { readonly kind: "ring-copy"; readonly partition: number; readonly state: "filling" | "ready" | "closed" | "dropping" }
  /** The copies or the liveness of members have changed, so requests may need another route. */
  | { readonly kind: "ring-routes" }
  /** The partitions whose copies became `ready` because an operator declared them lost. */
  | { readonly kind: "declared-lost"; readonly partitions: readonly number[] }
  /** Peers are configured, but none has replied since this node started. */
  | { readonly kind: "alone"; readonly unreached: readonly UnreachedPeer[] }
  /** The peer is no longer a member of the cluster. */
  | { readonly kind: "peer-gone"; readonly peer: string; readonly name: string; readonly how: "left" | "forgotten" | "replaced" }
  /** The node `by` has answered at `peer`, and takes the place of the member `name`. `why` is a clause about `by`. */
  | { readonly kind: "peer-replaced"; readonly peer: string; readonly name: string; readonly by: string; readonly why: string }
  /** The member list or the cluster identity has changed, and should be saved for the next start. */
  | { readonly kind: "members-changed" }
  /** This node has frozen its data, and waits for a receipt. In a ring it has given up its assignments instead. */
  | { readonly kind: "leave-started" }
  /** `holder`: the member that sent the receipt; missing in a ring, where many do. */
  | { readonly kind: "leave-ended"; readonly result: LeaveResult; readonly holder?: string }
  | { readonly kind: "all-peers-up" }
  | { readonly kind: "in-sync"; readonly peer: string }
  | { readonly kind: "differs"; readonly peer: string }
  | { readonly kind: "repair-started"; readonly peer: string }
  | { readonly kind: "repair-progress"; readonly progress: RepairProgress }
  | { readonly kind: "repair-ended"; readonly receipt: RepairReceipt }
  | { readonly kind: "repair-stalled"; readonly peer: string; readonly forMs: number; readonly why: string }
  /** The result of a comparison, or the reason why it failed. The ticket is that of the request. */
  | { readonly kind: "compared"; readonly peer: string; readonly ticket: number; readonly comparison: Comparison | string }
  | { readonly kind: "repair-answered"; readonly peer: string; readonly entries: number; readonly bytes: number }
  | { readonly kind: "push-dropped"; readonly peer: string; readonly keys: number }
  | { readonly kind: "refused"; readonly peer: string; readonly reason: FaultReason; readonly why: string }
  | { readonly kind: "clock-far-ahead"; readonly peer: string; readonly siblings: number; readonly isFirst: boolean }
  | { readonly kind: "incarnation-rotated"; readonly peer: string }
  /** Another node uses this node's id, so this node has switched to a new id. */
  | { readonly kind: "id-renewed"; readonly peer: string; readonly id: string }
  | { readonly kind: "sibling-created"; readonly key: EntryKey }
  | { readonly kind: "values-moved"; readonly key: EntryKey; readonly count: number }
  | { readonly kind: "swept"; readonly siblings: number }
  /** A stored record is unreadable, which triggers a scrub. */
  | { readonly kind: "damage-found"; readonly key: StorageKey }
  | { readonly kind: "scrub-started"; readonly number: number; readonly reason: ScrubReason }
  | { readonly kind: "scrub-ended"; readonly report: ScrubReport }
  /** A key whose value was damaged on disk turned out to be deleted. Watchers have not seen that deletion yet. */
  | { readonly kind: "lost-deleted"; readonly key: EntryKey }
  /** Every key whose value was damaged on disk has been restored, or is known to be deleted. */
  | { readonly kind: "all-refilled" }
  | { readonly kind: "scrub-failed"; readonly problem: string };

export interface UnreachedPeer {
  readonly address: string;
  readonly why: string;
}
