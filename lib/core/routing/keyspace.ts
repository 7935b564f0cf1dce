/**
 * All keys of the cluster, wherever they are stored. Every protocol handler reads and writes through it.
 *
 * This node is one source among others, but it answers reads at once, without a promise.
 */
import { ConcordError } from "../errors.ts";
import type { KvCountOptions, KvHolder, KvListing, KvListOptions, KvReceipt, KvValue, KvWhy } from "../interface/kv.ts";
import { toKeyOperation, type KeyOperation, type LocalKv } from "../interface/operation.ts";
import {
  isLinearizable,
  type Gate,
  type KeyRouter,
  type KeyWatcher,
  type MaybePromise,
  type RemoteListing,
  type RemoteRangeOptions,
} from "../interface/remote.ts";
import { THIS_PROCESS } from "../interface/requester.ts";
import { openGate } from "./local-source.ts";
import {
  countAll,
  createPager,
  listAll,
  unlessUnavailable,
  type BetweenSteps,
  type OnUnavailable,
  type Pager,
  type PagerOptions,
  type Total,
} from "./routed-lists.ts";
import { fetchKeys, type FetchOptions, type KeyReader } from "./routed-reads.ts";
import { writeEach, writeRouted, type Rejections, type RoutedWriteOptions } from "./routed-writes.ts";
import { Sources } from "./sources.ts";
import { ElsewhereError, followMoves } from "./spread.ts";

export { andThen, type MaybePromise } from "../interface/remote.ts";

export class Keyspace {
  /** The keys of this node. It throws `elsewhere` for any other key, instead of reading it as absent or storing a second copy. */
  readonly kv: LocalKv;
  /** The same without a primary. With one, it reads this node's copy, which may lag or be unconfirmed, and writes at the primary. */
  readonly copy: LocalKv;
  readonly sources: Sources;
  readonly gate: Gate;
  /** One node at a time decides all ordinary keys for the cluster, and they move to the next one together. */
  readonly isOneServer: boolean;
  readonly takesPipelines: boolean;
  /** No key is ever stored elsewhere. Only for shortcuts: the general path must give the same result. */
  readonly storesAll: boolean;

  /** `routers` are in order of precedence. Once `stopping` has aborted, this node rejects writes to its keys. */
  constructor(kv: LocalKv, routers: readonly KeyRouter[] = [], stopping?: AbortSignal) {
    this.storesAll = routers.length === 0;
    this.kv = this.#guard(kv, stopping);
    this.takesPipelines = routers.some(({ takesPipelines }) => takesPipelines === true);
    const others = routers.filter((router) => router.gate === undefined);
    this.isOneServer = others.length < routers.length;
    this.gate = routers.find((router) => !others.includes(router))?.gate?.(this.kv) ?? openGate(this.kv);
    this.copy = this.isOneServer ? this.#withRoutedWrites(new Keyspace(kv, others).kv) : this.kv;
    this.sources = new Sources(this.gate.local, routers);
  }

  isLocal(key: string): boolean {
    return this.storesAll || this.sources.of(key) === this.sources.local;
  }

  areLocal(operations: readonly { readonly key: string }[]): boolean {
    return this.storesAll || operations.every(({ key }) => this.isLocal(key));
  }

  get(key: string): MaybePromise<KvValue | undefined> {
    if (this.gate.isOpen && this.isLocal(key)) return this.kv.get(key);
    return this.#fetch([key], {}).then((reader) => reader.get(key));
  }

  /** Makes the keys readable. Those of one source are read at one instant, as far as its limits allow. */
  reader(keys: readonly string[], options: FetchOptions = {}): MaybePromise<KeyReader> {
    const needsPeers = (options.copies ?? 1) > 1 || options.tokens?.some((token) => token !== undefined) === true;
    const isLive = !needsPeers && this.gate.isOpen && keys.every((key) => this.isLocal(key));
    return isLive ? this.kv : this.#fetch(keys, options);
  }

