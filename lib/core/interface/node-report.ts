/** The body of GET /status. The server is checked against this type, and the client, the commands and the page read it. */
import type { PolicyRule } from "../policy/names.ts";
import type { NodeStatus } from "./kv.ts";
import type { RepairReceipt } from "./output.ts";
import type { PrimaryStatus } from "./primary.ts";
import type { AttentionCode } from "./problems.ts";
import type { RingStatus } from "./ring-status.ts";
import type { AgreementView, BackupsView, BrokerView, ClockView, CompactionView, Incompleteness } from "./status.ts";

export interface NodeReport extends NodeStatus, ServerStatus {}

/** What a server adds to the status of its store. */
export interface ServerStatus extends Readonly<Record<ClientKind, SlotsView>>, PartStatus {
  readonly version: string;
  /** Time since this process started serving. */
  readonly uptimeMs: number;
  /** Whether the node is ready for client traffic. */
  readonly ready: boolean;
  /** Problems that need an operator's decision or action, one sentence each. */
  readonly attention: readonly string[];
  /** One for each entry of `attention`. */
  readonly attentionCodes: readonly AttentionCode[];
  /** The number of keys stored on this node. On a partitioned node, `keys` counts those of the whole cluster. */
  readonly keysHere: number;
  /** The values of those keys, counting each sibling and each member of a collection. */
  readonly valuesHere: number;
  readonly merge: readonly PolicyRule[];
  readonly clock: ClockView;
  /** Since the start, but `slowMs` covers the current minute. */
  readonly requests: RequestCounts;
  readonly refused: RejectionCounts;
  /** The value of --primary, if the node runs with it. */
  readonly primaryName?: string | undefined;
  /** Missing on an in-memory node. */
  readonly disk?: DiskView | undefined;
  /** Only with `?history=true`. */
  readonly history?: HistoryView;
}

/** The fields of the node's parts (lib/server/parts.ts). A mode that is off adds none. */
export interface PartStatus extends Partial<RingStatus> {
  /** Set on a node that has started empty: it is `copying` the data of its peers, or it is `unconfirmed` because one has never answered. */
  readonly firstCopy?: "copying" | "unconfirmed" | undefined;
  /** Why the node's copy may not stand for all the data. */
  readonly incomplete?: readonly Incompleteness[];
  /** With a cluster key or TLS. */
  readonly access?: AccessView;
  /** With --primary, except on a ring. */
  readonly primary?: PrimaryReport;
  /** With --agree. */
  readonly agreement?: AgreementView;
  /** `why`: what a pending prefix waits for. */
  readonly agreedPrefixes?: readonly { readonly prefix: string; readonly state: "pending" | "active"; readonly why?: string }[];
  /** The number of keys in etcd, which `keys` does not include. It may be a minute old. */
  readonly agreedKeys?: number | undefined;
  readonly mqtt?: BrokerView;
  /** With scheduled backups. */
  readonly backups?: BackupsView;
  /** Missing on an in-memory node. */
  readonly compaction?: CompactionView;
}

export interface PrimaryReport extends PrimaryStatus {
  /** Why a node with voters refuses requests. */
  readonly whyCutOff?: string | undefined;
}

export type ClientKind = "redisClients" | "httpConnections" | "http2Requests" | "watches";

/** The limit on one kind of client. */
export interface SlotsView {
  readonly open: number;
  readonly max: number;
  /** Since the start. */
  readonly refused: number;
  readonly refusedAgoMs?: number | undefined;
}

/** Client requests over HTTP and the Redis protocol. */
export interface RequestCounts {
  readonly reads: number;
  readonly writes: number;
  readonly refused: number;
  /** The 99th percentile of their latency. Undefined without requests. */
  readonly slowMs?: number | undefined;
}

export interface RejectionCounts {
  /** Rejected client requests, by reason. */
  readonly requests: Readonly<Record<string, number>>;
  /** Rejected peer messages, by reason. */
  readonly peers: Readonly<Record<string, number>>;
  /** Values that were kept because a peer could not account for their removal. */
  readonly valuesKept: number;
  /** Values whose timestamp was too far in the future to advance this node's clock. They are still stored. */
  readonly valuesFarAhead: number;
}

export interface DiskView {
  /** The size of this node's data. */
  readonly usedBytes: number;
  /** The growth of `usedBytes` since the process started. */
  readonly grownBytes: number;
  readonly freeBytes: number;
  readonly sizeBytes: number;
}

export interface AccessView {
  readonly clusterKeys: number;
  /** Which clients are admitted. */
  readonly clients: "token" | "anybody" | "this machine";
  /** An ISO date. */
  readonly certificateUntil?: string;
  readonly refused: number;
}

/** The last hour. Times are cluster time. */
export interface HistoryView {
  readonly fromMs: number;
  readonly peers: readonly { readonly peer: string; readonly name: string; readonly spans: readonly SyncSpan[] }[];
  readonly repairs: readonly PastRepair[];
  /** The last one is still running. */
  readonly minutes: readonly MinuteCounts[];
  readonly refusals: readonly (RejectedRequest & { readonly atMs: number })[];
  /** The lists and sorted sets that clients pop from, with the first and the last pop. */
  readonly popped: readonly { readonly key: string; readonly fromMs: number; readonly untilMs: number }[];
  /** The limits at which Redis commands were refused. */
  readonly limits: readonly LimitReport[];
}

/** How a peer's data compared with this node's. A span lasts until the next one starts. */
export interface SyncSpan {
  readonly fromMs: number;
  readonly is: "same" | "other" | "away" | "unknown";
}

/** Why a repair was needed. `start`: this node had just started. `away`: the two nodes had lost contact. `push`: a push was lost or late. */
export interface RepairCause {
  readonly cause: "start" | "push" | "away";
  readonly awayMs?: number;
}

export interface PastRepair extends RepairReceipt, RepairCause {
  /** The peer's name. */
  readonly name: string;
  readonly endedMs: number;
}

export interface MinuteCounts extends RequestCounts {
  /** When the minute began. */
  readonly atMs: number;
}

/** A rejected request about keys, as shown to the operator. */
export interface RejectedRequest {
  readonly status: number;
  /** Method and path, as in the route table. */
  readonly route: string;
  readonly key: string | undefined;
  readonly why: string;
}

export interface LimitReport {
  readonly limit: string;
  readonly advice: string;
  /** Since the start. */
  readonly count: number;
  readonly last: { readonly command: string; readonly atMs: number };
}
