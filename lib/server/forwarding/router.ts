/** The ring's `KeyRouter`: a key is local if this node serves its partition (with --primary: is its preferred holder). */
import { keyToBytes } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import { userKeyOf } from "../../core/data/reserved-keys.ts";
import type { FeedSource } from "../../core/interface/feed.ts";
import type { KeyRouter, KeyWatcher, Source } from "../../core/interface/remote.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import { allPartitions, slotOf } from "../../core/partitions/slots.ts";
import { canForwardFeed } from "../../core/wire/release-14.ts";
import { ringFeedOf } from "./feed.ts";
import type { RingServers } from "./ring-servers.ts";
import { listCopies, sourceOf } from "./sources.ts";
import { RingWatch } from "./watch.ts";

/** A key's first braces with something between them. All keys that start with such a prefix have its slot. */
const WITH_TAG = /^[^{]*\{[^}]+\}/;

export class RingRouter implements KeyRouter {
  readonly #stores: PartitionStores;
  readonly #servers: RingServers;
  readonly #level: { readonly isCurrent: boolean };
  readonly #watches = new Set<RingWatch>();
  readonly #byPartition = new Map<Partition, Source>();
  /** The number of partitions that those sources were made for. A node without data may still change it. */
  #total = 0;
  /** The sources of the last list. A pager recognises them, and keeps what they have sent. */
  #listed = new Map<string, Source>();

  constructor(stores: PartitionStores, servers: RingServers, level: { readonly isCurrent: boolean }) {
    this.#level = level;
    this.#stores = stores;
    this.#servers = servers;
  }

  get takesPipelines(): boolean {
    return this.#servers.hasPrimaries;
  }

  route(key: string): Source | undefined {
    const partition = this.#stores.partitionOf(keyToBytes(key));
    if (this.#servers.isLocal(partition)) return undefined;
    if (this.#total !== this.#stores.partitions) this.#byPartition.clear();
    this.#total = this.#stores.partitions;
    return this.#byPartition.getOrInsertComputed(partition, () => this.#sourceOf([partition]));
  }

  sources(prefix: string): readonly Source[] {
    const total = this.#stores.partitions;
    const away = this.#partitionsOf(prefix).filter((partition) => this.covers() || !this.#stores.isServing(partition));
    const earlier = this.#listed;
    this.#listed = new Map();
    for (const partitions of this.#servers.group(away).values()) {
      const name = `${partitions.join()} of ${total}`;
      this.#listed.set(name, earlier.get(name) ?? this.#sourceOf(partitions));
    }
    return [...this.#listed.values()];
  }

  quorumList(prefix: string, copies: number, onTooFew: () => void): Source {
    const scope = { partitions: this.#partitionsOf(prefix), total: this.#stores.partitions };
    return { ...this.#sourceOf(scope.partitions), list: (options) => listCopies(this.#servers, scope, options, { copies, onTooFew }) };
  }

  feedOf(prefix: string): FeedSource {
    const scope = { partitions: this.#partitionsOf(prefix), total: this.#stores.partitions };
    return ringFeedOf(this.#servers, scope, canForwardFeed(this.#level));
  }

  /** The local store lists all partitions that it serves, also those for which another holder is preferred. */
  covers(): boolean {
    return this.#servers.forwardsOwn;
  }

  slotOf(key: string): number {
    return slotOf(userKeyOf(keyToBytes(key)));
  }

  watch(prefix: string, watcher: KeyWatcher): () => void {
    const partitions = (): Partition[] => this.#partitionsOf(prefix);
    const watch = new RingWatch({ stores: this.#stores, servers: this.#servers, partitions, prefix, watcher });
    this.#watches.add(watch);
    return () => {
      this.#watches.delete(watch);
      watch.stop();
    };
  }

  onRoutes(): void {
    for (const watch of this.#watches) watch.onRoutes();
  }

  stopWatching(): void {
    for (const watch of this.#watches) watch.stop();
  }

  #sourceOf(partitions: readonly Partition[]): Source {
    return sourceOf(this.#servers, { partitions, total: this.#stores.partitions }, "ring");
  }

  #partitionsOf(prefix: string): Partition[] {
    return WITH_TAG.test(prefix) ? [this.#stores.partitionOf(keyToBytes(prefix))] : allPartitions(this.#stores.partitions);
  }
}
