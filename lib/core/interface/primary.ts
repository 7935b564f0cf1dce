/** What a node knows of the primary, for routing, replies and the status. lib/cluster/primary/PROTOCOL.md describes the protocol. */
import type { VoterEvent, VotersStatus } from "./voters.ts";

export interface PrimaryOptions {
  /** The name that Sentinel clients ask for. */
  readonly name: string;
  /** How long a node may be silent before the others go on without it. */
  readonly failoverMs: number;
}

export const FAILOVER_MS = 3_000;

export interface NamedNode {
  readonly name: string;
  /** A peer's `Peer.address`, or the address that this node advertises. */
  readonly address: string;
}

/** The node whose claim this node has accepted. The object stays the same until the claim changes. */
export interface PrimaryNode extends NamedNode {
  readonly term: number;
  readonly id: string;
  readonly isSelf: boolean;
}

/** Where a request goes now. It waits during a takeover or a handover, and while the primary cannot be sure of its role. */
export type PrimaryRoute = "here" | "forward" | "wait";

export interface Primary {
  readonly options: PrimaryOptions;
  /** Undefined while there is none. It may still be taking over, so its requests may have to wait there. */
  readonly current: PrimaryNode | undefined;
  /** Reads the clock, so ask for each request. A write that arrives when this is not `here` fails with `elsewhere`, and changes nothing. */
  readonly route: PrimaryRoute;
  /**
   * With voters: why no primary can be expected here soon, as when no majority is in reach. The route is then `wait`, but requests should
   * be refused, and clients sent to other nodes. Always undefined without voters.
   */
  readonly whyCutOff: string | undefined;
  /** Resolves when the route is not `wait`. Rejects with `unavailable` after `timeoutMs`, and with `stopping` when the node stops. */
  routed(timeoutMs: number): Promise<void>;
  /**
   * Call this between running a request here and replying, also after a read or an error. `term` is the one under which the request began.
   * Returns undefined if the reply may be sent at once. Otherwise the promise resolves when a follower holds all that the request could
   * have seen, or rejects with `unknown-outcome`. Promises settle in the order of the calls.
   */
  confirmed(term: number): Promise<void> | undefined;
  /** How many nodes hold all that this node has confirmed as the primary, including itself. */
  readonly copies: number;
  /** Grows whenever this node follows another after it has lost the role. Its unconfirmed writes may be discarded from then on. */
  readonly depositions: number;
  /** Like `confirmed`, for a request that may outlast a term. `depositions`: their number when the request began. */
  confirmedSince(depositions: number): Promise<void> | undefined;
  /**
   * Hands the role to the member with this name, address or id, or else to the best one. Resolves when the successor serves. Rejects with
   * `elsewhere` if this node is not the primary, `invalid` for an unknown member, and `unavailable` if no successor caught up in time.
   */
  handOver(to?: string): Promise<PrimaryNode>;
  /** Makes this node take the role, if it waits for the last primary. */
  stopWaiting(): void;
  /** Whether this node lost the role that it had in this term, instead of handing it over. */
  wasDeposed(term: number): boolean;
  /** Call this before the node stops. It never takes the role again, and hands it over if it has it and can. Never rejects. */
  retire(): Promise<void>;
  /** Calls the listener after `current`, `route` or `whyCutOff` has changed. Returns a function that removes it. */
  onChange(listener: () => void): () => void;
  status(): PrimaryStatus;
}

/** A `candidate` is taking over. A node is `searching` while it knows no live primary. */
export type PrimaryRole = "primary" | "candidate" | "follower" | "searching";

/** Why a node has made its claim. `election`: it knew no primary before. `merge`: it has met another primary, and kept the role. */
export type PrimaryCause = "election" | "takeover" | "handover" | "merge";

export interface PrimaryStatus {
  readonly name: string;
  readonly failoverMs: number;
  readonly role: PrimaryRole;
  /** The highest term that this node has accepted. */
  readonly term: number;
  readonly primary: NamedNode | undefined;
  /** Whether a follower holds every acknowledged write. A follower reports what the primary last told it. */
  readonly hasSecondCopy: boolean;
  /** The names of the followers whose confirmations count. */
  readonly copies: readonly string[];
  /** The members that answer heartbeats. */
  readonly reached: readonly NamedNode[];
  /** The members that are up and run without a primary, or with other settings. */
  readonly differing: readonly (NamedNode & { readonly why: string })[];
  /** The last times at which there were two primaries, oldest first. */
  readonly splits: readonly Split[];
  /** After a restart: the name of the last primary, while this node waits for it. */
  readonly waitsFor?: string | undefined;
  /** Its name, if this node has ended the wait and taken the role with data that may have been old. */
  readonly startedWithout?: string | undefined;
  /** Undefined on a node without voters. */
  readonly voters?: VotersStatus | undefined;
}

/** Two primaries served at once. The times are cluster time. */
export interface Split {
  /** The names of the node that kept the role, and of the one that gave it up. */
  readonly kept: string;
  readonly yielded: string;
  /** When the later of the two began to serve. */
  readonly fromMs: number;
  readonly untilMs: number;
}

export type PrimaryEvent =
  | VoterEvent
  /** A node has begun to serve under a new claim. Every node reports it. */
  | {
      readonly kind: "primary-changed";
      readonly primary: PrimaryNode;
      readonly previous: NamedNode | undefined;
      readonly why: PrimaryCause;
    }
  /** After a restart, this node waits for the last primary. */
  | { readonly kind: "primary-awaited"; readonly name: string; readonly leftMs: number }
  /** It goes on without that node. */
  | { readonly kind: "primary-missed"; readonly name: string }
  /** This node no longer reaches the primary. */
  | { readonly kind: "primary-lost"; readonly primary: NamedNode; readonly why: string }
  /** This node takes over without a complete repair from the peer, so acknowledged writes may be missing until one succeeds. */
  | { readonly kind: "primary-incomplete"; readonly source: NamedNode; readonly why: string }
  /** This node is the primary, and now replies without a second copy. */
  | { readonly kind: "primary-alone"; readonly why: string }
  /** This node is the primary, and a follower holds every acknowledged write. */
  | { readonly kind: "primary-second-copy"; readonly follower: NamedNode }
  /** Every node reports it. */
  | { readonly kind: "primary-split"; readonly split: Split };
