/** What nodes answer to those who ask how they are (lib/api/http/README.md, "Status"), as far as the page shows it. */
export interface NodeReport {
  readonly name: string;
  readonly address: string;
  readonly hash: string;
  readonly keys: number;
  /** Values: more than keys means that some hold several. */
  readonly count: number;
  readonly uptimeMs: number;
  readonly stopped?: string;
  readonly attention: readonly string[];
  readonly clock?: { readonly aheadMs: number };
  readonly repairing?: Repairing;
  readonly stalledRepairs?: readonly { readonly peer: string }[];
  readonly requests: { readonly reads: number; readonly writes: number; readonly refused: number };
  /** Missing when the data is in memory. */
  readonly disk?: { readonly usedBytes: number; readonly freeBytes: number; readonly sizeBytes: number; readonly grownBytes: number };
  readonly history?: History;
}

export interface Repairing {
  /** The address of the node that it is repaired from. */
  readonly peer: string;
  readonly sinceMs: number;
  readonly entriesIn: number;
  readonly bytesIn: number;
  readonly entriesExpected?: number;
}

/** Of the last hour. */
export interface History {
  readonly fromMs: number;
  readonly peers: readonly { readonly peer: string; readonly name: string; readonly spans: readonly Span[] }[];
  readonly repairs: readonly Repair[];
  readonly minutes: readonly Minute[];
  readonly refusals: readonly Refusal[];
}

/** Goes on until the next one. */
export interface Span {
  readonly fromMs: number;
  readonly is: "same" | "other" | "away" | "unknown";
}

export interface Repair {
  readonly peer: string;
  readonly name: string;
  readonly endedMs: number;
  readonly tookMs: number;
  readonly entriesIn: number;
  readonly dropped: number;
  readonly bytesIn: number;
  readonly kind: string;
  readonly cause: "start" | "push" | "away";
  readonly awayMs?: number;
}

export interface Minute {
  readonly fromMs: number;
  readonly reads: number;
  readonly writes: number;
  readonly refused: number;
  readonly slowMs?: number;
}

export interface Refusal {
  readonly atMs: number;
  readonly route: string;
  readonly key?: string;
  readonly why: string;
}

/** One node of GET /v1/cluster. */
export interface ClusterNode {
  readonly name: string;
  readonly address: string;
  readonly state: "up" | "slow" | "down" | "unknown";
  readonly asked?: true;
  readonly sinceMs?: number;
  readonly roundTripMs?: number;
  /** For how long it has held other data than the node that was asked. */
  readonly lagMs?: number;
  readonly status?: NodeReport;
  readonly why?: string;
}

export interface Cluster {
  readonly nowMs: number;
  /** The one first that was asked. */
  readonly nodes: readonly ClusterNode[];
}

/** A node that was never heard has told no name. */
export function nameOf({ name, address }: Pick<ClusterNode, "name" | "address">): string {
  return name === "" ? address : name;
}
