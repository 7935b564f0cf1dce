/**
 * A plan describes a whole simulated run as data: the nodes, the client operations and the faults. It is generated from a seed before the
 * run starts.
 *
 * Because it is data, the shrinker can remove elements and run the rest again, and a person can read it.
 */
import { COLLECTION_KEY_BYTES_MAX } from "../core/data/reserved-keys.ts";

export interface Plan {
  readonly seed: number;
  readonly nodes: readonly PlannedNode[];
  readonly settings: Settings;
  /** Set if the nodes run with `--copies`. */
  readonly ring?: PlannedRing;
  /** Set if the nodes run with `--primary`. */
  readonly primary?: PlannedPrimary;
  /** Set for a star: this many of the first nodes are its hubs. */
  readonly hubs?: number;
  /** Set for a star of shops, whose clients do one of these. */
  readonly shops?: { readonly carts?: PlannedCarts; readonly traffic?: PlannedTraffic; readonly reboots?: true };
  /** All machines reboot together, and in the end an operator corrects their clocks. */
  readonly hasPowerCuts?: true;
  /** Most nodes that a fault stops while they are idle first leave their writer with a peer. */
  readonly stopsInOrder?: true;
  readonly hasManyRestarts?: true;
  /** Readers follow the feed (checks/feed-readers.ts). */
  readonly hasReaders?: true;
  /** Sorted by time. */
  readonly operations: readonly PlannedOperation[];
  /** Sorted by time. */
  readonly faults: readonly PlannedFault[];
  /** When operations and faults stop. The rounds to convergence are counted from here. */
  readonly endMs: number;
  /** The run ends as soon as its final checks hold. Otherwise it idles on, which can show a late fault. */
  readonly endsEarly?: boolean;
}

export interface PlannedNode {
  readonly name: string;
  /** Its configured peers. A peer may be listed under several addresses (lib/sim/world/address-aliases.ts). */
  readonly peers: readonly string[];
  /** When it starts for the first time. */
  readonly startMs: number;
  /** It names its peers with `--join`. */
  readonly joins?: boolean;
  /** Its `--zone`, at each start from this time on. */
  readonly zone?: { readonly name: string; readonly fromMs: number };
  /** Its `--id`, if that is the name of another machine, which it replaces although that one still runs. */
  readonly replaces?: string;
  /** Its `--address`, if that does not lead to it. */
  readonly address?: string;
  /** A process that starts before this time plays the last release (checks/upgrade.ts). Set it for all nodes, or for none. */
  readonly upgradedMs?: number;
}

/** One shop creates carts, and another extends their TTLs. In the end the first adds items to them. */
export interface PlannedCarts {
  readonly creator: string;
  readonly createdMs: number;
  readonly extender: string;
  readonly extendedMs: number;
  readonly addsFromMs: number;
}

/** Each shop keeps creating hashes with a TTL. */
export interface PlannedTraffic {
  readonly fromMs: number;
  readonly everyMs: number;
  readonly ttlMs: number;
}

export interface PlannedRing {
  readonly copies: number;
  readonly partitions: number;
  /** Often so low that a crash or a new table meets a half-dropped copy. */
  readonly dropRowsMax: number;
  /** These are as in `RingOptions`, but by default no node counts as idle. */
  readonly moveRest?: number;
  readonly idleBelow?: number;
  readonly zonesAfterMs?: number;
}

export interface PlannedPrimary {
  readonly failoverMs: number;
  /** The plan has no faults but failures, and they happen one at a time. */
  readonly hasSingleFailures: boolean;
  /** With voters: pushes are cut at this limit, so that followers are often between two states of their primary. */
  readonly pushEntriesMax?: number;
  /** With voters: the limits of all disks and stores, which last through the end of the faults. */
  readonly limits?: VoterLimits;
  /** The `--voters` of each node that starts from that time on. Sorted by time. */
  readonly voters?: readonly { readonly names: readonly string[]; readonly fromMs: number }[];
}

