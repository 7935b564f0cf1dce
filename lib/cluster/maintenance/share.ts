/** The data that a new node waits for (filling.ts). full-share.ts defines it for a full copy, and ring-share.ts for a ring. */
import type { ReplicaEvent } from "../../core/interface/output.ts";
import type { AwaitedPeer } from "../../core/wire/fill-state.ts";
import type { Peer } from "../replica/replica.ts";

/** What a node stores until it has been filled. */
export interface FillingMark {
  /** The node has been in the state `filling`. */
  readonly hasWaited: boolean;
  readonly sources: readonly AwaitedPeer[];
}

/** `unknown`: no other node has shown data, so there is nothing to wait for yet. */
export type Progress = { readonly kind: "unknown" | "filled" } | { readonly kind: "filling"; readonly why: string };

export interface Share {
  /** The node has started without data. */
  readonly isEmpty: boolean;
  progress(): Progress;
  readonly sources?: readonly AwaitedPeer[];
  sourceMembers?(): Peer[];
  onEvent?(event: ReplicaEvent): void;
}

export const SOURCE_DOWN = ", from a node that is down; start that node, or forget it";
