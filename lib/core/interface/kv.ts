/**
 * The key-value interface of a node. HTTP, the console and embedding programs all call this one. It knows strings and bytes, and nothing
 * of messages between nodes.
 *
 * Reads answer at once and show only what is safely stored. A write resolves when it is stored on this node, and on as many others as were
 * asked for. If it is refused, it rejects with a ConcordError.
 */
import type { Comparison, MemberView, ScrubView } from "./status.ts";
import type { Condition } from "../data/condition.ts";
import type { ConcordError } from "../errors.ts";
import type { RepairProgress, RepairReceipt, StalledRepair } from "./output.ts";
import type { PartsPolicy, PolicyName } from "../policy/names.ts";

export interface KvValue {
  /** "" for JSON text, else a media type. */
  readonly contentType: string;
  readonly value: Uint8Array;
  /** Names all siblings that the key holds, for a write that has seen them. */
  readonly token: string;
  /** Names what the key shows and holds, for a condition: the same on all nodes that hold the same, another after each write. */
  readonly tag: string;
  /** The write that this value came by: the incarnation of the node that took it, and its counter. */
  readonly dot: string;
  /** Different values of the key that have not expired; over 1 means that writes did not know of each other. */
  readonly siblings: number;
  /** By which merge policy this value was made of them, or chosen; `latest` also where there was nothing to decide. */
  readonly rule: PolicyName;
  /** By the time that all nodes share; 0 when it never expires. */
  readonly expiresAtMs: number;
  /** What was left of that when it was read; undefined when it never expires. */
  readonly expiresInMs: number | undefined;
  /** Of an object that merges by its parts: when properties expire, by their names, for those that do. */
  readonly partsExpireAtMs?: ReadonlyMap<string, number>;
  /** The same as what was left when it was read. */
  readonly partsExpireInMs?: ReadonlyMap<string, number>;
  /** The name of the node that took the write. */
  readonly writer: string;
  readonly writtenMs: number;
  /** The order of several writes in the same millisecond. */
  readonly writtenTick?: number;
}

export interface KvOperation {
  readonly key: string;
  /** Undefined deletes the key. */
  readonly value: Uint8Array | undefined;
  readonly contentType?: string;
  /** The caller has validated the value as JSON, and it is not gone through again. */
  readonly validated?: boolean;
  /** From an earlier read: exactly what that read showed is replaced. Without: what this node holds now. */
  readonly token?: string | undefined;
  /** Nothing is replaced: the value stands beside what is held, as that of a writer who knew nothing of it. Without a token. */
  readonly beside?: boolean | undefined;
  /** Milliseconds from now until the value is gone. */
  readonly ttlMs?: number | undefined;
  /**
   * With a value: the `expiresAtMs` that was read and is to be left alone. If the key still has it, `ttlMs` is ignored, and a concurrent
   * change of the TTL on another node applies to this value too.
   */
  readonly keptExpiryMs?: number | undefined;
  /** When the value was written, if that was elsewhere and earlier. It decides which one is shown of values that did not know of each other. */
  readonly writtenMs?: number | undefined;
  /** Instead of a value or a deletion: what the key holds stays, and expires after `ttlMs`, or never without. */
  readonly touch?: boolean | undefined;
  /**
   * Instead of all of these: this much is added to the number that the key holds, or to nothing, as increments at other nodes are. Without `ttlMs` it
   * expires when it would have anyway. Whole numbers add up to whole ones; a decimal is given as its text, `"0.1"`, so that nothing of it is rounded.
   */
  readonly increment?: number | string | undefined;
  /** The same for properties of the JSON object that the key holds, by their names. It merges by its parts from now on. */
  readonly increments?: ReadonlyMap<string, number | string> | undefined;
  /**
   * With an object (`fields`) or an array (`union`): it merges by its parts from now on, as under that policy. Only where the key's own policy is `latest`,
   * `siblings` or the same.
   */
  readonly parts?: PartsPolicy | undefined;
  /**
   * With `parts: "fields"`: milliseconds from now until these properties of the value are gone, by their names; undefined for never. Any other property keeps
   * its time while it keeps its value.
   */
  readonly partTtlsMs?: ReadonlyMap<string, number | undefined> | undefined;
  /** When it is not met, none of the operations is carried out: `condition-failed`. */
  readonly condition?: Condition | undefined;
}