export interface VoterLimits {
  /** A disk has room for its data, and for this many undo rows. */
  readonly undoRowsMax?: number | undefined;
  /** Each sync takes this much longer. */
  readonly syncMs?: number | undefined;
  /** A key has no room for a value beside one that the primary lacks, as if both were of the largest size. */
  readonly hasFullKeys?: boolean | undefined;
}

/**
 * A failure of the node that has a role at that moment. `stall`: its disk stops. `cut-off`: from the primary. `isolate`: from all nodes.
 * `firewall`: the same, but connections are refused. `stop`: as by SIGTERM. `break-record`: a kill, and damage to the last record of its WAL.
 */
export interface PlannedFailure {
  readonly kind: "failure";
  readonly atMs: number;
  readonly how:
    | "kill"
    | "lose-disk"
    | "break-record"
    | "pause"
    | "stall"
    | "fill-disk"
    | "cut-off"
    | "isolate"
    | "firewall"
    | "stop"
    | "leave"
    | "hand-over";
  readonly victim: "primary" | "follower";
  readonly forMs: number;
}

/** Many plans set these limits low, so that a few dozen keys reach code that needs millions in production. */
export interface Settings {
  readonly pingEveryMs?: number;
  readonly recentDeletionsMax: number;
  readonly storedDeletionsMax?: number;
  readonly answerBytesMax: number;
  readonly answerStepMax: number;
  readonly pushKeysMax: number;
  readonly dropsAllowed: number;
  readonly dropShareMax: number;
  readonly entryBytes: number;
  readonly firstCells: number;
  /** These two are the product's defaults if they are missing. */
  readonly windowGapsMax?: number;
  readonly pingRangesMax?: number;
  /** Each node takes a new incarnation every second, as if it had restarted. */
  readonly rotatesEachTick?: boolean;
  /** Maximum network delay without faults. */
  readonly linkMs: number;
  /** Maximum disk write latency without faults. */
  readonly diskMs: number;
  /** The group commit delay; -1 means that each input starts a batch immediately. */
  readonly gatherMs: number;
}

export interface PlannedOperation {
  /** Names the operation in the transcript and in the values that it writes. */
  readonly id: number;
  readonly atMs: number;
  readonly node: string;
  readonly parts: readonly PlannedPart[];
  readonly copies: number;
}

export interface PlannedPart {
  readonly key: string;
  /** `add` adds an element to a set. Only `put` and `delete` can be combined with other parts. */
  readonly kind: "put" | "delete" | "touch" | "read" | "increment" | "add";
  /** The write's condition: the key is absent (`free`), or unchanged since a fresh read (`here`) or a stale one (`old`). */
  readonly demand: "none" | "free" | "here" | "old";
  /** The client's token: none, from a fresh read on this node or another, or the last token that any client received. */
  readonly token: "none" | "here" | "elsewhere" | "old";
  /** The node to read from for "elsewhere". */
  readonly tokenNode: string;
  /** Writes the key's previous value again instead of a new one. */
  readonly rewrite: boolean;
  /** 0 when the value does not expire. */
  readonly ttlMs: number;
  readonly valueBytes: number;
}

/**
 * What happens to the data directory while a node is down. `twin`: it is replaced by a copy from another running node. `older-twin`: by one
 * that 0.10.0 has written. `restored`: by a backup, which is the old `copy` without its id and its members.
 */
export type DiskFate = "kept" | "empty" | "copy" | "restored" | "lost-entries" | "flipped-bits" | "broken-record" | "twin" | "older-twin";

