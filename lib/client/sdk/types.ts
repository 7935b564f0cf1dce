/**
 * The client's public types: options, results and methods.
 *
 * A schema maps keys to value types: `connect<{ config: Config; [user: `user/${string}`]: User }>(…)`. It exists only at compile time;
 * stored values are not validated against it.
 */
import type { Closing } from "./closing.ts";
import type { Fetch } from "./node-request.ts";
import type { Lock, LockOptions } from "./lock-types.ts";
import type { KeyType, MemberCalls } from "./member-types.ts";
import type { SyncedOptions } from "./synced-options.ts";

export type { Lock, LockOptions };

export interface ConnectOptions {
  /** Base URLs of nodes in one cluster, nearest first, such as `http://localhost:8001`. Include the path of a mounted node. */
  readonly nodes: readonly string[];
  /** Access token, sent as `Authorization: Bearer …`. */
  readonly token?: string | undefined;
  /** The database, from 0 to 15, as a Redis client selects it. Default: 0. */
  readonly database?: number | undefined;
  /** Timeout per request and node. Default: 10,000, because a node may wait 5 s for replicas and 5 s to contact its peers. */
  readonly timeoutMs?: number | undefined;
  /** Default: the global `fetch`. */
  readonly fetch?: Fetch | undefined;
  /**
   * In a partitioned cluster, sends a request about one key straight to a node that holds it, even if `nodes` does not list that node.
   * In a cluster with a primary, sends reads and writes straight to the primary.
   * Default: true, except in browsers. With false, only `nodes` are used, and they forward.
   */
  readonly direct?: boolean | undefined;
  /**
   * How JSON values are passed and returned. Default: `"parsed"`.
   *
   * With `"text"` they are JSON strings, which preserves numbers that JavaScript would alter, such as 2^53 + 1 and 1.0. Every string is
   * then treated as JSON: write the string `a` as `'"a"'`.
   */
  readonly json?: "parsed" | "text" | undefined;
  /**
   * How text that is not JSON is returned, such as a value from Redis's `SET` or from `curl -d`. Default: `"bytes"`, a `Uint8Array`.
   *
   * With `"string"` it is a string. Values of other media types stay bytes.
   */
  readonly text?: "bytes" | "string" | undefined;
  /** When it aborts, the client's open watches and mirrors are closed, without an error. */
  readonly closeSignal?: AbortSignal | undefined;
}

// Keys and their types.

export type Key<S> = keyof S & string;

/** Marks a type argument that the caller omitted. */
export interface Unset {
  readonly " unset": true;
}

/** The explicit type argument if there is one, otherwise the schema's type for the key. */
export type Value<S, K extends Key<S>, T> = [T] extends [Unset] ? S[K] : T;

/** True for a pattern such as `${string}`, false for a string literal. */
type IsOpen<T extends string> = Record<never, 1> extends Record<T, 1> ? true : false;

/** Whether a key of type K can start with P. Compares character by character until one of them ends or reaches a pattern. */
type CanBegin<K extends string, P extends string> = P extends `${infer Letter}${infer Rest}`
  ? K extends `${infer First}${infer More}`
    ? true extends IsOpen<First> | IsOpen<Letter>
      ? true
      : First extends Letter
        ? CanBegin<More, Rest>
        : false
    : IsOpen<K>
  : true;

/** The schema keys that can start with the prefix. All keys if the prefix is not a literal type. */
export type KeysWith<S, P extends string, K extends Key<S> = Key<S>> = K extends K ? (CanBegin<K, P> extends false ? never : K) : never;

/** Options with the prefix captured as a type. */
export type Prefixed<O, P extends string> = O & { readonly prefix?: P };

// Options.

export interface CallOptions {
  /** Cancels the call, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends CallOptions {
  /** How many nodes to read. Their values are merged. Default: 1. */
  readonly copies?: number;
  /** The `token` of an earlier read or write of this key. The result is at least as recent as that one. */
  readonly token?: string | undefined;
}

