/** Chooses the node that answers for a partition, and goes on to the next one as long as that is safe. */
import type { Peer } from "../../cluster/replica/replica.ts";
import type { Ring } from "../../cluster/ring/ring.ts";
import type { Partition } from "../../core/data/placement.ts";
import { ConcordError } from "../../core/errors.ts";
import type { Requester } from "../../core/interface/requester.ts";
import { isElsewhere } from "../../core/routing/spread.ts";
import { COPIES_MAX } from "../../core/partitions/slots.ts";
import { DeliveryError, type OnceClient } from "../../net/transport/once.ts";
import { isWrite, type KeyCall, type ResultOf, type Scope } from "./calls.ts";
import type { Holder } from "./holder.ts";
import type { Lag } from "./lag.ts";
import { ForwardingPeer } from "./peer.ts";
import { preferredHolders } from "./preference.ts";
import { runOnce, Wakeups, type Server, type Servers } from "./servers.ts";

interface Written {
  readonly server: Server;
  readonly atMs: number;
  /** The time of the last write at any other server. */
  readonly elsewhereMs: number;
}

/** How long a call keeps trying while a node that is up has the partition, and while none has. */
const MOVING_MS = 5_000;
const ABSENT_MS = 300;

/** The pause before the same servers are asked again, unless the routes change sooner. */
const RETRY_MS = 100;

/** A partition returns to its first holder only after this long without a write, so that the last write has arrived there. */
const STICKY_MS = 30_000;

/** Above the sum of all other ranks. */
const LAGGING_RANK = 16 * COPIES_MAX;

export class RingServers implements Servers {
  /** All nodes use the preferred holder of a partition, so that it decides alone. */
  readonly hasPrimaries: boolean;
  readonly #ring: Ring;
  readonly #holder: Holder;
  readonly #lag: Lag;
  readonly #client: OnceClient;
  readonly #selfId: () => string;
  readonly #peers = new WeakMap<Peer, ForwardingPeer>();
  /** By partition: where this node last wrote. Reading there shows a client its own writes. */
  readonly #written = new Map<Partition, Written>();
  readonly #wakeups = new Wakeups();
  #isClosed = false;

  constructor(ring: Ring, holder: Holder, client: OnceClient, selfId: () => string, hasPrimaries: boolean, lag: Lag) {
    this.#lag = lag;
    this.hasPrimaries = hasPrimaries;
    this.#selfId = selfId;
    this.#ring = ring;
    this.#holder = holder;
    this.#client = client;
  }

  /** Whether this node may pass on requests for partitions that it serves. */
  get forwardsOwn(): boolean {
    return this.hasPrimaries || this.#lag.isLagging();
  }

