/**
 * Everything that a program sees of the client: options, answers and calls.
 *
 * A schema says which keys hold what: `connect<{ config: Config; [user: `user/${string}`]: User }>(…)`. It is a promise of the program to its compiler;
 * what a node holds is not checked against it.
 */
import type { Fetch } from "./exchange.ts";

export interface ConnectOptions {
  /** Base URLs of nodes of one cluster, the nearest first; such as http://localhost:8001, or with the path that a node is mounted under. */
  readonly nodes: readonly string[];
  /** Shown as `Authorization: Bearer …`. */
  readonly token?: string | undefined;
  /** How long one node is waited for, 10 s by default: a node may take 5 s to collect copies, and as long to meet its peers. */
  readonly timeoutMs?: number | undefined;
  /** The platform's by default; that of an embedded node needs no network. */
  readonly fetch?: Fetch | undefined;
  /**
   * `text`: values that are JSON are given and taken as their text, which keeps what JavaScript would change: 2^53 + 1, and 1.0. So a string is always JSON:
   * `"\"a\""` is the string a.
   */
  readonly json?: "parsed" | "text" | undefined;
}

// Keys and their types.

export type Key<S> = keyof S & string;

/** No type was given. */
export interface Unset {
  readonly " unset": true;
}

/** The type that was given, else the one that the schema has for the key. */
export type Value<S, K extends Key<S>, T> = [T] extends [Unset] ? S[K] : T;

/** Not one text but a placeholder for many, such as ${string}. */
type IsOpen<T extends string> = Record<never, 1> extends Record<T, 1> ? true : false;

/** Whether a key of this type can begin with this text, compared letter by letter until one of them ends, or anything may follow. */
type CanBegin<K extends string, P extends string> = P extends `${infer Letter}${infer Rest}`
  ? K extends `${infer First}${infer More}`
    ? true extends IsOpen<First> | IsOpen<Letter>
      ? true
      : First extends Letter
        ? CanBegin<More, Rest>
        : false
    : IsOpen<K>
  : true;

/** The keys of a schema that can begin with the prefix: all of them when the compiler does not know what it is. */
export type KeysWith<S, P extends string, K extends Key<S> = Key<S>> = K extends K ? (CanBegin<K, P> extends false ? never : K) : never;

/** Options whose prefix the compiler knows. */
export type Prefixed<O, P extends string> = O & { readonly prefix?: P };

// Options.

export interface CallOptions {
  /** Ends the call, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends CallOptions {
  /** How many nodes are read, 1 by default; what they hold is merged. */
  readonly copies?: number;
  /** What the answer must have seen: the token of an earlier one for the same key. */
  readonly token?: string | undefined;
}

export interface CopiesOptions extends CallOptions {
  /** How many nodes must hold it on their disks, 1 by default. */
  readonly copies?: number;
}

export interface ConditionOptions extends CopiesOptions {
  /** Only if the key holds what this ETag names, at the node that takes the write. */
  readonly ifMatch?: string;
  /** Only if the key holds nothing, at the node that takes the write. */
  readonly ifAbsent?: boolean;
}

export interface WriteOptions extends ConditionOptions {
  /** Replaces exactly what an earlier answer showed; what has come since stays beside it. */
  readonly token?: string | undefined;
}

export interface PutOptions extends WriteOptions {
  /** Milliseconds until the value is gone. */
  readonly ttlMs?: number | undefined;
  /** Of bytes or of a text; JSON without one, application/octet-stream for bytes. */
  readonly contentType?: string;
}

export interface IncrementOptions extends ConditionOptions {
  /** Milliseconds until the number is gone; without, it stays as long as it would have. */
  readonly ttlMs?: number | undefined;
}

export interface PartOptions extends CopiesOptions {
  /** Milliseconds until the whole value is gone. Without it what the key had stays. */
  readonly ttlMs?: number | undefined;
}

export interface ListOptions extends CallOptions {
  readonly prefix?: string;
  /** Without values the list is shorter; true by default. */
  readonly values?: boolean;
}

