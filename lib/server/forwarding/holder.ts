/** Answers calls from the keys of this node. It never forwards: for a key that another node decides, it throws `elsewhere`. */
import { setImmediate } from "node:timers/promises";
import type { NodeKv } from "../../cluster/kv/kv.ts";
import { keyToBytes } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError } from "../../core/errors.ts";
import { LARGE_COLLECTION_BYTES } from "../../core/interface/collections.ts";
import type { RankResult, RankOptions, KvValue } from "../../core/interface/kv.ts";
import { toKeyOperation } from "../../core/interface/operation.ts";
import type { Primary } from "../../core/interface/primary.ts";
import type { Source } from "../../core/interface/remote.ts";
import { THIS_PROCESS, type Requester } from "../../core/interface/requester.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import { keepPage } from "../../core/routing/kept-pages.ts";
import { localSource } from "../../core/routing/local-source.ts";
import type { Assembled } from "../parts.ts";
import { isWrite, type KeyCall, type ResultOf, type Scope, type WatchCall } from "./calls.ts";
import {
  mapListing,
  mapOutcome,
  mapReceipt,
  mapSnapshot,
  mapWhy,
  sentValue,
  withoutVersion,
  type SentEvent,
  type SentValue,
} from "./values.ts";

export interface HolderDeps {
  readonly stores: Pick<PartitionStores, "partitions" | "partitionOf" | "isServing">;
  readonly primary: Pick<Primary, "handOver"> | undefined;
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
  #node: (Assembled & { readonly local: Source }) | undefined;

  constructor(deps: HolderDeps) {
    this.#deps = deps;
  }

  /** Call before the first `run`. */
  start(node: Assembled): void {
    this.#node = { ...node, local: localSource(node.keyspace.kv) };
  }

  async run<C extends KeyCall>(call: C, client: Requester = THIS_PROCESS): Promise<ResultOf<C>> {
    const run = () => this.#run(call, client) as Promise<ResultOf<C>>;
    const { gate } = this.#node!.keyspace;
    if (call.method === "hand-over") return run();
    const result = await gate.pass(isWrite(call) ? client : "read", run);
    return call.method === "write" ? gate.withCopies(result as ResultOf<C> & { readonly copies: number }) : result;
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

  /** Call when another node has begun a poll. */
  onPoll(): void {
    this.#node?.runner.store.blocking.offerAgain();
  }

  /** Call when the partitions of this node may have changed. */
  onRoutes(): void {
    for (const [watcher, partitions] of this.#watches) {
      const moved = [...partitions].filter((partition) => !this.#deps.stores.isServing(partition));
      for (const partition of moved) partitions.delete(partition);
      if (moved.length > 0) watcher.onMoved(moved);
    }
  }

  async #run(call: KeyCall, { signal, isAway }: Requester): Promise<ResultOf<KeyCall>> {
    const { local, runner } = this.#node!;
    switch (call.method) {
      case "read":
        return mapSnapshot(await local.read(call.keys, call.options), senderFor(call.options));
      case "write": {
        const target = call.options.isLeftover === true ? { write: this.#deps.kv.apply } : local;
        return mapReceipt(await target.write(call.operations.map(toKeyOperation), call.options), sentValue);
      }
      case "commands":
        return runner.runForwarded(call.request, call.mayBlock ? signal : undefined, isAway);
      case "hand-over":
        if (this.#deps.primary === undefined) throw new ConcordError("elsewhere", "it runs without a primary");
        return this.#deps.primary.handOver(call.to);
      case "why":
        return mapWhy(await local.why(call.key), senderFor({ omitsLargeCollections: true }));
      case "holders":
        return local.holders(call.key);
      case "list":
      case "conflicts": {
        const page = this.#deps.kv.within(this.#partitionsOf(call.scope))[call.method](call.options);
        return mapListing(keepPage(page), senderFor(call.options));
      }
      case "changes": {
        const { feed } = this.#deps.kv;
        await feed.prepare(this.#partitionsOf(call.scope));
        const outcomes = feed.read(call.request, this.#partitionsOf(call.scope));
        return outcomes.map((outcome) => mapOutcome(outcome, senderFor({ omitsLargeCollections: true })));
      }
      case "count":
        return this.#count(call.scope, call.options);
    }
  }

  async #count(scope: Scope, options: RankOptions): Promise<RankResult> {
    const counted = this.#deps.kv.within(this.#partitionsOf(scope));
    if (options.rank !== undefined) return counted.count(options);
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

interface Omissions {
  readonly omitsMembers?: boolean | undefined;
  readonly omitsVersions?: boolean | undefined;
  readonly omitsLargeCollections?: boolean | undefined;
}

function senderFor({ omitsMembers, omitsVersions, omitsLargeCollections }: Omissions): (value: KvValue) => SentValue {
  if (omitsVersions === true) return withoutVersion;
  if (omitsMembers === true) return (value) => sentValue(value, -1);
  return (value) => sentValue(value, omitsLargeCollections === true ? LARGE_COLLECTION_BYTES - 1 : Infinity);
}