export interface KvWriteOptions {
  /** How many nodes must hold the operations durably; 1 by default. */
  readonly copies?: number;
  /** Stored here and pushed to nobody: the others learn of it by repair. */
  readonly local?: boolean;
}

export interface KvReceipt {
  /** For each operation: false for a deletion, or a touch, that found nothing. */
  readonly changed: readonly boolean[];
  /** For each operation: the token of what it wrote. */
  readonly tokens: readonly string[];
  /** For each operation: the tag of the key, if it holds now what the operation wrote and nothing beside it. */
  readonly tags: readonly string[];
  /** Nodes known to hold all of it durably, this one included. */
  readonly copies: number;
}

export interface KvListOptions {
  readonly prefix?: string;
  readonly after?: string;
  /** Keys of the page. */
  readonly limit: number;
  /** Bytes of keys and values after which the page ends; one entry it always has. */
  readonly bytesMax?: number;
}

/** Which keys, and in which order. Both ends hold in both directions. */
export interface KvRangeOptions extends KvListOptions {
  /** The first key that counts, there or not. */
  readonly start?: string | undefined;
  /** The first key that does not count any more. */
  readonly end?: string | undefined;
  /** The last key first; `after` then means before it. */
  readonly reverse?: boolean | undefined;
  /** Keys that have it somewhere after the prefix are told as one folder, which ends with it. Of several separators the first in the key counts. */
  readonly separator?: string | readonly string[] | undefined;
}

export interface KvCountOptions {
  readonly prefix?: string;
  /** The first key that counts, there or not. */
  readonly start?: string | undefined;
}

export interface KvCount {
  readonly count: number;
  /** Give as `start` to go on; undefined at the end. */
  readonly next: string | undefined;
}

export interface KvReadOptions {
  /** How many nodes are to be read, this one included. */
  readonly copies: number;
  /** From a read or a write at any node: what that has seen is to be seen here. */
  readonly token?: string | undefined;
}

export interface KvListing {
  readonly entries: readonly { readonly key: string; readonly value: KvValue }[];
  /** Give as `after` to go on; undefined at the end. */
  readonly cursor: string | undefined;
  /** Each holds at least one key that is shown; undefined without a separator. They count as entries of the page. */
  readonly folders?: readonly string[] | undefined;
  /** Keys that are left out here because the disk has lost what they held; some of them, when there are many. Undefined when there are none. */
  readonly waiting?: readonly string[] | undefined;
}

export interface KvEvent {
  /** `expire`: it was not deleted, its time has come. A key may be told expired twice, or without having been told before. */
  readonly kind: "put" | "delete" | "expire";
  readonly key: string;
  readonly value: KvValue | undefined;
  /** Names what the key holds after the change, for a write that has seen it. */
  readonly token: string;
}

export interface KvWhyWrite {
  /** As it would be shown alone. */
  readonly value: KvValue;
  /** It has expired and is not swept yet. */
  readonly isExpired: boolean;
  /** Dots of what it is known to have replaced. */
  readonly replaced: readonly string[];
  /** For a value that merges by its parts: up to which dot of each incarnation it holds what was written. */
  readonly seen: readonly string[] | undefined;
}

/** A value that this node lately saw replaced or deleted. */
export interface KvWhyGone {
  readonly dot: string;
  readonly writer: string | undefined;
  readonly writtenMs: number | undefined;
  /** What it was, as long as that is remembered; of small values alone. */
  readonly held: Pick<KvValue, "contentType" | "value"> | undefined;
  /** The writes that replaced it, or through which this node heard of that. */
  readonly by: readonly string[];
}

export interface KvHolder {
  readonly name: string;
  readonly address: string;
  /** As the peer answered just now: the `same` writes as this node, `other` ones, or `nothing`. `unknown`: it did not answer within 2 s. */
  readonly holds: "here" | "same" | "other" | "nothing" | "unknown" | "away";
  /** Dots of the writes that it holds, when that is known. */
  readonly writes: readonly string[] | undefined;
}

export interface KvWhy {
  readonly shown: KvValue | undefined;
  /** What made the value that is shown, in a sentence. */
  readonly because: string;
  /** What the key holds, the latest first. */
  readonly writes: readonly KvWhyWrite[];
  /** The last of them first. What is older, or was before this process began, is not known any more. */
  readonly gone: readonly KvWhyGone[];
}

