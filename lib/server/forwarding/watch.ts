/**
 * Follows the changes of the partitions that this node does not serve. Each partition is followed at one server, so a change is reported
 * once. The copies of a partition receive changes at different times, so every change of that server is a gap.
 */
import type { Partition } from "../../core/data/placement.ts";
import type { KeyWatcher } from "../../core/interface/remote.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Notice } from "./calls.ts";
import { ForwardingPeer } from "./peer.ts";
import type { RingServers } from "./ring-servers.ts";
import type { Server } from "./servers.ts";
import { receivedValue } from "./values.ts";

export interface WatchDeps {
  readonly stores: PartitionStores;
  readonly servers: RingServers;
  /** The partitions that may hold keys with the prefix. */
  readonly partitions: () => readonly Partition[];
  readonly prefix: string;
  readonly watcher: KeyWatcher;
}

/** A watch at one peer. */
interface Subscription {
  cancel: (() => void) | undefined;
}

/** The pause before a partition without a server is tried again. */
const RETRY_MS = 250;

export class RingWatch {
  readonly #deps: WatchDeps;
  /** Where each partition's changes come from. A partition that is missing has no server at present. */
  readonly #origins = new Map<Partition, Subscription | "here">();
  readonly #subscriptions = new Set<Subscription>();
  /** The peers that have failed since the last pause. */
  readonly #skipped = new Set<Server>();
  #retry: NodeJS.Timeout | undefined;
  #isUpdating = false;
  #isStopped = false;

  constructor(deps: WatchDeps) {
    this.#deps = deps;
    for (const partition of deps.partitions()) if (deps.stores.isServing(partition)) this.#origins.set(partition, "here");
    const started = this.#update(deps.watcher.onStarting !== undefined);
    deps.watcher.onStarting?.(started);
  }

  /** Call when the routes have changed. */
  onRoutes(): void {
    this.#skipped.clear();
    void this.#update();
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#retry);
    this.#origins.clear();
    this.#cancelUnused();
  }

  /** Finds a server for each partition that needs one, and then reports one gap for all of them. */
  async #update(isStart = false): Promise<void> {
    if (this.#isUpdating) return;
    this.#isUpdating = true;
    let hasGap = false;
    while (!this.#isStopped) {
      hasGap = this.#followLocalPartitions() || hasGap;
      const missing = this.#deps.partitions().filter((partition) => !this.#origins.has(partition));
      const groups = [...this.#deps.servers.group(missing, this.#skipped)];
      const begun = groups.flatMap(([peer, partitions]) => (peer instanceof ForwardingPeer ? this.#subscribe(peer, partitions) : []));
      if (begun.length === 0) {
        if (missing.length > 0) this.#retryLater();
        break;
      }
      hasGap = (await Promise.all(begun)).includes(true) || hasGap;
    }
    this.#isUpdating = false;
    this.#cancelUnused();
    if (hasGap && !isStart && !this.#isStopped) notify(() => this.#deps.watcher.onGap());
  }

  /** Returns true if a partition has arrived here. The node's own `Kv` reports its changes from then on. */
  #followLocalPartitions(): boolean {
    let hasArrived = false;
    for (const partition of this.#deps.partitions()) {
      const isHere = this.#deps.stores.isServing(partition);
      const wasHere = this.#origins.get(partition) === "here";
      if (isHere) this.#origins.set(partition, "here");
      else if (wasHere) this.#origins.delete(partition);
      hasArrived ||= isHere && !wasHere;
    }
    return hasArrived;
  }

  /** Resolves with true if the peer now reports the partitions. */
  async #subscribe(peer: ForwardingPeer, partitions: readonly Partition[]): Promise<boolean> {
    const { stores, prefix, watcher } = this.#deps;
    const subscription: Subscription = { cancel: undefined };
    const isOrigin = (partition: Partition): boolean => this.#origins.get(partition) === subscription;
    const drop = (some: readonly Partition[]): void => {
      const dropped = some.filter(isOrigin);
      for (const partition of dropped) this.#origins.delete(partition);
      if (dropped.length === 0) return;
      this.#skipped.add(peer);
      void this.#update();
    };
    const onNotice = (notice: Notice): void => {
      if (notice.kind !== "event") return drop(notice.kind === "moved" ? notice.partitions : partitions);
      const { partition, event } = notice;
      if (!isOrigin(partition) || stores.isServing(partition)) return;
      notify(() => watcher.onEvent({ ...event, value: event.value && receivedValue(event.value) }));
    };
    for (const partition of partitions) this.#origins.set(partition, subscription);
    try {
      const call = { method: "watch", prefix, scope: { partitions, total: stores.partitions } } as const;
      subscription.cancel = await peer.begin(call, { onNotice, onLost: () => drop(partitions) });
      this.#subscriptions.add(subscription);
      return true;
    } catch {
      // Whatever the reason, the next server is tried, and this one again later.
      drop(partitions);
      return false;
    }
  }

  #cancelUnused(): void {
    const used = new Set(this.#origins.values());
    for (const subscription of this.#subscriptions) {
      if (used.has(subscription)) continue;
      this.#subscriptions.delete(subscription);
      subscription.cancel?.();
    }
  }

  #retryLater(): void {
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => this.onRoutes(), RETRY_MS).unref();
  }
}

/** A watcher's exception must not end the session. It is reported to the embedding program, as with local changes. */
function notify(call: () => void): void {
  try {
    call();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}
