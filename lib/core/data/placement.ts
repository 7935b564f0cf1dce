/**
 * Placement: which nodes hold which keys.
 *
 * Keys are divided into partitions, and each partition is held by some of the nodes. Today there is one partition, which all nodes hold:
 * `everywhere`. Pushes, reads and repairs all consult the placement, so that they would not need to change for sharding.
 *
 * A placement is a pure function. It gives the same result on all nodes that know the same peers.
 */
import type { EntryKey } from "./layout.ts";

/** The number of a partition. */
export type Partition = number;

export interface Placement {
  partitionOf(key: EntryKey): Partition;
  /** The peers that hold the partition, in their given order. */
  holdersOf<Peer extends { readonly address: string }>(partition: Partition, peers: readonly Peer[]): readonly Peer[];
}

/** The only partition while keys are not sharded. */
export const WHOLE: Partition = 0;

export const everywhere: Placement = {
  partitionOf: () => WHOLE,
  holdersOf: (_partition, peers) => peers,
};