export interface CopiesOptions extends CallOptions {
  /** How many nodes must have the write on disk before the call resolves. Default: 1. */
  readonly copies?: number;
}

export interface DeleteManyOptions extends CopiesOptions {
  /** Describes the given keys, such as "all drafts". The node then logs their deletion, as it does for a prefix or a filter. */
  readonly scope?: string;
}

export interface ConditionOptions extends CopiesOptions {
  /** Write only if the key has this ETag. Checked only on the node that accepts the write. Undefined is no condition: see `update()`. */
  readonly ifMatch?: string;
  /** Write only if the key does not exist. Checked only on the node that accepts the write. */
  readonly ifAbsent?: boolean;
}

export interface WriteOptions extends ConditionOptions {
  /** The `token` of an earlier read or write. Only the values shown then are replaced; others remain as siblings. */
  readonly token?: string | undefined;
}

export interface PutOptions extends WriteOptions {
  /** Time to live in milliseconds. Default: no expiry. */
  readonly ttlMs?: number | undefined;
  /** Media type of a string or binary value. Default: `application/octet-stream` for bytes, otherwise JSON. */
  readonly contentType?: string;
  /** Writes the value as this type, in the form that `get` returns. Rejects with `wrong-type` if the key holds another type. */
  readonly type?: KeyType | undefined;
}

export interface IncrementOptions extends ConditionOptions {
  /** Time to live of the counter in milliseconds. Default: keep the current expiry. */
  readonly ttlMs?: number | undefined;
}

export interface PartOptions extends CopiesOptions {
  /** Time to live of the whole value in milliseconds. Default: keep the current expiry. */
  readonly ttlMs?: number | undefined;
}

export interface UpdateOptions extends PartOptions, Pick<PutOptions, "contentType" | "type"> {
  /** After this many tries that other writes have overtaken, the call rejects with `condition-failed`. Default: 100. */
  readonly triesMax?: number | undefined;
}

export interface ListOptions extends CallOptions {
  /** Only keys that start with this prefix. */
  readonly prefix?: string;
  /** Set to false to list keys without their values. Default: true. */
  readonly values?: boolean;
}

export interface PartialOptions {
  /** While etcd has no majority, leaves the agreed keys out instead of rejecting, and is called with the reason. */
  readonly onUnavailable?: ((why: string) => void) | undefined;
}

export interface DatabasesOptions extends CallOptions {
  /** Covers all databases instead of the client's own. */
  readonly allDatabases?: boolean | undefined;
}

export interface CountOptions extends DatabasesOptions, PartialOptions {
  /** Only keys that start with this prefix. */
  readonly prefix?: string | undefined;
}

export interface RangeOptions extends ListOptions, PartialOptions {
  /** Only keys that match this Redis pattern, such as `user:*:name`. */
  readonly match?: string | undefined;
  /** Only keys of this type. */
  readonly type?: KeyType | undefined;
  /** Start of the range, inclusive. The key need not exist. */
  readonly start?: string | undefined;
  /** End of the range, exclusive. */
  readonly end?: string | undefined;
  /** List in descending order. */
  readonly reverse?: boolean | undefined;
  /** Maximum number of keys. */
  readonly limit?: number | undefined;
  /** Skip keys that contain this separator after the prefix. Use `folders()` to list their common prefixes. */
  readonly separator?: string | undefined;
}

export interface FolderOptions extends CallOptions {
  /** The parent folder, including its trailing separator. Default: the top level. */
  readonly prefix?: string | undefined;
  /** Separates the levels of a key. Default: `"/"`. */
  readonly separator?: string | undefined;
}

export interface WatchOptions extends CallOptions {
  /** Only keys that start with this prefix. */
  readonly prefix?: string;
}

export interface LiveWatchOptions extends WatchOptions {
  /** Called whenever the state of the watch changes. */
  readonly onState?: ((state: WatchState) => void) | undefined;
  /** Once the watch has opened, it keeps reconnecting while nodes refuse its access token, instead of throwing. Default: false. */
  readonly retryDenied?: boolean | undefined;
  /** With false, the `value` of each `put` is undefined, and is not transferred. Default: true. */
  readonly values?: boolean | undefined;
}

