/** Keys are divided into partitions, and each partition is held by some of the nodes (lib/cluster/replica/placement.ts). */

/** The number of a partition. */
export type Partition = number;
