/**
 * What a replica decides: a list of values. The node carries them out once the changes are safely stored, and the simulator can look at
 * them.
 */
import type { Changed } from "../store/change.ts";
import type { Comparison, ScrubReason, ScrubReport } from "./status.ts";
import type { ConcordError } from "../errors.ts";
import type { FaultReason } from "../wire/fault.ts";
import type { EntryKey } from "../data/layout.ts";
import type { Message } from "../wire/message.ts";
import type { StorageKey } from "../ports.ts";
import type { Dot } from "../data/dot.ts";

export type Output =
  /** A message to a peer, by its address. */
  | { readonly type: "send"; readonly to: string; readonly message: Message }
  /** The reply to the request that this step was given. */
  | { readonly type: "reply"; readonly message: Message }
  /** The answer to a client that waits under this ticket. */
  | { readonly type: "answer-client"; readonly ticket: number; readonly result: WriteResult }
  /** These keys hold something else now. */
  | { readonly type: "changed"; readonly changes: readonly Changed[] }
  /** These keys are new here. What they hold can be read from the storage when the batch is written; there may be thousands at a time. */
  | { readonly type: "arrived"; readonly keys: readonly EntryKey[] }
  /** For the log, the status and the counters. */
  | { readonly type: "event"; readonly event: ReplicaEvent }
  /** The reply is not ready yet: give the same input again. */
  | { readonly type: "again" }
  /** There is more work that needs no input: give `continue` next. */
  | { readonly type: "continue" }
  /** There will be more work after a while: give `wake` then. */
  | { readonly type: "wake"; readonly afterMs: number };

export type WriteResult =
  | {
      readonly ok: true;
      /** For each operation its dot, or for a touch one for each value; undefined when it found nothing. Empty for a read. */
      readonly dots: readonly (Dot | readonly Dot[] | undefined)[];
      /** Nodes that are known to hold the write durably, this one included; for a read, those that have answered. */
      readonly copies: number;
      /** If it was asked who holds the key: what those peers hold that answered in time. */
      readonly held?: readonly Held[];
    }
  /** `dots`: of what is stored all the same. */
  | {
      readonly ok: false;
      readonly error: ConcordError;
      readonly copies: number;
      readonly dots?: readonly (Dot | readonly Dot[] | undefined)[];
    };

/** What one peer holds of a key that somebody asked about. */
export interface Held {
  readonly peer: string;
  readonly dots: readonly Dot[];
}

/** What one repair by a peer found, brought and cost. */
export interface RepairReceipt {
  /** Counts the repairs of this process by any peer, in the order in which they ended. */
  readonly number: number;
  readonly peer: string;
  /** The rung of the ladder on which it ended, and why that one. */
  readonly kind: "delta" | "sketch" | "full";
  readonly why: string;
  /** `behind`: what came is merged, but whether something is missing can only be told when the peer has repaired from here. */
  readonly result: "joined" | "behind" | "differs" | "too-many-drops" | "interrupted";
  readonly requests: number;
  /** Values that one side held and the other did not. A key that holds another value on each side counts twice. */
  readonly differences: number;
  readonly entriesIn: number;
  /** Values of this node that the peer had not heard of. It asks for them itself. */
  readonly peerLacks: number;
  readonly dropped: number;
  /** Values that the peer has seen and does not hold, and that stayed here: it cannot show that they were deleted (store/guards.ts). */
  readonly kept: number;
  /** Bytes of the frames that came and went, without HTTP; of those that came, those of the entries themselves. */
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly entryBytesIn: number;
  readonly tookMs: number;
  /** When it ended, by this machine's clock. */
  readonly endedMs: number;
}

/** A repair that runs. */
export interface RepairProgress extends Pick<RepairReceipt, "peer" | "kind" | "why" | "entriesIn" | "bytesIn"> {
  /** By the time that all nodes share. */
  readonly sinceMs: number;
  /** About how many entries there are to come in all; missing when even that is not known. */
  readonly entriesExpected?: number | undefined;
}

