/** The types of a node's status: which peers are up, how far the clocks differ, and the results of comparisons and scrubs. */
import type { PeerProblem } from "./problems.ts";

/** One peer, as this node sees it. */
export interface MemberView {
  readonly address: string;
  /** Only for a peer that has moved: the address under which the log and the repair receipts name it. */
  readonly formerAddress?: string | undefined;
  /** The name that the peer reports; "" before its first message. */
  readonly name: string;
  readonly status: "unknown" | "alive" | "suspect" | "dead";
  /** False for a peer that was not configured but discovered from its ping. */
  readonly listed: boolean;
  /** When the peer last went up or down, by this machine's clock. */
  readonly sinceMs: number;
  /** Why the peer is down; missing unless it is. */
  readonly why?: string | undefined;
  readonly roundTripMs: number | undefined;
  /** Whether the peer holds the same data as this node; undefined before the first comparison. */
  readonly inSync: boolean | undefined;
  /** How long the peer's data has differed from this node's; 0 while in sync. Missing before the first comparison. */
  readonly lagMs?: number | undefined;
  /** Which side opens the connection, if only one can; otherwise undefined. Messages still flow both ways (reverse polling). */
  readonly connects?: "peer" | "this-node" | undefined;
  /** The name of the peer that relays to this member, which this node cannot dial. Its status is then the one that the relay reports. */
  readonly via?: string | undefined;
}

/** What pings and refused requests show about a peer. */
export interface PeerFacts extends Partial<PeerProblem> {
  /** When it last went up or down. */
  readonly sinceMs: number;
  readonly isFull?: true;
  /** How far its machine's clock is ahead of this node's cluster time, if it is clearly off. */
  readonly clockAheadMs?: number;
  /** How far its cluster time is ahead of this node's, if they clearly differ. */
  readonly timeAheadMs?: number;
  /** Its merge rules differ from this node's. */
  readonly hasOtherMergeRules?: true;
  /** A proxy has refused its request of this size to this node. */
  readonly refusedBytes?: number;
}

/** The node's connection to an MQTT broker. */
export interface BrokerView {
  /** The broker's URL, without credentials. */
  readonly broker: string;
  readonly state: "connecting" | "up" | "down";
  /** When this state began, by this machine's clock. */
  readonly sinceMs: number;
  /** Why the connection is down. */
  readonly why: string | undefined;
  /** Whether this node exchanges writes with other stores on the broker, on behalf of the whole cluster. */
  readonly speaks: boolean;
  /** The number of changed keys that are not yet published. */
  readonly waiting: number;
  /** The numbers of writes that this node has published, accepted and rejected. */
  readonly published: number;
  readonly taken: number;
  readonly refused: number;
}

/** How far the machines' clocks are from cluster time, the shared time by which values expire. */
export interface ClockView {
  /** The current cluster time. The other times in a status also use it. */
  readonly nowMs: number;
  /** How far this machine's clock is ahead; negative if it is behind. */
  readonly aheadMs: number;
  /** The offset of each peer that reports one, by address. */
  readonly peersAheadMs: Readonly<Record<string, number>>;
  /** Neither a peer nor most clocks have confirmed the time since a reboot. */
  readonly isGuessed?: boolean;
  /** For how long expired values may have stayed on the disk because of that; 0 if none has. */
  readonly removalLagMs?: number;
}

/** What a repair would change on one side. Each sibling counts separately. */
export interface SideGain {
  /** The number of values that this side would receive. */
  readonly receives: number;
  /** The number of values that this side would remove, because the other side has replaced or deleted them. */
  readonly removes: number;
}

/** The keys that differ, at most 100 per list. The comparison's `sides` has the full counts. */
export interface DifferingKeys {
  readonly here: { readonly receives: readonly string[]; readonly removes: readonly string[] };
  readonly peer: { readonly receives: readonly string[]; readonly removes: readonly string[] };
}

/** The result of a read-only comparison with a peer. */
export interface Comparison {
  readonly peer: string;
  /** Bounds on the number of differing values. `atMost` is missing if unknown. */
  readonly atLeast: number;
  readonly atMost: number | undefined;
  /** Missing if the difference is too large to determine. */
  readonly sides: { readonly here: SideGain; readonly peer: SideGain } | undefined;
  /** Missing if `sides` is missing, or if the peer did not send its key names. */
  readonly keys?: DifferingKeys | undefined;
  readonly requests: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly tookMs: number;
}

/**
 * What triggered a scrub (a check of all stored data). `open`: a large store was opened. `scheduled`: the interval elapsed. `asked`: an
 * operator requested it. `damage`: a read found a damaged record.
 */
export type ScrubReason = "open" | "scheduled" | "asked" | "damage";