  /** Local operations reach the node before this returns. Rejects with `cross-slot` if keys that must change together cannot. */
  write(operations: readonly KeyOperation[], options: RoutedWriteOptions): Promise<KvReceipt> {
    return this.storesAll ? this.kv.apply(operations, options) : writeRouted(this.sources, operations, options);
  }

  /** Like one `write` for each operation. After a source has failed, its remaining operations get the same error and are not sent. */
  writeEach(operations: readonly KeyOperation[], options: RoutedWriteOptions): Promise<Rejections> {
    return writeEach(this.sources, operations, options);
  }

  list(options: RemoteRangeOptions, onUnavailable?: OnUnavailable): MaybePromise<RemoteListing> {
    const none: RemoteListing = { entries: [], cursor: undefined };
    return followMoves(() =>
      listAll(this.sources, options, (source) => unlessUnavailable(source, source.list(options), none, onUnavailable)),
    );
  }

  /** For reading many pages in ascending order. */
  pager(options: PagerOptions): Pager {
    const nextPage = createPager(this.sources, options);
    return () => followMoves(nextPage);
  }

  conflicts(options: KvListOptions): MaybePromise<KvListing> {
    return followMoves(() => listAll(this.sources, options, (source) => source.conflicts(options)));
  }

  count(options: KvCountOptions, between: BetweenSteps, onUnavailable?: OnUnavailable): Promise<Total> {
    return followMoves(() => countAll(this.sources, options, between, onUnavailable));
  }

  why(key: string): Promise<KvWhy> {
    return followMoves(() => this.sources.of(key).why(key));
  }

  holders(key: string): Promise<KvHolder[]> {
    return followMoves(() => this.sources.of(key).holders(key));
  }

  /** Returns a function that stops watching. */
  watch(prefix: string, watcher: KeyWatcher): () => void {
    const stops = [this.gate, ...this.sources.routersFor(prefix)].map((one) => one.watch(prefix, watcher));
    return () => stops.forEach((stop) => stop());
  }

  #fetch(keys: readonly string[], options: FetchOptions): Promise<KeyReader> {
    return fetchKeys(this.gate.isOpen ? this.kv : undefined, this.sources, keys, options);
  }

  #withRoutedWrites(own: LocalKv): LocalKv {
    const apply: LocalKv["apply"] = async (operations, options) => {
      const receipt = await this.write(operations, { ...options, client: THIS_PROCESS });
      // The caller reads this copy next. The write has succeeded even if it cannot be fetched.
      if (!this.areLocal(operations))
        await Promise.allSettled(operations.map(({ key }, at) => own.refresh(key, { copies: 1, token: receipt.tokens[at] })));
      return receipt;
    };
    return { ...own, apply, write: async (operations, options) => apply(operations.map(toKeyOperation), options) };
  }

  #guard(kv: LocalKv, stopping: AbortSignal | undefined): LocalKv {
    const local = (key: string): string => {
      if (!this.isLocal(key)) throw new ElsewhereError(key);
      return key;
    };
    const apply: LocalKv["apply"] = (operations, options) => {
      const remote = this.storesAll ? undefined : operations.find(({ key }) => !this.isLocal(key));
      if (remote !== undefined) return Promise.reject(new ElsewhereError(remote.key));
      if (stopping?.aborted === true) return Promise.reject(new ConcordError("stopping", "this node is stopping; ask another one"));
      return kv.apply(operations, options);
    };
    return {
      ...kv,
      get: (key) => kv.get(local(key)),
      getAt: (key, nowMs) => kv.getAt(local(key), nowMs),
      siblings: (key) => kv.siblings(local(key)),
      why: (key) => kv.why(local(key)),
      refresh: async (key, options) => kv.refresh(local(key), options),
      holders: async (key) => kv.holders(local(key)),
      // A node that joins late may bring keys under an agreed prefix. Their changes are not changes of the agreed keys.
      watch: (prefix, listener, only) =>
        kv.watch(prefix, (event) => void (isLinearizable(this.sources.of(event.key)) || listener(event)), only),
      apply,
      write: async (operations, options) => apply(operations.map(toKeyOperation), options),
    };
  }
}