export type PlannedFault =
  | PlannedFailure
  | {
      readonly kind: "loss" | "duplicate" | "reorder" | "delay" | "stale-sketch";
      readonly atMs: number;
      readonly untilMs: number;
      /** The share of frames affected. */
      readonly share: number;
    }
  | {
      readonly kind: "cut";
      readonly shape: "cut-one-way" | "cut-asymmetric" | "split";
      readonly atMs: number;
      readonly untilMs: number;
      /** Requests fail with "connection refused". */
      readonly refuses?: boolean;
      /** Directed: from, to. */
      readonly links: readonly (readonly [string, string])[];
    }
  /** The addresses of each of these machines lead to the next one, and those of the last to the first. */
  | { readonly kind: "wrong-address"; readonly atMs: number; readonly untilMs: number; readonly machines: readonly string[] }
  /** The first node of each pair cannot connect to the second, but can respond to its requests. Permanent without `opensAtMs`. */
  | {
      readonly kind: "one-side";
      readonly atMs: number;
      readonly opensAtMs?: number;
      readonly links: readonly (readonly [string, string])[];
    }
  | {
      readonly kind: "restart";
      readonly atMs: number;
      readonly node: string;
      readonly downMs: number;
      readonly disk: DiskFate;
      /** A twin's original. By default the first other node. */
      readonly from?: string;
    }
  /** The node runs on, and refuses all new values. */
  | { readonly kind: "no-space"; readonly atMs: number; readonly untilMs: number; readonly node: string }
  /** Bits flip in some records of a running node's disk, and a scrub follows later. */
  | {
      readonly kind: "flip-bits";
      readonly atMs: number;
      readonly node: string;
      /** How many random records, or the storage keys of chosen ones. */
      readonly records: number | readonly string[];
      readonly scrubAfterMs: number;
    }
  /** The data directory is copied, to be restored later. */
  | { readonly kind: "copy"; readonly atMs: number; readonly node: string }
  /** `applied`: whether the failed batch is nevertheless on disk after a restart. */
  | {
      readonly kind: "disk";
      readonly how: "failed" | "full";
      readonly atMs: number;
      readonly node: string;
      readonly forMs: number;
      readonly applied: boolean;
    }
  | { readonly kind: "slow-disk"; readonly atMs: number; readonly untilMs: number; readonly node: string; readonly delayMs: number }
  | { readonly kind: "pause"; readonly atMs: number; readonly node: string; readonly forMs: number }
  /** This much time passes at once, on all clocks. */
  | { readonly kind: "leap"; readonly atMs: number; readonly byMs: number }
  /** Sets the offset of the wall clock. A smaller offset than before makes the clock jump backwards. */
  | { readonly kind: "clock"; readonly atMs: number; readonly node: string; readonly offsetMs: number }
  /** The node restarts with a different clock offset. `reboots` is true if the whole machine restarts too. */
  | {
      readonly kind: "restart-clock";
      readonly atMs: number;
      readonly node: string;
      readonly downMs: number;
      readonly offsetMs: number;
      readonly reboots: boolean;
    }
  /** `node` discovers an additional address of `other` through a broker. */
  | { readonly kind: "discovered"; readonly atMs: number; readonly node: string; readonly other: string }
  /** The node leaves if it gets a receipt within `timeoutMs`. Without `returnsAfterMs`, it and its disk are then gone permanently. */
  | { readonly kind: "leave"; readonly atMs: number; readonly node: string; readonly timeoutMs: number; readonly returnsAfterMs?: number }
  /** The node leaves without waiting for a receipt, and is restarted later. */
  | { readonly kind: "left"; readonly atMs: number; readonly node: string; readonly downMs: number }
  /** The node restarts at a new address, and the old address stops responding. */
  | { readonly kind: "moved"; readonly atMs: number; readonly node: string; readonly downMs: number }
  /**
   * An operator makes `node` forget `other` if `other` is down, although it will return. Within a pair the direction is fixed: two nodes
   * that forgot each other would never reconnect.
   */
  | { readonly kind: "forgotten"; readonly atMs: number; readonly node: string; readonly other: string }
  /** The machine of a ring node is destroyed, and an operator forgets it later. */
  | { readonly kind: "retire"; readonly atMs: number; readonly node: string; readonly forgetAfterMs: number }
  /** `afterMs` after a copy next reaches the state, its node crashes. If the copy is `filling`, the nodes that could be its source do. */
  | {
      readonly kind: "crash-in-move";
      readonly atMs: number;
      readonly state: "filling" | "closed" | "dropping";
      readonly afterMs: number;
      readonly downMs: number;
    }
  /** All nodes of the zone crash, or are cut off from the other nodes. */
  | { readonly kind: "zone-outage"; readonly atMs: number; readonly untilMs: number; readonly zone: string; readonly how: "crash" | "cut" }
  | { readonly kind: "set-copies"; readonly atMs: number; readonly node: string; readonly copies: number }
  /** A peer claims to have seen dots that this node never issued, as a running copy of its data would. */
  | { readonly kind: "forged"; readonly atMs: number; readonly node: string };