export interface RangeOptions extends ListOptions {
  /** The first key that counts, there or not. */
  readonly start?: string | undefined;
  /** The first key that does not count any more. */
  readonly end?: string | undefined;
  /** The last key first. */
  readonly reverse?: boolean | undefined;
  /** So many keys at most. */
  readonly limit?: number | undefined;
  /** Without the keys that have it somewhere after the prefix: `folders` has the beginnings of those. */
  readonly separator?: string | undefined;
}

export interface FolderOptions extends CallOptions {
  readonly prefix?: string | undefined;
  /** "/" by default. */
  readonly separator?: string | undefined;
}

export interface WatchOptions extends CallOptions {
  readonly prefix?: string;
}

export interface LiveWatchOptions extends WatchOptions {
  /** Hears of each new state. */
  readonly onState?: ((state: WatchState) => void) | undefined;
}

export interface MirrorOptions extends WatchOptions {
  /** 100,000 by default. More keys end the mirror with `too-large`. */
  readonly keysMax?: number;
}

// Answers.

export interface Found<T> {
  readonly value: T;
  readonly contentType: string;
  readonly etag: string;
  readonly token: string;
  /** Over 1 when writes did not know of each other: one of them is shown. */
  readonly siblings: number;
  /** Undefined when it stays. */
  readonly expiresInMs: number | undefined;
  /** The base URL of the node that answered. */
  readonly node: string;
}

export interface Receipt {
  readonly key: string;
  /** Nodes that are known to hold it. */
  readonly copies: number;
  readonly token: string;
  readonly etag: string | undefined;
}

export interface Incremented {
  readonly key: string;
  /** As the node shows it now; undefined when it is gone already. */
  readonly value: number | undefined;
  /** Nodes that are known to hold it. */
  readonly copies: number;
  readonly token: string | undefined;
  readonly etag: string | undefined;
}

export interface Entry<T, K extends string = string> {
  readonly key: K;
  /** Undefined when the list is without values. */
  readonly value: T | undefined;
  readonly contentType: string;
  readonly bytes: number;
  readonly siblings: number;
  readonly expiresInMs: number | undefined;
  readonly etag: string | undefined;
  readonly token: string | undefined;
}

/** `reset`: what was missed is not known, for instance because another node answers now; whoever keeps a copy lists the keys anew. */
export type Change<T, K extends string = string> =
  | {
      readonly kind: "put";
      readonly key: K;
      /** Undefined for a value over 1 MiB: read it. */
      readonly value: T | undefined;
      readonly contentType: string;
      readonly token: string;
    }
  | { readonly kind: "delete" | "expire"; readonly key: K; readonly token: string }
  | { readonly kind: "reset" };

export interface Watch<T, K extends string = string> extends AsyncIterable<Change<T, K>> {
  /** Resolves when the node watches: what is written from then on is told. */
  readonly opened: Promise<void>;
  close(): void;
}

/**
 * `behind`: the node hears half of the nodes or fewer, so that much of what is written elsewhere may be missing, and no better one answers.
 * `reconnecting`: no node is watched at the moment.
 */
export type WatchState = "connecting" | "live" | "behind" | "reconnecting" | "closed";

export interface LiveWatch<T, K extends string = string> extends Watch<T, K> {
  /** A break is noticed by whoever reads the changes. */
  readonly state: WatchState;
  /** The base URL of the node that is watched, or was last. */
  readonly node: string | undefined;
}

/** A map that only the nodes change. Its order means nothing. */
export interface Mirror<T, K extends string = string> extends ReadonlyMap<string, T> {
  entries(): MapIterator<[K, T]>;
  keys(): MapIterator<K>;
  [Symbol.iterator](): MapIterator<[K, T]>;
  /** Resolves when all keys are in it for the first time. */
  readonly ready: Promise<void>;
  /** `live`: it shows what its node holds. Otherwise it may be behind, in the ways of a watch. */
  readonly state: WatchState;
  /** Why it has ended by itself; undefined as long as it has not. */
  readonly failure: unknown;
  /** Calls the listener after each change of what it shows, or of its state. Returns how to stop. */
  subscribe(listener: () => void): () => void;
  close(): void;
}

/** One of several values of a key, which were written without knowledge of each other. */
export interface Sibling<T> {
  readonly value: T;
  readonly contentType: string;
  /** Names the write that it came by. */
  readonly dot: string;
  /** The name of the node that took the write. */
  readonly writtenAt: string;
  /** When, by the clocks of the nodes: ISO 8601. */
  readonly time: string;
  /** Undefined when it stays. */
  readonly expiresInMs: number | undefined;
}