export interface InitialWatchOptions extends Omit<LiveWatchOptions, "retryDenied"> {
  /** Begins with the present keys: see {@link KeyEvent}. Like a mirror, the watch then waits for a refused access token to work again. */
  readonly initial: true;
  /** The last `checkpoint` that was saved for this prefix and database. The watch then begins with the keys that have changed since. */
  readonly since?: string | undefined;
}

export interface MirrorOptions extends WatchOptions {
  /** With more keys than this, the mirror closes with a `too-large` error. Default: 100,000. */
  readonly keysMax?: number;
}

// Results.

/** A value with its metadata, as returned by `read()`. */
export interface Found<T> {
  readonly value: T;
  readonly type?: KeyType | undefined;
  readonly contentType: string;
  /** Pass it as `ifMatch` for a conditional write. */
  readonly etag: string;
  /** Identifies the writes that this read saw. Pass it to a write to replace exactly those. */
  readonly token: string;
  /** Number of concurrent values. If it is above 1, the key's merge policy determined `value`; see `siblings()`. */
  readonly siblings: number;
  /** Remaining time to live. Undefined if the value does not expire. */
  readonly expiresInMs: number | undefined;
  /** Base URL of the node that responded. */
  readonly node: string;
}

/** The result of a successful `put()`. */
export interface Receipt {
  readonly key: string;
  /** Number of nodes known to have stored the write. */
  readonly copies: number;
  /** Identifies this write. Pass it to a later read or write of the key. */
  readonly token: string;
  /** Pass it as `ifMatch` for a conditional write. */
  readonly etag: string | undefined;
}

export interface Incremented {
  readonly key: string;
  /** The counter's new value on that node. Undefined if the key has already expired or been deleted. */
  readonly value: number | undefined;
  /** Number of nodes known to have stored the increment. */
  readonly copies: number;
  readonly token: string | undefined;
  readonly etag: string | undefined;
}

/** One key from `list()`. The metadata has the same meaning as in {@link Found}. */
export interface Entry<T, K extends string = string> {
  readonly key: K;
  /** Undefined when listed with `values: false`. */
  readonly value: T | undefined;
  readonly type?: KeyType | undefined;
  readonly contentType: string;
  readonly bytes: number;
  readonly siblings: number;
  readonly expiresInMs: number | undefined;
  readonly etag: string | undefined;
  readonly token: string | undefined;
}

/**
 * One event from `watch()`. `reset` means that events may have been missed, for example after a failover to another node. If you keep a
 * copy of the keys, watch with `initial`.
 */
export type Change<T, K extends string = string> =
  | {
      readonly kind: "put";
      readonly key: K;
      /** Undefined for a value over 1 MiB, and for a collection over 4 KiB, such as a patched object. Fetch it with `get()`. */
      readonly value: T | undefined;
      readonly type?: KeyType | undefined;
      readonly contentType: string;
      /** Above 1 if the key has a conflict; see `resolve()`. */
      readonly siblings: number;
      readonly token: string;
    }
  | { readonly kind: "delete" | "expire"; readonly key: K; readonly token: string }
  | { readonly kind: "reset" };

/**
 * One event from `watch({ initial: true })`, whose puts always have their value. First comes a `put` for each present key, mixed with any
 * changes, and then `caught-up`. After a `reset` that is repeated: a key that has no `put` before the next `caught-up` is gone.
 * Save each `checkpoint` once the events before it are handled, and pass the last one as `since` to resume.
 */
export type KeyEvent<T, K extends string = string> =
  | (Extract<Change<T, K>, { readonly kind: "put" }> & { readonly value: T })
  | Exclude<Change<T, K>, { readonly kind: "put" }>
  | { readonly kind: "caught-up" }
  | { readonly kind: "checkpoint"; readonly checkpoint: string };

