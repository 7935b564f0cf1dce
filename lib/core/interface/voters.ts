/** The voters of a cluster with a primary: what a node stores about them, and what it shows. lib/cluster/primary/VOTERS.md has the rules. */

export const VOTERS_MAX = 9;

/** With voters, only time ends a promise after a crash, so the lease is this much shorter than the failover time. */
export const LEASES_PER_FAILOVER = 3;

/** A name on the list of voters. Each process that is admitted under the name gets a higher epoch, which voids the earlier ones. */
export interface Seat {
  readonly name: string;
  readonly epoch: number;
}

export interface VoterList {
  /** The term in which the list took effect, or 0 if it has not yet. */
  readonly term: number;
  /** Sorted by name. */
  readonly seats: readonly Seat[];
  /** The copies mirror the primary's history, instead of merging. Every later list has it too. */
  readonly hasOneHistory?: true;
}

/** It is synced before any message announces it. A node that has one never serves without a majority. */
export interface VoterRecord {
  /** The highest claim that the node has accepted: its term, and the id of its node. */
  readonly term: number;
  readonly primary: string;
  readonly list: VoterList;
  /** The name under which this node was admitted, with that seat's epoch. Undefined while its vote does not count. */
  readonly admittedAs: string | undefined;
  /** No promise of this node is longer. Missing until it takes part in a claim. */
  readonly leaseMs?: number | undefined;
}

export interface VoterOptions {
  /** The list that this node is to work with. It replaces the stored one when all its voters run with it. */
  readonly names: readonly string[];
  /** Undefined for a folder that has run without voters. Such a node works as before until the list takes effect. */
  readonly record: VoterRecord | undefined;
}

/** For a folder that is new or has lost its record. The node may have been a voter, so it must not serve alone. */
export function blankRecord(names: readonly string[]): VoterRecord {
  return { term: 0, primary: "\0".repeat(8), list: listOf(names, 0), admittedAs: undefined };
}

export function listOf(names: readonly string[], term: number): VoterList {
  return { term, seats: names.toSorted().map((name) => ({ name, epoch: 0 })) };
}

export function epochOf(list: VoterList | undefined, name: string): number | undefined {
  return list?.seats.find((seat) => seat.name === name)?.epoch;
}

export interface VoterStatus {
  readonly name: string;
  /** `joining`: it answers, but is new or has lost data, and counts once it has caught up. `down`: this node does not reach it. */
  readonly state: "counts" | "joining" | "down";
  /** Set if it lacks what the primary had one failover time ago: about how many writes it lacks. */
  readonly behind?: number;
  /** Its disk has no space for new values. */
  readonly isFull?: boolean;
}

/** A node in reach whose data is of another cluster, or from the other side of a restore. It and this node ignore each other. */
export interface Stranger {
  readonly name: string;
  readonly address: string;
  readonly why: string;
}

export function strangerText({ name, address, why }: Stranger): string {
  const cure =
    "Each may hold writes that the other lacks. Run concord backup on the node whose data you give up, and then stop it, " +
    "move its folder away and start it again. If the address is wrong, correct it";
  return `${name} at ${address} is ignored, because ${why}. ${cure}`;
}

export interface VotersStatus {
  /** False until all voters have met for the first time. */
  readonly isInEffect: boolean;
  readonly members: readonly VoterStatus[];
  readonly strangers?: readonly Stranger[];
  /** The size of a majority. */
  readonly needed: number;
  /** How many more voters may fail without a pause for a catch-up, or a lack of space. Negative if fewer than a majority count. */
  readonly spare: number;
  /** Whether a write that no majority has confirmed is discarded. Otherwise it may merge late, during a conversion. */
  readonly hasOneHistory: boolean;
  /** How many such writes this node has discarded since it started. */
  readonly discardedWrites: number;
  /** This node's list, while it has not taken effect, and what it waits for. */
  readonly pending?: { readonly names: readonly string[]; readonly why: string } | undefined;
}

export type VoterEvent =
  /** A list has taken effect. Every node reports it. */
  | { readonly kind: "voters-changed"; readonly names: readonly string[]; readonly hasOneHistory: boolean }
  /** This node's vote counts from now on. */
  | { readonly kind: "voter-admitted" }
  /** It no longer counts, until it has caught up again. */
  | { readonly kind: "voter-suspended"; readonly why: string }
  /** This node has discarded writes that no majority had confirmed. `keys`: a few of those that they had changed. */
  | { readonly kind: "writes-discarded"; readonly writes: number; readonly keys: readonly string[] }
  /** This node was the primary, or was taking over, and has given up. */
  | { readonly kind: "primary-resigned"; readonly why: string };
