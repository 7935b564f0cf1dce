/** The parts of a node's status response that the page uses. See "Status" in examples/manual/monitoring.md. */
import type { AttentionCode, DownCause } from "../../core/interface/problems.ts";
import type { RingZones } from "../../core/interface/ring-status.ts";
import type { AgreementView, ClockView, MemberView, PeerFacts } from "../../core/interface/status.ts";
import type { Stranger, VoterStatus } from "../../core/interface/voters.ts";

export type { AgreementView };

export interface SlotsReport {
  readonly open: number;
  readonly max: number;
  /** Since the start. */
  readonly refused?: number;
  readonly refusedAgoMs?: number;
}

export interface NodeReport {
  /** Only on a partitioned node. */
  readonly partitions?: PartitionsReport;
  readonly moves?: readonly MoveReport[];
  readonly name: string;
  readonly address: string;
  readonly hash: string;
  readonly keys: number;
  /** In a ring, `keys` counts the whole cluster. */
  readonly keysHere?: number;
  readonly redisClients?: SlotsReport;
  readonly httpConnections?: SlotsReport;
  readonly http2Requests?: SlotsReport;
  readonly watches?: SlotsReport;
  /** The number of values. It exceeds `keys` if some keys have siblings. */
  readonly count: number;
  readonly uptimeMs: number;
  readonly peers?: readonly Pick<MemberView, "name" | "address" | "status" | "connects" | "listed">[];
  readonly stopped?: string;
  readonly attention: readonly string[];
  /** One for each entry of `attention`. */
  readonly attentionCodes?: readonly AttentionCode[];
  readonly clock?: Omit<ClockView, "peersAheadMs">;
  readonly repairing?: Repairing;
  readonly stalledRepairs?: readonly { readonly peer: string }[];
  readonly requests: { readonly reads: number; readonly writes: number; readonly refused: number };
  /** Missing when the data is in memory. */
  readonly disk?: { readonly usedBytes: number; readonly freeBytes: number; readonly sizeBytes: number; readonly grownBytes: number };
  readonly history?: History;
  /** Missing without --agree. */
  readonly agreement?: AgreementView;
  /** Both are missing without --primary. A partitioned node has only the name. */
  readonly primaryName?: string;
  readonly primary?: PrimaryReport;
}

export interface PrimaryReport {
  readonly failoverMs: number;
  readonly role: "primary" | "candidate" | "follower" | "searching";
  readonly primary?: { readonly name: string; readonly address: string } | undefined;
  readonly hasSecondCopy: boolean;
  /** The names of the followers whose confirmations count. */
  readonly copies: readonly string[];
  readonly splits: readonly SplitReport[];
  readonly waitsFor?: string | undefined;
  readonly term: number;
  /** Both are missing without voters. */
  readonly voters?: VotersReport | undefined;
  readonly whyCutOff?: string | undefined;
}

export interface VotersReport {
  readonly isInEffect: boolean;
  readonly members: readonly VoterStatus[];
  readonly strangers?: readonly Stranger[] | undefined;
  readonly needed: number;
  /** How many more voters may fail. Negative without a majority. */
  readonly spare: number;
  readonly hasOneHistory?: boolean;
  readonly discardedWrites?: number;
  readonly pending?: { readonly names: readonly string[]; readonly why: string } | undefined;
}

/** A period with two primaries. */
export interface SplitReport {
  readonly kept: string;
  readonly yielded: string;
  readonly fromMs: number;
  readonly untilMs: number;
}

export interface Repairing {
  /** The address of the peer that the node repairs from. */
  readonly peer: string;
  readonly sinceMs: number;
  readonly entriesIn: number;
  readonly bytesIn: number;
  readonly entriesExpected?: number;
  readonly leftMs?: number;
}

