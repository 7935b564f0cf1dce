/** Answers calls from the partitions of this node. It never forwards: for any other partition it throws `elsewhere`. */
import { setImmediate } from "node:timers/promises";
import type { NodeKv } from "../../cluster/node/kv.ts";
import { keyToBytes } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError } from "../../core/errors.ts";
import type { KvCount, KvCountOptions } from "../../core/interface/kv.ts";
import { toKeyOperation } from "../../core/interface/operation.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import { keepPage } from "../../core/routing/kept-pages.ts";
import type { Assembled } from "../parts.ts";
import type { KeyCall, ResultOf, Scope, WatchCall } from "./calls.ts";
import { mapListing, mapReceipt, mapSnapshot, mapWhy, sentValue, type SentEvent } from "./values.ts";

export interface HolderDeps {
  readonly stores: PartitionStores;
  readonly kv: NodeKv;
}

export interface HolderWatcher {
  onEvent(partition: Partition, event: SentEvent): void;
  onMoved(partitions: readonly Partition[]): void;
}

/** A larger collection is left out of its events, as it is in those of /v1/watch. */
const EVENT_COLLECTION_BYTES_MAX = 4_096;

/** One call counts for this long, in steps. */
const COUNT_MS = 50;

export class Holder {
  readonly #deps: HolderDeps;
  readonly #watches = new Map<HolderWatcher, Set<Partition>>();
  #node: Assembled | undefined;

  constructor(deps: HolderDeps) {
    this.#deps = deps;
  }

  /** Call before the first `run`. */
  start(node: Assembled): void {
    this.#node = node;
  }

  /** `signal` ends a blocking command. */
  run<C extends KeyCall>(call: C, signal?: AbortSignal): Promise<ResultOf<C>> {
    return this.#run(call, signal) as Promise<ResultOf<C>>;
  }

  /** Returns a function that stops watching. Throws `elsewhere`. */
  watch({ scope, prefix }: WatchCall, watcher: HolderWatcher): () => void {
    const { kv, stores } = this.#deps;
    kv.stores.serving(this.#partitionsOf(scope));
    const partitions = new Set(scope.partitions);
    this.#watches.set(watcher, partitions);
    const stop = kv.watch(prefix, ({ kind, key, value, token }) => {
      const partition = stores.partitionOf(keyToBytes(key));
      if (!partitions.has(partition)) return;
      watcher.onEvent(partition, { kind, key, token, value: value && sentValue(value, EVENT_COLLECTION_BYTES_MAX) });
    });
    return () => {
      stop();
      this.#watches.delete(watcher);
    };
  }

  /** Call when the partitions of this node may have changed. */
  onRoutes(): void {
    for (const [watcher, partitions] of this.#watches) {
      const moved = [...partitions].filter((partition) => !this.#deps.stores.isServing(partition));
      for (const partition of moved) partitions.delete(partition);
      if (moved.length > 0) watcher.onMoved(moved);
    }
  }

  async #run(call: KeyCall, signal: AbortSignal | undefined): Promise<ResultOf<KeyCall>> {
    const { keyspace, runner } = this.#node!;
    const { local } = keyspace.sources;
    switch (call.method) {
      case "read":
        return mapSnapshot(await local.read(call.keys, call.options), sentValue);
      case "write": {
        const target = call.options.isLeftover === true ? { write: this.#deps.kv.apply } : local;
        return mapReceipt(await target.write(call.operations.map(toKeyOperation), call.options), sentValue);
      }
      case "commands":
        return runner.runForwarded(call.request, call.mayBlock ? signal : undefined);
      case "why":
        return mapWhy(await local.why(call.key), sentValue);
      case "holders":
        return local.holders(call.key);
      case "list":
      case "conflicts": {
        const page = this.#deps.kv.within(this.#partitionsOf(call.scope))[call.method](call.options);
        return mapListing(keepPage(page), (value) => sentValue(value, call.options.omitsMembers === true ? -1 : Infinity));
      }
      case "count":
        return this.#count(call.scope, call.options);
    }
  }

  async #count(scope: Scope, options: KvCountOptions): Promise<KvCount> {
    const counted = this.#deps.kv.within(this.#partitionsOf(scope));
    const endMs = performance.now() + COUNT_MS;
    let { count, next } = counted.count(options);
    while (next !== undefined && performance.now() < endMs) {
      await setImmediate();
      const step = counted.count({ ...options, start: next });
      count += step.count;
      next = step.next;
    }
    return { count, next };
  }

  #partitionsOf({ partitions, total }: Scope): readonly Partition[] {
    if (total === this.#deps.stores.partitions) return partitions;
    throw new ConcordError("elsewhere", `it has ${this.#deps.stores.partitions} partitions, not ${total}`);
  }
}