/** A stream of changes. Consume it with `for await`. */
export interface Watch<T, K extends string = string, E = Change<T, K>> extends AsyncIterable<E> {
  /** Resolves once the watch is established. Every later write is reported. */
  readonly opened: Promise<void>;
  /** Ends the iteration and closes the connection. */
  close(): void;
}

/**
 * - `connecting`: the first connection is not open yet.
 * - `live`: changes are being received.
 * - `behind`: the watched node reaches at most half of the cluster and no better node is available. Writes made elsewhere may be missing.
 * - `reconnecting`: the connection was lost and is being reopened.
 * - `closed`: the watch has ended.
 */
export type WatchState = "connecting" | "live" | "behind" | "reconnecting" | "closed";

export interface LiveWatch<T, K extends string = string, E = Change<T, K>> extends Watch<T, K, E> {
  /** A lost connection is only detected while you iterate over the changes. */
  readonly state: WatchState;
  /** Base URL of the node that is being watched, or was watched last. */
  readonly node: string | undefined;
}

/** A read-only local copy of a set of keys, kept up to date by a watch. Iteration order is unspecified. */
export interface Mirror<T, K extends string = string> extends ReadonlyMap<string, T> {
  entries(): MapIterator<[K, T]>;
  keys(): MapIterator<K>;
  [Symbol.iterator](): MapIterator<[K, T]>;
  /** Resolves when the initial load is complete. */
  readonly ready: Promise<void>;
  /** `live` means that the mirror matches its node. In any other state it may be stale. */
  readonly state: WatchState;
  /** The error that closed the mirror, if any. Every read of the contents then throws it. */
  readonly failure: unknown;
  /** Calls the listener after the contents or the state change. Returns a function that unsubscribes. */
  subscribe(listener: () => void): () => void;
  /** Stops updating. The current contents remain readable. */
  close(): void;
}

/** One of the alternatives of a key with a conflict. It has all that could be merged, such as increments and edits of other fields. */
export interface Sibling<T> {
  readonly value: T;
  /** The first ten fields or members in which the siblings differ, if they have the rest in common. */
  readonly contested?: readonly string[];
  /** `value` holds only contested members of a large collection. A resolution leaves the others alone. */
  readonly isPartial?: boolean;
  readonly type?: KeyType | undefined;
  readonly contentType: string;
  /** Unique ID of the write that created this value. */
  readonly dot: string;
  /** Name of the node that accepted the write. Empty for a field whose writer is no longer known. */
  readonly writtenAt: string;
  /** Time of the write according to the nodes' clocks, in ISO 8601. */
  readonly time: string;
  /** Remaining time to live. Undefined if the value does not expire. */
  readonly expiresInMs: number | undefined;
}

/** A key whose read hides a value that someone wrote. */
export interface Conflict<K extends string = string> {
  readonly key: K;
  readonly database?: number;
  /** The type of the value that a read returns. */
  readonly type?: KeyType | undefined;
  /** Number of distinct values. */
  readonly siblings: number;
  /** The merge policy that determines what a read returns. */
  readonly rule: string;
  /** The first ten fields or members that have several values. */
  readonly contested?: readonly string[];
  /** Covers all the values. A write with this token replaces them. */
  readonly token: string;
}

export interface Counted {
  readonly count: number;
  /** The count of each database that was covered and has keys. */
  readonly databases: Readonly<Record<number, number>>;
  /** False if the node stopped counting after a few seconds. */
  readonly isComplete: boolean;
}

export interface NodeState {
  /** Base URL of the node that responded. */
  readonly node: string;
  readonly name: string;
  readonly version: string;
  /** True once the node has contacted its peers, or has timed out waiting for them. */
  readonly ready: boolean;
  /** Set on a node that has started empty: it is `copying` the data of its peers, or it is `unconfirmed` because one has never answered. */
  readonly firstCopy?: "copying" | "unconfirmed" | undefined;
  /** In all databases. */
  readonly keys: number;
  /** Equal on all nodes that store the same data. */
  readonly hash: string;
  readonly peers: readonly PeerState[];
  /** Problems that need an operator's decision or action. */
  readonly attention: readonly string[];
  /** Merge policies by key prefix; the longest matching prefix wins. */
  readonly merge: readonly { readonly prefix: string; readonly policy: string }[];
}

