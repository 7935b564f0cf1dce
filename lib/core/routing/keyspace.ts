/**
 * All keys of the cluster, wherever they are stored. Every protocol handler reads and writes through it.
 *
 * Reads of local keys return at once, without a promise. On a node that stores every key, each method only calls the node's `Kv`.
 */
import type { Kv, KvCountOptions, KvListing, KvListOptions, KvOperation, KvValue, SeparateWrites } from "../interface/kv.ts";
import type { AsyncKv, KeyRouter, KeyWatcher, RemoteKv, RemoteListing, RemoteRangeOptions, RemoteReceipt } from "../interface/remote.ts";
import { localSource } from "./local-source.ts";
import { countAll, createPager, listAll, type BetweenSteps, type Pager, type Total } from "./routed-lists.ts";
import { fetchKeys, refreshKeys, type FetchOptions, type KeyReader } from "./routed-reads.ts";
import { writeEachRouted, writeRouted, type RoutedWriteOptions } from "./routed-writes.ts";

export type MaybePromise<T> = T | Promise<T>;

/** Continues at once with a value, or later with the result of a promise. */
export function andThen<T, U>(value: MaybePromise<T>, next: (value: T) => MaybePromise<U>): MaybePromise<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}

export class Keyspace implements SeparateWrites {
  /** Undefined if this node stores every key. */
  readonly router: KeyRouter | undefined;
  readonly #kv: Kv & Partial<SeparateWrites>;
  readonly #local: AsyncKv;

  constructor(kv: Kv & Partial<SeparateWrites>, router?: KeyRouter) {
    this.router = router;
    this.#kv = kv;
    this.#local = localSource(kv);
  }

  /** The source of the key; undefined if this node stores it. */
  route(key: string): RemoteKv | undefined {
    return this.router?.route(key);
  }

  areLocal(operations: readonly { readonly key: string }[]): boolean {
    return this.router === undefined || operations.every(({ key }) => this.route(key) === undefined);
  }

  /** The source of the key, or this node. */
  holderOf(key: string): AsyncKv {
    return this.route(key) ?? this.#local;
  }

  get(key: string): MaybePromise<KvValue | undefined> {
    return this.route(key) === undefined ? this.#kv.get(key) : andThen(this.reader([key]), (reader) => reader.get(key));
  }

  /** Makes the keys readable. Those of one source are read at one instant, as far as its limits allow. */
  reader(keys: readonly string[], options: FetchOptions = {}): MaybePromise<KeyReader> {
    const { router } = this;
    if (router === undefined) return refreshKeys(this.#kv, keys, options)?.then(() => this.#kv) ?? this.#kv;
    const isPlain = (options.copies ?? 1) === 1 && options.tokens?.some((token) => token !== undefined) !== true;
    return isPlain && keys.every((key) => router.route(key) === undefined) ? this.#kv : fetchKeys(this.#kv, router, keys, options);
  }

  /** Local operations reach the node before this returns. Rejects with `cross-slot` if keys that must change together cannot. */
  write(operations: readonly KvOperation[], options: RoutedWriteOptions = {}): Promise<RemoteReceipt> {
    const { router } = this;
    if (router !== undefined) return writeRouted({ router, local: this.#local }, operations, options);
    return this.#kv.write(operations, options);
  }

  writeEach(operations: readonly KvOperation[]): ReturnType<SeparateWrites["writeEach"]> {
    const { router = ALL_LOCAL } = this;
    if (this.router === undefined && this.#kv.writeEach !== undefined) return this.#kv.writeEach(operations);
    return writeEachRouted({ router, local: this.#local }, operations);
  }

  list(options: RemoteRangeOptions): MaybePromise<RemoteListing> {
    return this.router === undefined ? this.#kv.list(options) : listAll(this.#kv, this.router, options, (source) => source.list(options));
  }

  /** For reading many pages in ascending order. */
  pager(options: KvListOptions): Pager {
    return createPager(this.#kv, this.router, options);
  }

  conflicts(options: KvListOptions): MaybePromise<KvListing> {
    const { router } = this;
    return router === undefined ? this.#kv.conflicts(options) : listAll(this.#kv, router, options, (source) => source.conflicts(options));
  }

  count(options: KvCountOptions, between: BetweenSteps): Promise<Total> {
    return countAll(this.#kv, this.router, options, between);
  }

  /** Returns a function that stops watching. */
  watch(prefix: string, watcher: KeyWatcher): () => void {
    const stops = [this.#kv.watch(prefix, (event) => watcher.onEvent(event)), this.router?.watch(prefix, watcher)];
    return () => stops.forEach((stop) => stop?.());
  }
}

const ALL_LOCAL: KeyRouter = { route: () => undefined, sources: () => [], watch: () => () => undefined };
