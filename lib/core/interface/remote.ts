/**
 * The places that store keys: this node, etcd for agreed keys, the primary, and other nodes for the partitions of a ring.
 *
 * A `KeyRouter` says where a key is, and a `Source` reads and writes it there. Calls reject with a ConcordError:
 * - `unavailable`: the source cannot be reached, and a write is known NOT to have been applied. The message names who is missing.
 * - `unknown-outcome`: a write was sent and not answered. It may have been applied, or may still be. Nobody may retry it.
 * - any code that `Kv` uses, such as `invalid` or `condition-failed`, with `operation` and `tokens` as `Kv` sets them.
 *
 * A source that cannot be reached never reads as an absent key or an empty page. Every call ends within a few seconds.
 */
import type {
  RankResult,
  RankOptions,
  KvEvent,
  KvHolder,
  KvListing,
  KvListOptions,
  KvRangeOptions,
  KvReceipt,
  KvValue,
  KvWhy,
  KvWriteOptions,
} from "./kv.ts";
import type { FeedSource } from "./feed.ts";
import type { KeyOperation, LocalKv } from "./operation.ts";
import type { Requester } from "./requester.ts";

export type MaybePromise<T> = T | Promise<T>;

/** Continues at once with a value, or later with the result of a promise. */
export function andThen<T, U>(value: MaybePromise<T>, next: (value: T) => MaybePromise<U>): MaybePromise<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}

export interface RemoteReadOptions {
  /** The number of copies to read, as in `Kv.refresh`. A linearizable source may ignore it, and `token` too. */
  readonly copies?: number | undefined;
  /** The token of an earlier read or write of the key, which the result must include. Only with a single key. */
  readonly token?: string | undefined;
  /** Also returns the unmerged values. */
  readonly withSiblings?: boolean | undefined;
  /** A source may stop once the values reach this many bytes, and then returns only the first values, at least one. */
  readonly bytesMax?: number | undefined;
  /** The caller does not read the members of collections, so a source need not send them. */
  readonly omitsMembers?: boolean | undefined;
}

export interface RemoteSnapshot {
  /** For each key: its value, or undefined if it does not exist. */
  readonly values: readonly (KvValue | undefined)[];
  /** For each key: what `Kv.siblings` returns. If it is left out, each key has only the value in `values`. */
  readonly siblings?: readonly (readonly KvValue[])[] | undefined;
  /** The number of copies that were read. */
  readonly copies: number;
}

export interface RemoteWriteOptions extends KvWriteOptions {
  readonly client?: Requester | undefined;
  /** Before it rejects with `condition-failed`, a source may report each operation's current value, which saves the next attempt a read. */
  readonly onConflict?: ((values: readonly (KvValue | undefined)[]) => void) | undefined;
}

export type RemoteReceipt = KvReceipt;

export interface RemoteRangeOptions extends KvRangeOptions {
  /** The `revision` of an earlier page: lists the keys as they were then. */
  readonly revision?: string | undefined;
  /** The caller reads neither members nor versions. A collection's token and writer are costly, so another node leaves them empty. */
  readonly omitsVersions?: boolean;
}

export interface RemoteListing extends KvListing {
  /** Set by a source that can list its past states. An export passes it back, and so reads one state in all pages. */
  readonly revision?: string | undefined;
}

export interface Outage {
  readonly why: string;
  /** Whether keys with this prefix may be concerned. */
  affects(prefix: string): boolean;
}

export interface KeyWatcher {
  onEvent(event: KvEvent): void;
  /** Changes may have been missed. Called when events flow again, so that keys which are read after the call are up to date. */
  onGap(): void;
  /** The changes of some keys have stopped arriving. Called with undefined when they flow again; nothing is missed without `onGap`. */
  onOutage?(outage: Outage | undefined): void;
  /** A router that needs time to start calls this before `watch` returns. It then signals no gap for the time until `started` resolves. */
  onStarting?(started: Promise<void>): void;
}

/**
 * One place where keys are stored. It validates keys, values and tokens as `Kv` does, and options mean the same. A page that is returned
 * without a promise is valid only until the next await (routing/kept-pages.ts).
 */