/** A peer holds something else, and for minutes nothing has come of it. */
export interface StalledRepair {
  readonly peer: string;
  /** By this machine's clock. */
  readonly sinceMs: number;
  readonly why: string;
}

/** How an attempt to leave the cluster ended. With any result but `left` the node remains a member. */
export type LeaveResult = "left" | "no-member-up" | "members-too-old" | "all-leaving" | "timeout";

export type ReplicaEvent =
  | { readonly kind: "peer-up"; readonly peer: string; readonly name: string }
  /** `isNew`: it has never been up since this node began. */
  | { readonly kind: "peer-down"; readonly peer: string; readonly why: string; readonly isNew?: boolean }
  /** `isTold`: another member has told of it. Otherwise it has pinged this node. */
  | { readonly kind: "peer-learned"; readonly peer: string; readonly name: string; readonly isTold?: boolean }
  /** What was taken for a peer of its own leads to another one, or to this node. It is no peer any more. */
  | { readonly kind: "peer-merged"; readonly peer: string; readonly into: string | undefined }
  /** It belongs to another cluster, so nothing is exchanged with it. */
  | { readonly kind: "peer-foreign"; readonly peer: string; readonly why: string }
  /** The node's flags name peers, and no node has answered since its start. */
  | { readonly kind: "alone"; readonly unreached: readonly UnreachedPeer[] }
  /** It is no member of the cluster any more. */
  | { readonly kind: "peer-gone"; readonly peer: string; readonly name: string; readonly how: "left" | "forgotten" | "replaced" }
  /** What a next start should know of the members, or of the cluster, is not what it was. */
  | { readonly kind: "members-changed" }
  /** This node has frozen its data, and waits for a receipt. */
  | { readonly kind: "leave-started" }
  /** `holder`: the member that sent the receipt. */
  | { readonly kind: "leave-ended"; readonly result: LeaveResult; readonly holder?: string }
  | { readonly kind: "all-peers-up" }
  | { readonly kind: "in-sync"; readonly peer: string }
  | { readonly kind: "differs"; readonly peer: string }
  | { readonly kind: "repair-started"; readonly peer: string }
  | { readonly kind: "repair-ended"; readonly receipt: RepairReceipt }
  | { readonly kind: "repair-stalled"; readonly peer: string; readonly forMs: number; readonly why: string }
  /** What a comparison found, or why it could not be made. The ticket is that of the input which asked for it. */
  | { readonly kind: "compared"; readonly peer: string; readonly ticket: number; readonly comparison: Comparison | string }
  | { readonly kind: "repair-answered"; readonly peer: string; readonly entries: number; readonly bytes: number }
  | { readonly kind: "push-dropped"; readonly peer: string; readonly keys: number }
  | { readonly kind: "refused"; readonly peer: string; readonly reason: FaultReason; readonly why: string }
  | { readonly kind: "clock-far-ahead"; readonly peer: string; readonly siblings: number; readonly isFirst: boolean }
  | { readonly kind: "incarnation-renounced"; readonly peer: string }
  /** Another node lives under the id of this one, which goes on under a new one. */
  | { readonly kind: "id-renewed"; readonly peer: string; readonly id: string }
  | { readonly kind: "sibling-created"; readonly key: EntryKey }
  | { readonly kind: "swept"; readonly siblings: number }
  /** A stored record cannot be read; everything is looked over now. */
  | { readonly kind: "damage-found"; readonly key: StorageKey }
  | { readonly kind: "scrub-started"; readonly number: number; readonly reason: ScrubReason }
  | { readonly kind: "scrub-ended"; readonly report: ScrubReport }
  /** What a damaged disk had lost of the key is known to be deleted: nobody was shown that it is gone. */
  | { readonly kind: "lost-deleted"; readonly key: EntryKey }
  /** Every key that a damaged disk had lost holds something again, or is known to be deleted. */
  | { readonly kind: "all-refilled" }
  | { readonly kind: "scrub-failed"; readonly problem: string };

export interface UnreachedPeer {
  readonly address: string;
  readonly why: string;
}
