/**
 * What a node tells of itself and its peers, for people and programs: who is up, how far the clocks are apart, what a comparison or a scrub has found.
 */

/** One peer, as this node sees it. */
export interface MemberView {
  readonly address: string;
  /** Only for a peer that has moved: the address under which the log and the repair receipts name it. */
  readonly formerAddress?: string | undefined;
  /** The name that the peer gives itself; "" before it was heard. */
  readonly name: string;
  readonly status: "unknown" | "alive" | "suspect" | "dead";
  /** False for a peer that was learned from its ping. */
  readonly listed: boolean;
  /** Since when it is up or down, by this machine's clock. */
  readonly sinceMs: number;
  /** Why it is down; missing when it is not. */
  readonly why?: string | undefined;
  readonly roundTripMs: number | undefined;
  /** Whether it holds the same as this node; undefined before they were first compared. */
  readonly inSync: boolean | undefined;
  /** For how long it has held something else than this node: 0 while it holds the same. Missing before they were first compared. */
  readonly lagMs?: number | undefined;
  /** If only one side can connect: which. Messages go both ways all the same (node/visits.ts). Undefined if both can. */
  readonly connects?: "peer" | "this-node" | undefined;
}

/** The MQTT broker at which a node is. */
export interface BrokerView {
  /** Its URL, without name and password. */
  readonly broker: string;
  readonly state: "connecting" | "up" | "down";
  /** Since when, by this machine's clock. */
  readonly sinceMs: number;
  /** Why it is down. */
  readonly why: string | undefined;
  /** This node exchanges writes with other stores there, for the whole cluster. */
  readonly speaks: boolean;
  /** Keys whose changes they have still to hear of. */
  readonly waiting: number;
  /** Writes that this node has published there, and those that it has taken or refused. */
  readonly published: number;
  readonly taken: number;
  readonly refused: number;
}

/** How far the clocks of the machines are from the time that all nodes share, by which values expire. */
export interface ClockView {
  /** That time now. The other times of a status are by it, too. */
  readonly nowMs: number;
  /** By how much this machine's clock is ahead; negative when it is behind. */
  readonly aheadMs: number;
  /** The same of each peer that tells, by its address. */
  readonly peersAheadMs: Readonly<Record<string, number>>;
}

/** What a repair would do on one side. Several values of one key are counted each. */
export interface SideGain {
  /** Values that it would receive. */
  readonly receives: number;
  /** Values that it would remove, because the other side knows them to be replaced or deleted. */
  readonly removes: number;
}

/** Names of keys that differ, a hundred of each kind at most; `sides` of the comparison counts all of them. */
export interface DifferingKeys {
  readonly here: { readonly receives: readonly string[]; readonly removes: readonly string[] };
  readonly peer: { readonly receives: readonly string[]; readonly removes: readonly string[] };
}

/** What a comparison with a peer has found. It changes nothing. */
export interface Comparison {
  readonly peer: string;
  /** How many values differ; `atMost` is missing when even that is not known. */
  readonly atLeast: number;
  readonly atMost: number | undefined;
  /** Missing when too much differs to tell what. */
  readonly sides: { readonly here: SideGain; readonly peer: SideGain } | undefined;
  /** Missing when `sides` is, and when the peer did not tell the names of its own. */
  readonly keys?: DifferingKeys | undefined;
  readonly requests: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly tookMs: number;
}

/**
 * Why everything that is stored was read and checked (a scrub, store/scrub.ts). `open`: a large store does so after its start. `scheduled`: its time
 * had come. `asked`: a person wanted it. `damage`: somebody met a damaged record.
 */
export type ScrubReason = "open" | "scheduled" | "asked" | "damage";

export interface ScrubCounts {
  /** Everything that was read: entries, indexes, contexts. */
  readonly records: number;
  readonly bytes: number;
  /** Records whose checksum or content did not match. */
  readonly damaged: number;
  /** Records that were made anew from others. */
  readonly remade: number;
  /** Keys whose value was taken out, and is refused until it is here again. */
  readonly lost: number;
}

export interface ScrubReport extends ScrubCounts {
  /** Counts the scrubs of this process, from 1. */
  readonly number: number;
  readonly reason: ScrubReason;
  /** When it began, by this machine's clock. */
  readonly startedMs: number;
  readonly tookMs: number;
  /** The sketch tables did not agree with the index, and were made anew. */
  readonly tablesWrong: boolean;
}

export interface ScrubView {
  /** The number of the scrub that runs. */
  readonly running: number | undefined;
  /** `refilled`: lost keys of any scrub that hold something again, or are known to be deleted, since this one began. */
  readonly last: (ScrubReport & { readonly refilled: number }) | undefined;
  /** Keys that still wait for a peer, or for a new write. */
  readonly waiting: number;
  /** Some of them. */
  readonly waitingKeys: readonly string[];
}

/** The backups that a node makes by itself. */
export interface BackupsView {
  readonly folder: string;
  readonly everyMs: number;
  readonly keep: number;
  readonly running: boolean;
  /** Of this process; the folder has those before it. */
  readonly last?: { readonly file: string; readonly bytes: number; readonly atMs: number; readonly tookMs: number };
  /** Why there is none since. */
  readonly failed?: { readonly atMs: number; readonly why: string };
}

/** The file that the data is in, and what was done to make it smaller. */
export interface CompactionView {
  /** The data file, and how much of it is empty. */
  readonly fileBytes: number;
  readonly emptyBytes: number;
  /** The number of the one that runs. */
  readonly running?: number;
  readonly last?: {
    /** Counts those of this process, from 1. */
    readonly number: number;
    readonly atMs: number;
    readonly tookMs: number;
    readonly bytesBefore: number;
    /** Missing when it failed. */
    readonly bytesAfter?: number;
    readonly why?: string;
  };
}