/** The names by which faults are chosen (`--faults`). */
export const FAULT_NAMES = [
  ...["loss", "duplicate", "reorder", "delay", "stale-sketch", "cut-one-way", "cut-asymmetric", "split"],
  ...["crash", "restart-empty", "restart-copy", "restart-lost-entries", "disk-failed", "disk-full", "slow-disk"],
  ...["pause", "clock-hour", "clock-back", "forged", "different-peers"],
  ...["restart-flipped-bits", "flip-bits"],
  ...["one-side", "restart-twin", "late-start", "spelled-peers", "restart-clock", "discovered", "forgotten"],
  ...["left", "moved", "leave", "wrong-address"],
] as const;

export type FaultName = (typeof FAULT_NAMES)[number] | "retire" | "set-copies" | "crash-in-move";

/** A ring needs nodes that reach each other without a broker, and plans their peers and start times itself. */
const NOT_IN_RINGS: readonly FaultName[] = ["one-side", "discovered", "different-peers", "late-start"];

export const RING_FAULT_NAMES: readonly FaultName[] = [
  ...FAULT_NAMES.filter((name) => !NOT_IN_RINGS.includes(name)),
  "retire",
  "set-copies",
  "crash-in-move",
];

export function losesFolder(fault: PlannedFault): boolean {
  if (fault.kind === "failure") return fault.how === "lose-disk";
  return fault.kind === "restart" && ["empty", "twin", "older-twin", "restored"].includes(fault.disk);
}

export function formatFault(fault: PlannedFault): string {
  const { kind, atMs, ...rest } = fault;
  const fields = Object.entries(rest).map(([name, value]) => `${name} ${JSON.stringify(value)}`);
  return `${(atMs / 1000).toFixed(3)} ${kind} ${fields.join(" ")}`;
}

/** Under so long a key, a hash or set is one value, which merges by its parts. checks/collections.ts covers those with member entries. */
export const LONG_ENDING = "-".repeat(COLLECTION_KEY_BYTES_MAX);

export function withShortKeys(text: string): string {
  return text.replaceAll(LONG_ENDING, "…");
}

export function formatOperation(operation: PlannedOperation): string {
  const parts = operation.parts.slice(0, 4).map(({ kind, key, token, ttlMs, rewrite, demand }) => {
    const how = `${rewrite ? " rewrite" : ""}${demand === "none" ? "" : ` if ${demand}`}${token === "none" ? "" : ` token ${token}`}${ttlMs > 0 ? ` ttl ${ttlMs} ms` : ""}`;
    return `${kind} ${withShortKeys(key)}${how}`;
  });
  const more = operation.parts.length > 4 ? ` and ${operation.parts.length - 4} more` : "";
  const copies = operation.copies > 1 ? ` on ${operation.copies} nodes` : "";
  return `${(operation.atMs / 1000).toFixed(3)} #${operation.id} at ${operation.node}: ${parts.join(", ")}${more}${copies}`;
}