export interface PeerState {
  readonly name: string;
  readonly address: string;
  readonly status: "unknown" | "alive" | "suspect" | "dead";
  /** Whether the peer stores the same data, and has confirmed this node's writes. Undefined before the first comparison. */
  readonly inSync: boolean | undefined;
}

// Several keys in one call.

interface BatchCondition {
  readonly ifMatch?: string;
  readonly ifAbsent?: boolean;
}

interface BatchPut extends BatchCondition {
  readonly ttlMs?: number | undefined;
  readonly contentType?: string | undefined;
  readonly token?: string | undefined;
}

export type BatchOperation<S = Record<string, unknown>> =
  | { [K in Key<S>]: { readonly op: "put"; readonly key: K; readonly value: S[K] } & BatchPut }[Key<S>]
  | ({ readonly op: "delete"; readonly key: Key<S>; readonly token?: string | undefined } & BatchCondition)
  | ({ readonly op: "touch"; readonly key: Key<S>; readonly ttlMs?: number | undefined } & BatchCondition);

export interface IncrementOperation<K = string> extends BatchCondition {
  readonly op: "increment";
  readonly key: K;
  readonly by?: number;
  readonly ttlMs?: number | undefined;
}

export interface BatchResult {
  readonly key: string;
  /** False if a delete or touch found no such key. */
  readonly changed: boolean;
  readonly token: string;
  readonly etag?: string;
}

interface PutOne<K, V> {
  readonly key: K;
  readonly value: V;
  /** Time to live in milliseconds. Default: no expiry. */
  readonly ttlMs?: number | undefined;
  /** Media type of a string or binary value. */
  readonly contentType?: string | undefined;
}

export type PutEntry<S = Record<string, unknown>> = { [K in Key<S>]: PutOne<K, S[K]> }[Key<S>];

// Parts of a value.

export type ElementOf<V> = V extends readonly (infer E)[] ? E : unknown;

/** A property set to `undefined` is removed. */
export type PatchOf<V> = { readonly [P in keyof V]?: V[P] | undefined };

// Methods.

/**
 * The basic key-value methods. All of them reject with a `ClientError`, or with the signal's reason if cancelled.
 *
 * `list` and `watch` have two overloads. Without a type argument, the value type comes from the schema keys that match the prefix. With
 * one, as in `list<User>(…)`, that type is used.
 */
export interface Calls<S> {
  /** Returns the value, or undefined if the key does not exist. */
  get<T = Unset, const K extends Key<S> = Key<S>>(key: K, options?: ReadOptions): Promise<Value<S, K, T> | undefined>;
  /** Like `get`, but also returns metadata such as the ETag, the token and the time to live. */
  read<T = Unset, const K extends Key<S> = Key<S>>(key: K, options?: ReadOptions): Promise<Found<Value<S, K, T>> | undefined>;
  /** Stores a value. Resolves once it is on disk on as many nodes as `copies` requires. */
  put<const K extends Key<S>>(key: K, value: S[K], options?: PutOptions): Promise<Receipt>;
  /** Deletes a key. Returns false if it did not exist. */
  delete(key: Key<S>, options?: WriteOptions): Promise<boolean>;
  /** Sets a new time to live without changing the value; `undefined` removes the expiry. Returns false if the key does not exist. */
  touch(key: Key<S>, ttlMs: number | undefined, options?: ConditionOptions): Promise<boolean>;
  /**
   * Adds an integer (default: 1) to a counter. Concurrent increments on different nodes all count. If the response is lost, the call is not
   * retried, because it could count twice.
   */
  increment(key: Key<S>, by?: number, options?: IncrementOptions): Promise<Incremented>;
  /** Applies several operations atomically on one node: either all of them become durable, or none. */
  batch(operations: readonly (BatchOperation<S> | IncrementOperation<Key<S>>)[], options?: CopiesOptions): Promise<readonly BatchResult[]>;
  /** Iterates over keys in byte order, fetching pages as needed. */
  list<const P extends string, K extends KeysWith<S, P>, T = S[K]>(options?: Prefixed<RangeOptions, P>): AsyncIterable<Entry<T, K>>;
  list<T>(options?: RangeOptions): AsyncIterable<Entry<T, Key<S>>>;
  /** Streams changes from now on. Reconnects automatically, and fails over if the node is down or cut off from its peers. */
  watch<const P extends string, K extends KeysWith<S, P>, T = S[K]>(options?: Prefixed<WatchOptions, P>): Watch<T, K>;
  watch<T>(options?: WatchOptions): Watch<T, Key<S>>;
}