export interface Source<Operation = KeyOperation> {
  /** Reads the keys at one instant. */
  read(keys: readonly string[], options?: RemoteReadOptions): Promise<RemoteSnapshot>;
  /**
   * Applies the operations atomically. They may be of every kind, including increments and touches.
   */
  write(operations: readonly Operation[], options?: RemoteWriteOptions): Promise<RemoteReceipt>;
  /** Lists only the keys of this source. The cursor is a key or a folder: all before it have been listed. */
  list(options: RemoteRangeOptions): MaybePromise<RemoteListing>;
  count(options: RankOptions): MaybePromise<RankResult>;
  conflicts(options: KvListOptions): MaybePromise<KvListing>;
  why(key: string): Promise<KvWhy>;
  holders(key: string): Promise<KvHolder[]>;
  /** An `agreed` source is linearizable. A write may not mix its keys with others, and is never split unless the caller allows it. */
  readonly kind?: "agreed" | "ring" | "primary";
  /** The most keys that one `read` or `write` accepts, and the most bytes of keys and values in one `write`. No limit by default. */
  readonly limits?: { readonly keys: number; readonly bytes: number } | undefined;
  /** Whether a write of the last `withinMs` was accepted by another holder than the one that answers now. */
  hasLeftWrites?(withinMs: number): boolean;
  /** For WATCH on absent keys. Resolves with a function that reports whether any of them may have existed since this call. */
  noteAbsence?(keys: readonly string[]): Promise<() => Promise<boolean>>;
  /**
   * Has the holder run a Redis command, transaction or script whole: it passes `request` to `CommandRunner.runForwarded`, and returns the
   * result. Without this method, commands run on this node, as transactions of the source.
   * With a `signal` the command may wait without limit, so no timeout applies. When it aborts, the holder's signal must abort too.
   */
  runCommands?(request: Uint8Array, options: RunOptions): Promise<Uint8Array>;
}

export interface RunOptions {
  readonly isWrite: boolean;
  readonly hasScript?: boolean;
  readonly signal?: AbortSignal | undefined;
  readonly client: Requester;
}

/** Whether the source holds agreed keys. */
export function isInEtcd(source: Source): boolean {
  return source.kind === "agreed";
}

/** Decides when a result from this node's keys may leave the node. A primary waits for its followers (server/primary/gate.ts). */
export interface Gate {
  /** Whether results never wait, so that this node's keys may be read directly. */
  readonly isOpen: boolean;
  /** This node as a source. Its results pass the gate. */
  readonly local: Source;
  /** Runs a read, or a client's write, on this node's keys. Rejects with `elsewhere` or `unknown-outcome` if the node may not reply. */
  pass<T>(writer: Requester | "read", run: () => MaybePromise<T>): MaybePromise<T>;
  /** The receipt of a write that has passed the gate, with the copies that it has got there. */
  withCopies<T extends { readonly copies: number }>(receipt: T): T;
  /** Resolves when all that this node has written may be revealed. Undefined if it may be now. */
  confirmed(): Promise<void> | undefined;
  /** Changes when another node may have decided writes. WATCH compares it. */
  claim(): string | undefined;
  /** Where a request that declares no key runs. */
  keyless(): Source;
  /** Reports the changes of this node's copy. Returns a function that stops watching. */
  watch(prefix: string, watcher: KeyWatcher): () => void;
  /** Set while this node has no majority. It then refuses all requests, and sends away the clients that would stay. */
  whyCutOff(): string | undefined;
  /** Calls the listener whenever the node has lost its majority. */
  onCutOff(listener: () => void): void;
}

export interface KeyRouter<Operation = KeyOperation> {
  /** A router that sends all keys to one node holds back the results of that node. */
  gate?(kv: LocalKv): Gate;
  /** Whether `Source.runCommands` should get whole pipelines, and scripts by their SHA. */
  readonly takesPipelines?: boolean;
  /**
   * The source of the key, or undefined if this node stores it. It is called for every key of every request, so it must be fast, and it
   * never throws: an unreachable source rejects its calls instead. Keys with the same source object may share one call.
   */
  route(key: string): Source<Operation> | undefined;
  /**
   * The sources that may hold keys with this prefix, for lists and counts. Together with what the local `Kv` lists in the same synchronous
   * step, they cover each key exactly once. They need not be the objects that `route` returns. An object must never
   * cover other keys later: return a new one when partitions move.
   */
  sources(prefix: string): readonly Source<Operation>[];
  /** A source that lists the keys of `copies` copies of each key. If fewer answer, it lists what they have, and calls `onTooFew`. */
  quorumList?(prefix: string, copies: number, onTooFew: () => void): Source<Operation>;
  /** The feed of the keys with this prefix that this router claims, if it claims any. Without this method, there is no feed. */
  feedOf?(prefix: string): FeedSource | undefined;
  /** Whether this router has a source for every key with this prefix. The local store and later routers are then not asked. */
  covers?(prefix: string): boolean;
  /**
   * Keys may share a transaction, a script or a conditional batch only if their slots are equal, wherever they are stored at present.
   * Without this method, keys of one source may.
   */
  slotOf?(key: string): number | undefined;
  /**
   * Reports the changes of keys with this prefix that the local `Kv` does not report, and follows keys that move. Returns a function that
   * stops watching. A change made after this call is either reported or followed by `onGap`.
   */
  watch(prefix: string, watcher: KeyWatcher): () => void;
}