export interface Conflict<K extends string = string> {
  readonly key: K;
  /** How many different values it holds. */
  readonly siblings: number;
  /** The merge policy that makes or chooses what the key shows. */
  readonly rule: string;
  /** Names all of them: a write with it replaces them. */
  readonly token: string;
}

export interface NodeState {
  /** The base URL at which it answered. */
  readonly node: string;
  readonly name: string;
  readonly version: string;
  /** It has met its peers, or waited long enough for them. */
  readonly ready: boolean;
  readonly keys: number;
  /** Equal on all nodes that hold the same data. */
  readonly hash: string;
  readonly peers: readonly PeerState[];
  /** What a person has to decide or to mend. */
  readonly attention: readonly string[];
  /** Which keys have which merge policy: the longest prefix counts. Undefined when an older node does not say. */
  readonly merge: readonly { readonly prefix: string; readonly policy: string }[] | undefined;
}

export interface PeerState {
  readonly name: string;
  readonly address: string;
  readonly status: "unknown" | "alive" | "suspect" | "dead";
  /** Undefined before the first comparison. */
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
  /** False for a deletion or a touch that found nothing. */
  readonly changed: boolean;
  readonly token: string;
  readonly etag?: string;
}

interface PutOne<K, V> {
  readonly key: K;
  readonly value: V;
  /** Milliseconds until the value is gone. */
  readonly ttlMs?: number | undefined;
  /** Of bytes or of a text. */
  readonly contentType?: string | undefined;
}

export type PutEntry<S = Record<string, unknown>> = { [K in Key<S>]: PutOne<K, S[K]> }[Key<S>];

// Parts of a value.

export type ElementOf<V> = V extends readonly (infer E)[] ? E : unknown;

/** A property that is given as undefined is taken out. */
export type PatchOf<V> = { readonly [P in keyof V]?: V[P] | undefined };

// Calls.

/**
 * Everything rejects with ClientError, or with the reason of the signal.
 *
 * Calls for many keys have two forms. Without a type in angle brackets the schema says what the keys hold that begin with the prefix; with one,
 * `list<User>(…)`, the program does.
 */
export interface Calls<S> {
  /** Undefined when the key is not there. */
  get<T = Unset, const K extends Key<S> = Key<S>>(key: K, options?: ReadOptions): Promise<Value<S, K, T> | undefined>;
  /** The value and what there is to say of it. */
  read<T = Unset, const K extends Key<S> = Key<S>>(key: K, options?: ReadOptions): Promise<Found<Value<S, K, T>> | undefined>;
  /** Resolves when it is on the disk of the node, and on as many others as asked for. */
  put<const K extends Key<S>>(key: K, value: S[K], options?: PutOptions): Promise<Receipt>;
  /** False when the key was not there. */
  delete(key: Key<S>, options?: WriteOptions): Promise<boolean>;
  /** The values stay, and expire after so many milliseconds, or never. False when the key was not there. */
  touch(key: Key<S>, ttlMs: number | undefined, options?: ConditionOptions): Promise<boolean>;
  /** Adds a whole number; what is added at all nodes adds up. After a lost answer it is not tried again: it would count twice. */
  increment(key: Key<S>, by?: number, options?: IncrementOptions): Promise<Incremented>;
  /** Durable on one node all together, or not at all. */
  batch(operations: readonly (BatchOperation<S> | IncrementOperation<Key<S>>)[], options?: CopiesOptions): Promise<readonly BatchResult[]>;
  /** Keys in the order of their bytes, or from the last one back, fetched page by page. */
  list<const P extends string, K extends KeysWith<S, P>, T = S[K]>(options?: Prefixed<RangeOptions, P>): AsyncIterable<Entry<T, K>>;
  list<T>(options?: RangeOptions): AsyncIterable<Entry<T, Key<S>>>;
  /** What changes at a node, from now on. Goes on after a break, and at another node when this one is gone or cut off from the others. */
  watch<const P extends string, K extends KeysWith<S, P>, T = S[K]>(options?: Prefixed<WatchOptions, P>): Watch<T, K>;
  watch<T>(options?: WatchOptions): Watch<T, Key<S>>;
}

