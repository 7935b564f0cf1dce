/** What a partitioned cluster reports to operators. Nodes are given by name, or by address if the name is unknown. */

/** The body of GET /v1/ring. */
export interface RingReport extends RingZones {
  /** The version of the layout table; 0 until the node has one. */
  readonly version: number;
  /** The wanted number of copies of each key. */
  readonly copies: number;
  /** The number of keys in the partitions that are available. */
  readonly keys: number;
  readonly nodes: readonly RingNode[];
  readonly partitions: readonly RingPartition[];
  readonly moves: readonly RingMove[];
}

/** All fields are missing if no node has a zone. */
export interface RingZones {
  readonly zones?: readonly RingZone[];
  /** Each of these counts as a zone of its own. */
  readonly nodesWithoutZone?: readonly string[];
  /** The copies do not follow the zones yet, because those nodes are expected to get one soon. */
  readonly waitsForZones?: true;
}

export interface RingZone {
  readonly name: string;
  readonly nodes: readonly string[];
  /** The number of partitions on its fullest node. */
  readonly partitionsPerNode: number;
  /** The partitions that its loss would take out: all their complete copies in reach are in this zone. */
  readonly atRisk: readonly number[];
}

export interface RingNode {
  readonly name: string;
  readonly address: string;
  readonly zone?: string;
  /** False if the node is down, or has not reported its copies. */
  readonly isUp: boolean;
  /** The partitions that the layout table gives it. */
  readonly partitions: readonly number[];
  /** The number of keys stored there; undefined if it is not up. */
  readonly keysHere: number | undefined;
}

export interface RingPartition {
  readonly partition: number;
  /** The first and the last Redis Cluster slot. */
  readonly slots: readonly [number, number];
  /** Undefined if no complete copy is in reach. */
  readonly keys: number | undefined;
  /** The number of complete copies on nodes that are up. */
  readonly complete: number;
  /** The holders, then other nodes that still have a copy. */
  readonly copies: readonly RingCopy[];
}

export interface RingCopy {
  readonly node: string;
  /** `waiting`: a holder that has not begun its copy. `away`: a holder that is down. */
  readonly state: "ready" | "filling" | "closed" | "dropping" | "waiting" | "away";
  /** False for a copy that its node is giving up. */
  readonly isHolder: boolean;
  /** Its node's disk is or was full, so it lacks writes. It is used last, and its partition is short of copies. */
  readonly isLagging?: true;
}

/** A partition on its way to a new holder, or off an old one. */
export interface RingMove {
  readonly partition: number;
  readonly node: string;
  readonly way: "in" | "out";
  readonly state: RingCopy["state"];
  /** For a move in: the values that have arrived, and those of a complete copy, if one is in reach. */
  readonly values?: number;
  readonly valuesExpected?: number | undefined;
  /** Why the move makes no progress. */
  readonly stuck?: string;
}

/** The fields that a partitioned node adds to GET /status. They are as fresh as the last pings. */
export interface RingStatus {
  readonly partitions: PartitionsStatus;
  /** The moves to and from this node. */
  readonly moves: readonly RingMove[];
}

export interface PartitionsStatus extends RingZones {
  readonly total: number;
  readonly copies: number;
  readonly version: number;
  /** The number of nodes in the layout table. */
  readonly nodes: number;
  /** The partitions that serve clients on this node. */
  readonly here: readonly number[];
  /** The partitions with fewer complete copies in reach than the table assigns. */
  readonly short: readonly number[];
  /** Those of them with none. */
  readonly unavailable: readonly number[];
}

/** The body of GET /v1/ring/routes: where clients can send a request so that it is not forwarded. */
export interface RingRoutes {
  /** The answering node, then the others that are up. `url` is the base URL for clients. */
  readonly nodes: readonly { readonly id: string; readonly name: string; readonly url: string }[];
  /** For each partition: the positions in `nodes` of those that serve it, best first. */
  readonly partitions: readonly (readonly number[])[];
}