  /** The other nodes that serve the partition, best first. */
  peersOf(partition: Partition): ForwardingPeer[] {
    const written = this.#written.get(partition);
    const last = written !== undefined && performance.now() - written.atMs < STICKY_MS ? written.server : undefined;
    const rankOf = (peer: ForwardingPeer): number => (peer === last && this.#isSound(peer) ? -Infinity : this.#rankNearby(peer, partition));
    return this.#peersOf(partition).sort((a, b) => rankOf(a) - rankOf(b));
  }

  allOf(partition: Partition): Server[] {
    const servers = [...(this.#ring.stores.isServing(partition) ? [this.#holder] : []), ...this.#peersOf(partition)];
    return servers.sort((a, b) => this.#rankOf(a, partition) - this.#rankOf(b, partition));
  }

  /** Whether this node answers its own clients for the partition. */
  isLocal(partition: Partition): boolean {
    if (!this.#ring.stores.isServing(partition)) return false;
    if (!this.hasPrimaries) return !this.#lag.isLagging() || !this.#peersOf(partition).some((peer) => this.#isSound(peer));
    return this.#rankOf(this.#holder, partition) === 0 || this.allOf(partition)[0] === this.#holder;
  }

  hasLeftWrites(partition: Partition, withinMs: number): boolean {
    const written = this.#written.get(partition);
    if (written === undefined) return false;
    return performance.now() - (this.group([partition]).has(written.server) ? written.elsewhereMs : written.atMs) <= withinMs;
  }

  /** Groups the partitions by their best server that is not skipped. Those without one are under `undefined`. */
  group(partitions: readonly Partition[], skipped?: Pick<ReadonlySet<Server>, "has">): Map<Server | undefined, Partition[]> {
    const groups = new Map<Server | undefined, Partition[]>();
    for (const partition of partitions) {
      const server = this.#candidatesFor(partition).find((one) => skipped?.has(one) !== true);
      if (groups.get(server)?.push(partition) === undefined) groups.set(server, [partition]);
    }
    return groups;
  }

  async call<C extends KeyCall>(scope: Scope, call: C, client?: Requester): Promise<ResultOf<C>> {
    const run = async (server: Server): Promise<ResultOf<C>> => {
      const result = await runOnce(server, call, client);
      if (isWrite(call)) this.#noteWrite(scope.partitions[0]!, server);
      return result;
    };
    return (await this.cover(scope, run))[0]!;
  }

  async cover<T>({ partitions, total }: Scope, work: (server: Server, partitions: readonly Partition[]) => Promise<T>): Promise<T[]> {
    const results: T[] = [];
    /** Why each server has failed, and those that have failed since the last pause. */
    const failures = new Map<Server, Error>();
    const skipped = new Set<Server>();
    let failedMs: number | undefined;
    for (let left = partitions; ;) {
      if (this.#isClosed) throw new ConcordError("stopping", "this node is stopping; ask another one");
      if (total !== this.#ring.stores.partitions) throw new ConcordError("elsewhere", "this node has just joined a ring; try again");
      const groups = [...this.group(left, skipped)];
      const undone = await Promise.all(
        groups.map(async ([server, some]) => {
          if (server === undefined) return some;
          try {
            results.push(await work(server, some));
            return [];
          } catch (error) {
            if (!isElsewhere(error) && !(error instanceof DeliveryError)) throw error;
            failures.set(server, error);
            skipped.add(server);
            return some;
          }
        }),
      );
      left = undone.flat();
      if (left.length === 0) return results;
      // Counted from the first failure, because a blocking command may have waited for hours.
      const waitedMs = performance.now() - (failedMs ??= performance.now());
      const isExhausted = groups.every(([server]) => server === undefined);
      const isMoving = (): boolean => this.#ring.table === undefined || left.every((partition) => this.#isMoving(partition, failures));
      if (waitedMs > MOVING_MS || (isExhausted && waitedMs > ABSENT_MS && !isMoving())) throw this.#unavailable(left, failures);
      if (!isExhausted) continue;
      await this.#wakeups.pause(RETRY_MS);
      skipped.clear();
    }
  }

  onRoutes(): void {
    this.#wakeups.wakeAll();
  }

  close(): void {
    this.#isClosed = true;
    this.onRoutes();
  }

  peerOf(member: Peer): ForwardingPeer {
    if (!this.#peers.has(member)) this.#peers.set(member, new ForwardingPeer(member, this.#client));
    return this.#peers.get(member)!;
  }

  #candidatesFor(partition: Partition): Server[] {
    if (this.hasPrimaries) return this.allOf(partition);
    if (this.isLocal(partition)) return [this.#holder];
    // A lagging node answers after all if its peers fail.
    return [...this.peersOf(partition), ...(this.#ring.stores.isServing(partition) ? [this.#holder] : [])];
  }

  #peersOf(partition: Partition): ForwardingPeer[] {
    return this.#ring.serversOf(partition).map((member) => this.peerOf(member));
  }

  #isSound(peer: ForwardingPeer): boolean {
    return !peer.isAvoided && !this.#lag.isLagging(peer.member);
  }

  /** Current before lagging, responsive before slow, holders before nodes that are giving up their copy, and then the order of preference. */
  #rankOf(server: Server, partition: Partition): number {
    const { table } = this.#ring;
    const peer = server instanceof ForwardingPeer ? server : undefined;
    const at = table === undefined ? -1 : preferredHolders(table)[partition]!.indexOf(peer?.member.id ?? this.#selfId());
    // Each node has its own opinion of who is slow.
    const isSlow = !this.hasPrimaries && peer !== undefined && (peer.isAvoided || peer.member.status !== "alive");
    const isLagging = this.#lag.isLagging(peer?.member);
    return (isLagging ? LAGGING_RANK : 0) + (isSlow ? 2 * COPIES_MAX : 0) + (at < 0 ? COPIES_MAX : at);
  }

  /** Puts a responsive holder in this node's zone before the others. Writes go there too, or the next reads would follow them away. */
  #rankNearby(peer: ForwardingPeer, partition: Partition): number {
    const rank = this.#rankOf(peer, partition);
    const { zones } = this.#ring;
    const zone = zones.get(this.#selfId());
    const isNear = !this.hasPrimaries && zone !== undefined && zones.get(peer.member.id) === zone;
    return isNear && rank < COPIES_MAX ? rank - COPIES_MAX : rank;
  }

  #noteWrite(partition: Partition, server: Server): void {
    const last = this.#written.get(partition);
    const elsewhereMs = last === undefined ? -Infinity : last.server === server ? last.elsewhereMs : last.atMs;
    this.#written.set(partition, { server, atMs: performance.now(), elsewhereMs });
  }

  /** Whether a node in reach has a complete copy, so that the partition should soon be served. */
  #isMoving(partition: Partition, failures: ReadonlyMap<Server, Error>): boolean {
    return this.#ring
      .partition(partition)!
      .copies.some(
        ({ id, isUp, state }) => isUp && (state === "ready" || state === "closed") && !(failureOf(id, failures) instanceof DeliveryError),
      );
  }

  #unavailable(partitions: readonly Partition[], failures: ReadonlyMap<Server, Error>): ConcordError {
    if (this.#ring.table === undefined)
      return new ConcordError("unavailable", "this node has no layout table yet; try again, or ask another node");
    const holders = new Map<string, string>();
    for (const { id, name, address, isUp, state } of partitions.flatMap((partition) => this.#ring.partition(partition)!.copies)) {
      const why = failureOf(id, failures)?.message ?? (isUp ? `its copy is ${state ?? "missing"}` : "down");
      holders.set(id, `${name === "" ? address : `${name} at ${address}`} (${why})`);
    }
    const which = partitions.length === 1 ? `partition ${partitions[0]} has` : `${partitions.length} partitions have`;
    return new ConcordError("unavailable", `${which} no complete copy in reach; the holders are ${[...holders.values()].join(", ")}`);
  }
}

function failureOf(id: string, failures: ReadonlyMap<Server, Error>): Error | undefined {
  return [...failures].find(([server]) => server instanceof ForwardingPeer && server.member.id === id)?.[1];
}