export interface ScrubCounts {
  /** All records read: entries, index rows and contexts. */
  readonly records: number;
  readonly bytes: number;
  /** Records whose checksum or content did not match. */
  readonly damaged: number;
  /** Records that were rebuilt from other records. */
  readonly remade: number;
  /** Keys whose value was quarantined. Reads of them fail until the value is restored. */
  readonly lost: number;
}

export interface ScrubReport extends ScrubCounts {
  /** Numbers this process's scrubs, starting at 1. */
  readonly number: number;
  readonly reason: ScrubReason;
  /** When it began, by this machine's clock. */
  readonly startedMs: number;
  readonly tookMs: number;
  /** The sketch tables did not match the index, and were rebuilt. */
  readonly tablesWrong: boolean;
}

export interface ScrubView {
  /** The number of the running scrub. */
  readonly running: number | undefined;
  /** How many records it has read. */
  readonly records?: number;
  /** `refilled`: damaged keys, from any scrub, that were restored or found to be deleted since this scrub began. */
  readonly last: (ScrubReport & { readonly refilled: number }) | undefined;
  /** The number of damaged keys that still wait for a peer's copy or a new write. */
  readonly waiting: number;
  /** A sample of those keys. */
  readonly waitingKeys: readonly string[];
}

/** A reason why a node's copy may not stand for all the data (lib/cluster/maintenance/completeness.ts). */
export interface Incompleteness {
  readonly reason:
    | "dropped-voters"
    | "discovering"
    | "filling"
    | "filling-share"
    | "unconfirmed"
    | "awaiting-peers"
    | "no-point"
    | "outside"
    | "ignored"
    | "lost-keys";
  readonly why: string;
}

/** A node's scheduled backups. */
export interface BackupsView {
  readonly folder: string;
  readonly everyMs: number;
  readonly keep: number;
  readonly running: boolean;
  /** The last backup made by this process. Earlier backups are in the folder. */
  readonly last?: { readonly file: string; readonly bytes: number; readonly atMs: number; readonly tookMs: number };
  /** When the newest backup in the folder began. It may be from an earlier process. */
  readonly newestMs?: number;
  /** The files that a wrong clock has dated in the future. They count for nothing, and are never deleted. */
  readonly future?: readonly string[];
  /** Set if the last backup lacks keys that the disk had lost. No older backup is deleted then. */
  readonly lostKeys?: number;
  /** Set while a backup is due and cannot begin. */
  readonly waiting?: { readonly forMs: number; readonly why: string };
  /** Set if a backup has failed since then. */
  readonly failed?: { readonly atMs: number; readonly why: string };
}

/** The size of the data file, and its compactions. */
export interface CompactionView {
  /** The size of the data file. `emptyBytes` is its unused part. */
  readonly fileBytes: number;
  readonly emptyBytes: number;
  /** The records in the file, which stores its index in blocks. */
  readonly fileRecords?: number;
  /** The number of the running compaction. */
  readonly running?: number;
  /** How many records it has copied. */
  readonly records?: number;
  readonly last?: {
    /** Numbers this process's compactions, starting at 1. */
    readonly number: number;
    readonly atMs: number;
    readonly tookMs: number;
    readonly bytesBefore: number;
    /** Missing if the compaction failed. */
    readonly bytesAfter?: number;
    readonly why?: string;
  };
}

/** The etcd group that holds the agreed keys, as this node sees it. */
export interface AgreementView {
  /** `client`: the group has all the voters that it takes, so the node uses another node's member. `alone`: a lone node without etcd. */
  readonly mode: "member" | "client" | "external" | "alone";
  /** The group's id; for an external cluster, etcd's cluster id. Missing until it is known. */
  readonly group?: string | undefined;
  /** Whether this node reaches a leader, and so can serve agreed keys. `why` is set if not. */
  readonly hasMajority: boolean;
  readonly why?: string | undefined;
  readonly leader?: string | undefined;
  /** The number of voters, and how many of them are a majority. */
  readonly voters: number;
  readonly needed: number;
  readonly members: readonly {
    readonly name: string;
    readonly url: string;
    readonly role: "leader" | "voter" | "learner";
    /** Missing for an external cluster. */
    readonly isUp?: boolean;
    readonly isSelf?: boolean;
    /** The member's new URL, while the group still lists the old one. */
    readonly movedTo?: string | undefined;
  }[];
  /** etcd's version, the size of its file, and whether it has reached its quota. Missing while etcd does not answer. */
  readonly version?: string;
  readonly bytes?: number;
  readonly isFull?: boolean;
  /** The node's own member: its URL, its quota, its process, and how often that has ended unexpectedly. */
  readonly url?: string;
  readonly quotaBytes?: number;
  readonly pid?: number | undefined;
  readonly restarts?: number;
}
