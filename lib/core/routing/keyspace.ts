/**
 * All keys of the cluster, wherever they are stored. Every protocol handler reads and writes through it.
 *
 * This node is one source among others, but it answers reads at once, without a promise.
 */
import { ConcordError } from "../errors.ts";
import type { KvCountOptions, KvHolder, KvListing, KvListOptions, KvReceipt, KvValue, KvWhy } from "../interface/kv.ts";
import { toKeyOperation, type KeyOperation, type LocalKv } from "../interface/operation.ts";
import {
  andThen,
  isInEtcd,
  type Gate,
  type KeyRouter,
  type KeyWatcher,
  type MaybePromise,
  type Outage,
  type RemoteListing,
  type RemoteRangeOptions,
} from "../interface/remote.ts";
import { THIS_PROCESS, type Requester } from "../interface/requester.ts";
import { isPlainWrite, type FirstCopy } from "./first-copy.ts";
import { openGate } from "./local-source.ts";
import {
  countAll,
  createPager,
  drawKey,
  listAll,
  unlessUnavailable,
  type BetweenSteps,
  type DrawOptions,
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

const NO_KEYS: readonly string[] = [];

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
  /** Set on a node that has started without its data. Only `kv` and `copy` use keys that it has not fetched. */
  readonly firstCopy: FirstCopy | undefined;

  /** `routers` are in order of precedence. Once `stopping` has aborted, this node rejects writes to its keys. */
  constructor(kv: LocalKv, routers: readonly KeyRouter[] = [], stopping?: AbortSignal, firstCopy?: FirstCopy) {
    this.firstCopy = firstCopy;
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

  /** Whether `write` passes the operations to this node before it returns. */
  areLocal(operations: readonly KeyOperation[]): boolean {
    if (this.firstCopy?.isIncomplete === true && operations.some(({ key }) => this.lacks(key))) return false;
    return this.storesAll || operations.every(({ key }) => this.isLocal(key));
  }

  /** Whether this node must fetch the key from a peer before it uses it. */
  lacks(key: string): boolean {
    return this.firstCopy?.lacks(key) === true && this.isLocal(key);
  }

  /** Undefined if this node lacks none of the keys. */
  fetchLacking(keys: readonly string[]): Promise<void> | undefined {
    const lacking = this.firstCopy?.isIncomplete === true ? keys.filter((key) => this.lacks(key)) : NO_KEYS;
    return lacking.length === 0 ? undefined : this.firstCopy!.fetch(lacking);
  }

  /** Like `fetchLacking`, but also resolves if no source answers. */
  fetchIfPossible(keys: readonly string[]): Promise<void> | undefined {
    return this.fetchLacking(keys)?.catch(() => undefined);
  }

  get(key: string): MaybePromise<KvValue | undefined> {
    if (this.gate.isOpen && this.isLocal(key) && !this.lacks(key)) return this.kv.get(key);
    return andThen(this.reader([key]), (reader) => reader.get(key));
  }

  /** Makes the keys readable. Those of one source are read at one instant, as far as its limits allow. */
  reader(keys: readonly string[], options: FetchOptions = {}): MaybePromise<KeyReader> {
    return andThen(this.fetchLacking(keys), () => this.readerOfHeld(keys, options));
  }

  /** Like `reader`, but a node that is being filled reads what it has. */
  readerOfHeld(keys: readonly string[], options: FetchOptions): MaybePromise<KeyReader> {
    const needsPeers = (options.copies ?? 1) > 1 || options.tokens?.some((token) => token !== undefined) === true;
    const isLive = !needsPeers && this.gate.isOpen && keys.every((key) => this.isLocal(key));
    return isLive ? this.kv : fetchKeys(this.gate.isOpen ? this.kv : undefined, this.sources, keys, options);
  }

  /** Rejects with `cross-slot` if keys that must change together cannot. */
  write(operations: readonly KeyOperation[], options: RoutedWriteOptions): Promise<KvReceipt> {
    const write = () => (this.storesAll ? this.kv.apply(operations, options) : writeRouted(this.sources, operations, options));
    const admit = () => this.admitting(options.client, write);
    return this.#fetchFor(operations)?.then(admit) ?? admit();
  }

  /** Like one `write` for each operation. After a source has failed, its remaining operations get the same error and are not sent. */
  writeEach(operations: readonly KeyOperation[], options: RoutedWriteOptions): Promise<Rejections> {
    const write = () => this.admitting(options.client, () => writeEach(this.sources, operations, options));
    return this.#fetchFor(operations)?.then(write) ?? write();
  }

  /** Runs a client's write unless it is too old. A primary's gate asks by itself, after the write has waited for a primary. */
  admitting<T>(client: Requester, write: () => T): T | Promise<Awaited<T>> {
    const admitted = this.gate.isOpen ? client.admitWrite() : undefined;
    return admitted === undefined ? write() : (admitted.then(write) as Promise<Awaited<T>>);
  }

  list(options: RemoteRangeOptions, onUnavailable?: OnUnavailable): MaybePromise<RemoteListing> {
    const none: RemoteListing = { entries: [], cursor: undefined };
    return this.#overAll(options, () =>
      listAll(this.sources, options, (source) => unlessUnavailable(source, source.list(options), none, onUnavailable)),
    );
  }

  /** For reading many pages in ascending order. */
  pager(options: PagerOptions): Pager {
    const nextPage = createPager(this.sources, options);
    return () => this.#overAll(options, nextPage);
  }

  conflicts(options: KvListOptions): MaybePromise<KvListing> {
    return this.#overAll(options, () => listAll(this.sources, options, (source) => source.conflicts(options)));
  }

  async count(options: KvCountOptions, between: BetweenSteps, onUnavailable?: OnUnavailable): Promise<Total> {
    return this.#overAll(options, () => countAll(this.sources, options, between, onUnavailable));
  }

  async draw(options: DrawOptions, between: BetweenSteps): Promise<string | undefined> {
    return this.#overAll(options, () => drawKey(this.sources, options, between));
  }

  async why(key: string): Promise<KvWhy> {
    return andThen(this.fetchLacking([key]), () => followMoves(() => this.sources.of(key).why(key)));
  }

  holders(key: string): Promise<KvHolder[]> {
    return followMoves(() => this.sources.of(key).holders(key));
  }

  /** Returns a function that stops watching. */
  watch(prefix: string, watcher: KeyWatcher): () => void {
    const outages: (Outage | undefined)[] = [];
    const watcherAt = (at: number): KeyWatcher => ({
      onEvent: (event) => watcher.onEvent(event),
      onGap: () => watcher.onGap(),
      ...(watcher.onStarting && { onStarting: (started) => watcher.onStarting!(started) }),
      onOutage(outage) {
        outages[at] = outage;
        watcher.onOutage?.(outages.find((one) => one !== undefined));
      },
    });
    const stops = [this.gate, ...this.sources.routersFor(prefix)].map((one, at) => one.watch(prefix, watcherAt(at + 1)));
    // This outage affects all keys, so it comes first.
    if (this.firstCopy !== undefined) stops.push(this.firstCopy.watch(watcherAt(0)));
    return () => stops.forEach((stop) => stop());
  }

  /** Undefined if this node lacks none of the keys. A write replaces only the values that it has seen, so even a plain one fetches. */
  #fetchFor(operations: readonly KeyOperation[]): Promise<unknown> | undefined {
    if (this.firstCopy?.isIncomplete !== true) return undefined;
    const keysOf = (isPlain: boolean) => operations.filter((one) => isPlainWrite(one) === isPlain).map(({ key }) => key);
    const fetches = [this.fetchLacking(keysOf(false)), this.fetchIfPossible(keysOf(true))].filter((fetch) => fetch !== undefined);
    return fetches.length === 0 ? undefined : Promise.all(fetches);
  }

  /** Runs a list or a count, which needs all keys with its prefix. */
  #overAll<T>({ prefix = "" }: { readonly prefix?: string }, run: () => MaybePromise<T>): MaybePromise<T> {
    const isPartial = this.firstCopy?.isIncomplete === true && this.sources.covering(prefix).includes(this.sources.local);
    return isPartial ? this.firstCopy.completed().then(() => followMoves(run)) : followMoves(run);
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
        kv.watch(
          prefix,
          (event) => {
            if (!isInEtcd(this.sources.of(event.key))) listener(event);
          },
          only,
        ),
      apply,
      write: async (operations, options) => apply(operations.map(toKeyOperation), options),
    };
  }
}