export interface ManyCalls<S = Record<string, unknown>> {
  /** The values in the order of the keys; undefined where there is none. */
  getMany<T = Unset, const K extends Key<S> = Key<S>>(keys: readonly K[], options?: CallOptions): Promise<(Value<S, K, T> | undefined)[]>;
  /** A thousand at a time become durable together, or not at all. When it rejects, those before may be stored. */
  putMany(entries: readonly PutEntry<S>[], options?: CopiesOptions): Promise<readonly BatchResult[]>;
  /** These keys, or all that begin with a prefix. Resolves with how many were there. */
  deleteMany(keys: readonly Key<S>[] | { readonly prefix: string }, options?: CopiesOptions): Promise<number>;
  /** Keys as paths: the folders at this level. `list` with the same prefix and separator has the keys beside them. */
  folders(options?: FolderOptions): Promise<string[]>;
}

/** Each resolves with false when there was nothing to change. */
export interface PartCalls<S> {
  /** Puts elements into a set, an array whose order means nothing. */
  add<const K extends Key<S>>(key: K, elements: readonly ElementOf<S[K]>[], options?: PartOptions): Promise<boolean>;
  /** Takes elements out of a set. */
  remove<const K extends Key<S>>(key: K, elements: readonly ElementOf<S[K]>[], options?: PartOptions): Promise<boolean>;
  /** Sets properties of an object, and takes out those that are undefined. */
  patch<const K extends Key<S>>(key: K, changes: PatchOf<S[K]>, options?: PartOptions): Promise<boolean>;
}

export interface ConflictCalls<S> {
  /** The different values of a key that holds several, the one first that `get` shows. Empty when there is one, or none. */
  siblings<T = Unset, const K extends Key<S> = Key<S>>(key: K, options?: CallOptions): Promise<readonly Sibling<Value<S, K, T>>[]>;
  /** The keys that hold several values. It costs what it finds, however many keys there are. */
  conflicts<const P extends string, K extends KeysWith<S, P>>(options?: Prefixed<CallOptions, P>): AsyncIterable<Conflict<K>>;
  /**
   * Writes what `choose` makes of the values in the place of just these; what has come since stays beside it. It expires when the last of them
   * would have, and one of them that is chosen keeps its content type. Undefined, and nothing is chosen, when the key holds one value or none.
   */
  resolve<const K extends Key<S>>(
    key: K,
    choose: (values: readonly S[K][], siblings: readonly Sibling<S[K]>[]) => S[K] | Promise<S[K]>,
    options?: Omit<PutOptions, "token" | "ifAbsent" | "ifMatch">,
  ): Promise<Receipt | undefined>;
}

export interface Connection<S = Record<string, unknown>> extends Calls<S>, ManyCalls<S>, PartCalls<S>, ConflictCalls<S> {
  watch<const P extends string, K extends KeysWith<S, P>, T = S[K]>(options?: Prefixed<LiveWatchOptions, P>): LiveWatch<T, K>;
  watch<T>(options?: LiveWatchOptions): LiveWatch<T, Key<S>>;
  /** The keys of a prefix as a map that follows what changes. */
  mirror<const P extends string, K extends KeysWith<S, P>, T = S[K]>(options?: Prefixed<MirrorOptions, P>): Mirror<T, K>;
  mirror<T>(options?: MirrorOptions): Mirror<T, Key<S>>;
  /** How the node is that answers, and whom it hears. */
  status(options?: CallOptions): Promise<NodeState>;
  /**
   * Calls that see what earlier calls of the same session have seen and written, whichever node answers: a node that is behind catches up
   * first, or another one is asked, or the call is refused as `behind`. Lists and watches have no such promise.
   */
  session(state?: SessionState): Session<S>;
}

export interface Session<S = Record<string, unknown>> extends Calls<S>, ManyCalls<S>, PartCalls<S> {
  /** What the session has seen, to go on with elsewhere: JSON. */
  save(): SessionState;
}

/** How a session is kept between processes: by key, what it has seen last. */
export type SessionState = Readonly<Record<string, SeenOfKey>>;

export interface SeenOfKey {
  readonly token: string;
  /** The key was gone after that. */
  readonly gone?: boolean | undefined;
}