export interface ManyCalls<S = Record<string, unknown>> {
  /** Returns the values in the order of `keys`, with undefined for each missing key. */
  getMany<T = Unset, const K extends Key<S> = Key<S>>(keys: readonly K[], options?: CallOptions): Promise<(Value<S, K, T> | undefined)[]>;
  /** Stores many values in atomic batches of up to 1,000. If the call rejects, earlier batches may have been stored. */
  putMany(entries: readonly PutEntry<S>[], options?: CopiesOptions): Promise<readonly BatchResult[]>;
  /** Deletes the given keys, or those that `list` finds with these options, of which none may be empty. Returns how many existed. */
  deleteMany(keys: readonly Key<S>[] | RangeOptions, options?: DeleteManyOptions): Promise<number>;
  /**
   * Treats keys as paths and returns the folders directly below `prefix`. For the keys at that level, call `list` with the same prefix and
   * separator.
   */
  folders(options?: FolderOptions): Promise<string[]>;
}

/** Updates to part of a value, which merge with concurrent updates. Each method returns false if the value is the same as before. */
export interface PartCalls<S> {
  /** Adds elements to a set, stored as an unordered array. The key must have the merge policy `union`. */
  add<const K extends Key<S>>(key: K, elements: readonly ElementOf<S[K]>[], options?: PartOptions): Promise<boolean>;
  /** Removes elements from a set. The key must have the merge policy `union`. */
  remove<const K extends Key<S>>(key: K, elements: readonly ElementOf<S[K]>[], options?: PartOptions): Promise<boolean>;
  /** Sets properties of an object, and removes those given as `undefined`. The key must have the merge policy `fields`. */
  patch<const K extends Key<S>>(key: K, changes: PatchOf<S[K]>, options?: PartOptions): Promise<boolean>;
}

export interface UpdateCalls<S> {
  /**
   * Calls `change` with the value, or with undefined if the key is missing, and stores and returns its result. If another write comes in
   * between, `change` is called again. The expiry and the media type stay. Rejects with `conflict` instead of replacing a hidden value,
   * and with `wrong-type` for a counter.
   */
  update<T = Unset, const K extends Key<S> = Key<S>>(
    key: K,
    change: NoInfer<(value: Value<S, K, T> | undefined) => Value<S, K, T> | undefined | Promise<Value<S, K, T> | undefined>>,
    options?: UpdateOptions,
  ): Promise<Value<S, K, T> | undefined>;
}

export interface ConflictCalls<S> {
  /** Returns the key's distinct concurrent values, starting with the one that `get` returns. Empty if there is no conflict. */
  siblings<T = Unset, const K extends Key<S> = Key<S>>(key: K, options?: CallOptions): Promise<readonly Sibling<Value<S, K, T>>[]>;
  /** Iterates over the keys that have a conflict. Only keys with concurrent writes are examined. */
  conflicts<const P extends string, K extends KeysWith<S, P>>(options?: Prefixed<DatabasesOptions, P>): AsyncIterable<Conflict<K>>;
  /**
   * Resolves a conflict: calls `choose` with the concurrent values and replaces exactly those values with its result. Values written in the
   * meantime remain as siblings.
   *
   * If `choose` returns one of the values, that keeps its bytes, its content type and its deadline. Any other result expires when the
   * longest-lived value would have. It can also return one of the siblings, which tells apart collections of two types with the same JSON.
   * For a large collection, `choose` gets 100 contested members at a time. If there is no conflict, returns undefined without calling it.
   */
  resolve<const K extends Key<S>>(
    key: K,
    choose: (values: readonly S[K][], siblings: readonly Sibling<S[K]>[]) => S[K] | Sibling<S[K]> | Promise<S[K] | Sibling<S[K]>>,
    options?: Omit<PutOptions, "token" | "ifAbsent" | "ifMatch">,
  ): Promise<Receipt | undefined>;
}

