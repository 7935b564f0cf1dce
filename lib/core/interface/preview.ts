/** What a change of the cluster would do. Nodes are given by name, or by address if the name is unknown. */

export type PlannedChange =
  | { readonly kind: "leave" | "forget"; readonly name: string | undefined }
  | { readonly kind: "copies"; readonly copies: number };

/** The body of GET /v1/preview. */
export interface Preview {
  /** The nodes that would receive or give up partitions. */
  readonly nodes: readonly PreviewedNode[];
  /** The estimated disk space of all that would be copied. Undefined if it is unknown. */
  readonly bytes: number | undefined;
  readonly afterwards: Survival;
  /** Why the change would be refused. */
  readonly refusals: readonly string[];
  /** The harm that it would do. */
  readonly warnings: readonly string[];
}

export interface PreviewedNode {
  readonly name: string;
  readonly receives: readonly number[];
  readonly givesUp: readonly number[];
  /** The number of values that it would receive, and their estimated disk space. */
  readonly values: number;
  readonly bytes: number | undefined;
  /** The disk space that is left for values. Undefined if the node keeps its data in memory, or has not reported it. */
  readonly freeBytes: number | undefined;
  readonly fits: boolean | undefined;
}

export interface Survival {
  /** The number of copies of each key. */
  readonly copies: number;
  /** How many nodes could then fail, besides those that are down now, with all keys still available. */
  readonly nodeFailures: number;
  /** Whether any one zone could fail. Only in a ring with zones. */
  readonly zoneFailure?: boolean;
  /** Only if the nodes run an etcd group: its voters, and how many more of them could fail. */
  readonly etcd?: { readonly voters: number; readonly failures: number };
}
