/** What can happen to a replica: clients write and read, peers say something, time passes. */
import type { Condition } from "../../core/data/condition.ts";
import type { LocalWrite } from "../../core/store/change.ts";
import type { Dot } from "../../core/data/dot.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Message } from "../../core/wire/message.ts";
import type { ScrubReason } from "../../core/interface/status.ts";

export interface Operation {
  readonly key: EntryKey;
  /** Undefined for a deletion. */
  readonly write: LocalWrite | undefined;
  /** For a deletion: the writes that the client has seen, which are then deleted. Without it everything that the key holds here is. */
  readonly observed?: readonly Dot[] | undefined;
  /** If it is not met, no operation of the request is carried out. */
  readonly condition?: Condition | undefined;
  /** Instead of a write or a deletion: the values stay and get this time at which they expire; 0 for never. */
  readonly touch?: { readonly expiresAtMs: number } | undefined;
}

export type Input =
  /**
   * A client writes. All its operations are stored together. It is answered when `copies` nodes hold them. `local`: not sent to the peers.
   */
  | {
      readonly type: "write";
      readonly ticket: number;
      readonly operations: readonly Operation[];
      readonly copies: number;
      readonly local?: boolean;
    }
  /** A client wants to read what `copies` nodes hold, this one included, and at least all writes in `seen`. */
  | { readonly type: "read"; readonly ticket: number; readonly key: EntryKey; readonly copies: number; readonly seen: readonly Dot[] }
  /** Somebody wants to know which peers hold which values of the key. Changes nothing. */
  | { readonly type: "holders"; readonly ticket: number; readonly key: EntryKey }
  | { readonly type: "message"; readonly from: string; readonly message: Message }
  /** A node can be reached at this address, says somebody else: a broker at which both are. */
  | { readonly type: "sighted"; readonly address: string; readonly name: string; readonly id: string; readonly instance: string }
  /** The transport could not reach a peer. */
  | { readonly type: "unreachable"; readonly to: string; readonly why: string }
  /** A slow message, or its answer, is still making progress. `heard`: part of the answer has come. */
  | { readonly type: "moving"; readonly to: string; readonly exchange: number; readonly heard: boolean }
  /** The peer has closed a connection, as a process does that ends. */
  | { readonly type: "hung-up"; readonly to: string }
  /** A peer that speaks only the base protocol answered a ping: it is there, and has no summary. */
  | { readonly type: "base-pong"; readonly from: string }
  /**
   * A person wants a repair from this peer now. `acceptsRemovals`: what the peer has seen and no longer holds is deleted here too, even if the peer cannot
   * show that it was deleted and not lost.
   */
  | { readonly type: "repair"; readonly peer: string; readonly acceptsRemovals?: boolean }
  /** A person wants to know what a repair would do. The answer is an event with this ticket. */
  | { readonly type: "compare"; readonly peer: string; readonly ticket: number }
  /** A person says that the member with this id, or at this address, will not come back. */
  | { readonly type: "forget"; readonly id: string; readonly address: string }
  /**
   * Leave the cluster once another member has sent a receipt for the data (leave.ts). `withoutProof`: only say goodbye, as version 0.2.0
   * does. The simulator uses that to test the member list; no command does.
   */
  | { readonly type: "leave"; readonly timeoutMs?: number; readonly withoutProof?: boolean }
  | { readonly type: "tick" }
  /** Everything that is stored is to be checked. */
  | { readonly type: "scrub"; readonly reason: ScrubReason }
  /** Time for the next slice of that. */
  | { readonly type: "scrub-slice" }
  | { readonly type: "continue" }
  /** The time is over that an output `wake` has asked for. */
  | { readonly type: "wake" };