/** Covers the last hour. */
export interface History {
  readonly fromMs: number;
  readonly peers: readonly { readonly peer: string; readonly name: string; readonly spans: readonly Span[] }[];
  readonly repairs: readonly Repair[];
  readonly minutes: readonly Minute[];
  readonly refusals: readonly RejectedRequest[];
  /** The lists and sorted sets that clients pop from, with the first and the last pop. */
  readonly popped?: readonly { readonly key: string; readonly fromMs: number; readonly untilMs: number }[];
  /** The limits at which Redis commands were refused. */
  readonly limits?: readonly LimitReport[];
}

export interface LimitReport {
  readonly advice: string;
  /** Since the start. */
  readonly count: number;
  readonly last: { readonly command: string; readonly atMs: number };
}

/** A span lasts until the next one starts. */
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

export interface RejectedRequest {
  readonly atMs: number;
  readonly route: string;
  readonly key?: string;
  readonly why: string;
}

/** One node of GET /v1/cluster. */
export interface ClusterNode extends Partial<PeerFacts> {
  readonly name: string;
  readonly address: string;
  readonly state: "up" | "slow" | "down" | "unknown";
  readonly asked?: true;
  readonly roundTripMs?: number;
  /** How long its data has differed from that of the queried node. */
  readonly lagMs?: number;
  readonly status?: NodeReport;
  /** It has not answered the request for its status in time, although its pings may not have timed out yet. */
  readonly isLate?: boolean;
  /** The queried node cannot dial it, and does not need to. So it has no status. */
  readonly isSpoke?: boolean;
  /** It does not call the queried node either, so only a hub can connect the two. */
  readonly isRemote?: boolean;
  /** The name of the node that relays to it. */
  readonly via?: string;
  /** Set by doctor: the node is down for the queried node, but answers the operator. */
  readonly isCutOff?: boolean;
  /** Set by the page: the node is down for the queried node, but up for the node with this name. */
  readonly upFor?: string | undefined;
  /** Set by doctor: the node tells the operator that it is the primary. */
  readonly isPrimary?: boolean;
}

export interface Cluster {
  readonly nowMs: number;
  readonly pingEveryMs?: number;
  /** The queried node comes first. */
  readonly nodes: readonly ClusterNode[];
  /** The keys whose concurrent values a client must resolve. */
  readonly conflicts?: number;
}

/** Undefined unless the node is down for a known reason. */
export function causeOf({ state, cause }: Partial<PeerFacts> & { readonly state: string }): DownCause | undefined {
  return state === "down" ? cause : undefined;
}

export function attentionIn(status: NodeReport | undefined): { readonly code: AttentionCode; readonly text: string }[] {
  return (status?.attention ?? []).map((text, at) => ({ code: status!.attentionCodes?.[at] ?? "other", text }));
}

/** Tells a cut link from a node that is down, by the reports of the other nodes. */
export function withCutLinks(cluster: Cluster): Cluster {
  const upFor = ({ name }: ClusterNode): string | undefined =>
    cluster.nodes.slice(1).find(({ status }) => status?.peers?.some((peer) => peer.name === name && peer.status === "alive"))?.name;
  return { ...cluster, nodes: cluster.nodes.map((node) => (node.state === "down" ? { ...node, upFor: upFor(node) } : node)) };
}

/** Falls back to the address, because a node that has never responded has no known name. */
export function nameOf({ name, address }: Pick<ClusterNode, "name" | "address">): string {
  return name === "" ? address : name;
}

export interface MoveReport {
  readonly partition: number;
  readonly way: "in" | "out";
  /** Why it makes no progress. */
  readonly stuck?: string;
}

export interface PartitionsReport extends RingZones {
  readonly total: number;
  readonly copies: number;
  /** The number of nodes in the layout table. */
  readonly nodes: number;
  /** The partitions that this node serves. */
  readonly here?: readonly number[];
  /** The partitions with fewer complete copies in reach than holders, and those of them with none. */
  readonly short: readonly number[];
  readonly unavailable: readonly number[];
}