/** A client for one cluster, as returned by `connect()`. `S` is the optional schema that maps keys to value types. */
export interface Connection<S = Record<string, unknown>>
  extends Calls<S>, ManyCalls<S>, PartCalls<S>, UpdateCalls<S>, ConflictCalls<S>, MemberCalls<Key<S>> {
  /** Returns a client for another database, from 0 to 15, that shares this one's nodes. */
  database<Other = S>(database: number): Connection<Other>;
  /** Counts keys without reading their values. */
  count(options?: CountOptions): Promise<Counted>;
  /** Streams the present keys, `caught-up`, and then the changes. It misses nothing in between, and can resume from a checkpoint. */
  watch(options: InitialWatchOptions & { readonly values: false }): LiveWatch<undefined, Key<S>, KeyEvent<undefined, Key<S>>> & Closing;
  watch<const P extends string, K extends KeysWith<S, P>, T = S[K]>(
    options: Prefixed<InitialWatchOptions, P>,
  ): LiveWatch<T, K, KeyEvent<T, K>> & Closing;
  watch<T>(options: InitialWatchOptions): LiveWatch<T, Key<S>, KeyEvent<T, Key<S>>> & Closing;
  /** Streams changes from now on. Reconnects automatically, and fails over if the node is down or cut off from its peers. */
  watch<const P extends string, K extends KeysWith<S, P>, T = S[K]>(options?: Prefixed<LiveWatchOptions, P>): LiveWatch<T, K> & Closing;
  watch<T>(options?: LiveWatchOptions): LiveWatch<T, Key<S>> & Closing;
  /** Returns a local map of the keys with a prefix, which updates itself. Await its `ready` before reading it. */
  mirror<const P extends string, K extends KeysWith<S, P>, T = S[K]>(options?: Prefixed<MirrorOptions, P>): Mirror<T, K> & Closing;
  mirror<T>(options?: MirrorOptions): Mirror<T, Key<S>> & Closing;
  /**
   * Waits for the lock, and renews it until it is released. A cluster needs voters, or the name an agreed prefix. Rejects with
   * `condition-failed` if another client still holds it after `waitMs`.
   */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  /** Returns the state of the responding node and its view of its peers. */
  status(options?: CallOptions): Promise<NodeState>;
  /** Resolves when the hub, or the named peers, hold all that the node had after the earlier calls. It waits while they are away. */
  synced(options?: SyncedOptions): Promise<void>;
  /**
   * Starts a session, or resumes one from `save()`. A session guarantees read-your-writes and monotonic reads for each key, on any node.
   *
   * If a node is behind, it catches up first or the client tries another node; failing that, the call rejects with `behind`. The guarantee
   * does not cover `list` and `watch`.
   */
  session(state?: SessionState): Session<S>;
}

export interface Session<S = Record<string, unknown>> extends Calls<S>, ManyCalls<S>, PartCalls<S>, UpdateCalls<S> {
  /** Returns the session's state as a JSON-serializable object. Pass it to `session()` to resume, for example in another process. */
  save(): SessionState;
}

/** A saved session: the last version seen of each key. */
export type SessionState = Readonly<Record<string, SeenOfKey>>;

export interface SeenOfKey {
  readonly token: string;
  /** The key was later found to be deleted or expired. */
  readonly gone?: boolean | undefined;
}