export interface RepairSent {
  readonly peer: string;
  readonly entries: number;
  readonly bytes: number;
  /** When its last page was sent, by this machine's clock. */
  readonly atMs: number;
}

export interface RepairOptions {
  /** Also removes what the peer has seen and does not hold when it cannot show that this was deleted. Without, such values stay. */
  readonly acceptRemovals?: boolean | undefined;
}

/** A repair that was asked for and takes long: it is over when the status has a receipt of that peer whose number is over `after`. */
export interface RepairUnderWay {
  readonly underWay: true;
  /** Its address. */
  readonly peer: string;
  readonly after: number;
}

export interface NodeStatus {
  readonly name: string;
  readonly address: string;
  readonly keys: number;
  /** Live values, siblings counted each. */
  readonly count: number;
  readonly hash: string;
  readonly incarnations: number;
  readonly exceptions: number;
  readonly peers: readonly MemberView[];
  readonly repairingWith: string | undefined;
  /** How far that repair is. */
  readonly repairing?: RepairProgress | undefined;
  /** Repairs that have not got on for minutes; undefined while there are none. */
  readonly stalledRepairs?: readonly StalledRepair[];
  /** False for some seconds after a large store was opened; repairs that need a sketch wait for it. */
  readonly sketchReady: boolean;
  /** The last repair of this node by a peer that brought something. */
  readonly lastRepair: RepairReceipt | undefined;
  /** Of each peer the last repair of this node by it, also one that found nothing. */
  readonly repairs: readonly RepairReceipt[];
  /** What this node last sent to a peer that repaired from it. */
  readonly lastSent: RepairSent | undefined;
  /** The last look over all that is stored, and what it left to be refilled. */
  readonly scrub: ScrubView;
  /** Why the node takes no writes; undefined when it does. */
  readonly stopped: string | undefined;
}

export interface SeparateWrites {
  /** Calls `write` once per operation. Resolves with the errors by position, or with undefined if all operations were stored. */
  writeEach(operations: readonly KvOperation[]): Promise<readonly (ConcordError | undefined)[] | undefined>;
}

export interface Kv {
  /**
   * Undefined when the key is not there or has expired. Throws `invalid` for a key of the wrong length, `damaged` while what the disk has
   * lost of it waits for a peer.
   */
  get(key: string): KvValue | undefined;
  /** All values of the key that have not expired, equal ones once and each alone, the one that `get` shows first. */
  siblings(key: string): readonly KvValue[];
  /**
   * Asks other nodes as well, and resolves with how many were read when what they hold of the key is merged here and durable: `get` shows it
   * then. Rejects with `too-few-copies`, with `behind`, or with `invalid` for more nodes than are known.
   */
  refresh(key: string, options: KvReadOptions): Promise<number>;
  /** Operations that become durable together on this node. */
  write(operations: readonly KvOperation[], options?: KvWriteOptions): Promise<KvReceipt>;
  /** Keys in byte order: those that begin with `prefix` and come after `after`, `limit` of them at most. */
  list(options: KvRangeOptions): KvListing;
  /** How many keys begin with `prefix`: a first part of them, in some milliseconds. Those that expired just now may be among them. */
  count(options: KvCountOptions): KvCount;
  /** Pages of the keys that hold several values, found without a look at the others. */
  conflicts(options: KvListOptions): KvListing;
  /** Where what the key shows comes from, as far as this node knows. */
  why(key: string): KvWhy;
  /** This node, and what each of its peers holds of the key: those that are up are asked. Throws `overloaded`. */
  holders(key: string): Promise<KvHolder[]>;
  /**
   * Hears of every change of a key that begins with `prefix`, after it is durable; several that a repair brings at once may come as one. Returns how to
   * stop.
   */
  watch(prefix: string, listener: (event: KvEvent) => void): () => void;
  status(): NodeStatus;
  /**
   * Repairs from a peer now, by its address or name. When it takes long, the status tells of its end. Rejects with `invalid` for a peer that
   * the node does not know, `peer-failed` for one that is down.
   */
  repair(peer: string, options?: RepairOptions): Promise<RepairReceipt | RepairUnderWay>;
  /** What a repair would do on both sides. Changes nothing. */
  compare(peer: string): Promise<Comparison>;
  /** Begins to look over all that is stored, or joins in. Returns the number by which the status speaks of it. */
  scrub(): number;
  /** Equal on all nodes that hold the same data. */
  hash(): string;
}
