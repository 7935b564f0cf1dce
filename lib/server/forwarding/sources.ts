/** The primary, or some partitions of a ring, as a `Source`. It finds their servers anew for each call, so it stays valid while they move. */
import { toKvOperation } from "../../core/interface/operation.ts";
import type { Partition } from "../../core/data/placement.ts";
import type { KvCount, KvCountOptions } from "../../core/interface/kv.ts";
import type { Source, RemoteListing, RemoteRangeOptions } from "../../core/interface/remote.ts";
import { mergePages } from "../../core/routing/merged-pages.ts";
import { isElsewhere } from "../../core/routing/spread.ts";
import { DeliveryError } from "../../net/transport/once.ts";
import type { ForwardedWriteOptions, Scope } from "./calls.ts";
import type { Server, Servers } from "./servers.ts";
import { mapListing, mapReceipt, mapSnapshot, mapWhy, receivedValue } from "./values.ts";

/** Calls about keys need a scope of one partition. */
export function sourceOf(servers: Servers, scope: Scope, kind: "ring" | "primary"): Source {
  const { total } = scope;

  const list = async (method: "list" | "conflicts", options: RemoteRangeOptions): Promise<RemoteListing> => {
    const sent = await servers.cover(scope, (server, partitions) => server.run({ method, scope: { partitions, total }, options }));
    const pages = sent.map((page) => mapListing(page, receivedValue));
    return pages.length === 1 ? pages[0]! : mergePages(pages, options);
  };

  /** One cursor cannot continue the counts of several servers, so partitions that have drifted apart are counted to the end. */
  const countAt = async (server: Server, partitions: readonly Partition[], options: KvCountOptions): Promise<KvCount> => {
    let count = 0;
    let next = options.start;
    do {
      const step = await server.run({ method: "count", scope: { partitions, total }, options: { ...options, start: next } });
      count += step.count;
      next = step.next;
    } while (next !== undefined && partitions.length < scope.partitions.length);
    return { count, next };
  };

  return {
    kind,
    read: async (keys, options = {}) => mapSnapshot(await servers.call(scope, { method: "read", keys, options }), receivedValue),
    async write(operations, { copies = 1, local = false, withValues, isLeftover, client }: ForwardedWriteOptions = {}) {
      const call = {
        method: "write",
        operations: operations.map(toKvOperation),
        options: { copies, local, withValues, isLeftover },
      } as const;
      return mapReceipt(await servers.call(scope, call, client), receivedValue);
    },
    runCommands: (request, { isWrite, signal, client, hasScript = false }) =>
      servers.call(scope, { method: "commands", request, isWrite, hasScript, mayBlock: signal !== undefined }, client),
    hasLeftWrites: (withinMs) => servers.hasLeftWrites(scope.partitions[0]!, withinMs),
    why: async (key) => mapWhy(await servers.call(scope, { method: "why", key }), receivedValue),
    holders: (key) => servers.call(scope, { method: "holders", key }),
    list: (options) => list("list", options),
    conflicts: (options) => list("conflicts", options),
    async count(options) {
      if (options.rank !== undefined)
        return (
          await servers.cover(scope, (server, partitions) => server.run({ method: "count", scope: { partitions, total }, options }))
        )[0]!;
      const counts = await servers.cover(scope, (server, partitions) => countAt(server, partitions, options));
      return { count: counts.reduce((sum, { count }) => sum + count, 0), next: counts[0]!.next };
    },
  };
}

interface Quorum {
  readonly copies: number;
  readonly onTooFew: () => void;
}

/** One page of the keys that any of `copies` holders of each partition has. If a holder fails, the page is asked of the next. */
export async function listCopies(servers: Servers, scope: Scope, options: RemoteRangeOptions, quorum: Quorum): Promise<RemoteListing> {
  const failed = new Set<Server>();
  const ask = async (server: Server, partitions: readonly Partition[]): Promise<RemoteListing | undefined> => {
    try {
      return mapListing(await server.run({ method: "list", scope: { ...scope, partitions }, options }), receivedValue);
    } catch (error) {
      if (!isElsewhere(error) && !(error instanceof DeliveryError)) throw error;
      failed.add(server);
      return undefined;
    }
  };
  for (;;) {
    const asked = new Map<Server, Partition[]>();
    for (const partition of scope.partitions) {
      const holders = servers.allOf(partition).filter((server) => !failed.has(server));
      if (holders.length < quorum.copies) quorum.onTooFew();
      for (const server of holders.slice(0, quorum.copies)) asked.getOrInsert(server, []).push(partition);
    }
    const pages = await Promise.all(Array.from(asked, ([server, partitions]) => ask(server, partitions)));
    if (pages.every((page) => page !== undefined)) return mergePages(pages, options);
  }
}
