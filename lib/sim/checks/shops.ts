/**
 * The clients of a star of shops (generate/shops.ts), with a user's checks: a cart whose TTL was extended in time keeps all its items, and
 * a hash leaves the disks within a minute of its deadline.
 */
import { ConcordError } from "../../core/errors.ts";
import type { KvOperation } from "../../core/interface/kv.ts";
import type { PlannedCarts, PlannedTraffic } from "../plan.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

/** The other checks leave keys with this prefix to their clients. */
export const PREFIX = "sliding/";
const CARTS = Array.from({ length: 12 }, (_, at) => `${PREFIX}cart/${at}`);

const CART_TTL_MS = 30 * 60_000;
const EXTENDED_MS = 100 * 86_400_000;
const FREED_WITHIN_MS = 60_000;
const PUSHED_WITHIN_MS = 2_000;

/** Returns the check for when the nodes have converged. */
export function playShops(world: World, machines: ReadonlyMap<string, Machine>): () => void {
  const { carts, traffic } = world.plan.shops!;
  if (traffic !== undefined) playTraffic(world, [...machines.values()], traffic);
  return carts === undefined ? () => undefined : playCarts(world, machines, carts);
}

export function setField(key: string, name: string, ttlMs?: number): KvOperation {
  const changes = [{ kind: "set", name: Buffer.from(name), value: Buffer.from("1") }] as const;
  return { key, value: undefined, ttlMs, collection: { type: "hash", changes } };
}

export function write(machine: Machine, operation: KvOperation, onDone: () => void = () => undefined): void {
  machine.whenAwake(() => {
    machine.running?.kv.write([operation]).then(onDone, (error: unknown) => {
      if (!(error instanceof ConcordError)) throw error;
    });
  });
}

function hasFirstItem({ running }: Machine, key: string): boolean {
  return Array.from(running?.kv.get(key)?.collection?.members() ?? []).some(({ name }) => String(name) === "first");
}

function playCarts(world: World, machines: ReadonlyMap<string, Machine>, carts: PlannedCarts): () => void {
  const { events, plan } = world;
  const [creator, extender] = [machines.get(carts.creator)!, machines.get(carts.extender)!];
  const extended = new Set<string>();
  const unchanged = [...CARTS];
  const extend = (key: string): void => {
    if (hasFirstItem(extender, key)) write(extender, { key, value: undefined, touch: true, ttlMs: EXTENDED_MS }, () => extended.add(key));
  };
  const addItem = (): void => {
    if (unchanged.length > 1) write(creator, setField(unchanged.pop()!, "second"));
  };
  events.at(carts.createdMs, () => CARTS.forEach((key) => write(creator, setField(key, "first", CART_TTL_MS))));
  events.at(carts.extendedMs, () => CARTS.forEach(extend));
  for (let atMs = carts.addsFromMs; atMs < plan.endMs; atMs += 500) events.at(atMs, addItem);
  return () => {
    for (const key of extended) {
      world.coverage.count("extended-kept");
      const loser = [...machines.values()].find((machine) => !hasFirstItem(machine, key));
      if (loser !== undefined) world.fail("extended-lost", `${loser.name} has lost the first item of ${key}`);
    }
  };
}

function playTraffic(world: World, machines: readonly Machine[], { fromMs, everyMs, ttlMs }: PlannedTraffic): void {
  const { events, plan } = world;
  const checkFreed = (key: string, shop: Machine, atMs: number): void => {
    world.coverage.count("lapsed-gone");
    // What full hubs have refused stays at its shop, which has no proof for the other shops.
    const isRefused = machines.slice(0, plan.hubs).every((hub) => isFullAt(world, hub, atMs + PUSHED_WITHIN_MS));
    for (const machine of machines) {
      const isJudged = world.shares.judges("hash-kept", isRefused && machine === shop ? "removal-waits" : undefined);
      if (isJudged && machine.store?.collections.has(key) === true)
        world.fail("hash-kept", `${machine.name} still holds ${key}, which expired over a minute ago`);
    }
  };
  for (let atMs = fromMs; atMs < plan.endMs; atMs += everyMs)
    for (const shop of machines.slice(plan.hubs)) {
      const key = `${PREFIX}${shop.name}/${atMs}`;
      events.at(atMs, () => write(shop, setField(key, "count", ttlMs)));
      if (atMs + ttlMs + FREED_WITHIN_MS < plan.endMs) events.at(plan.endMs - 1, () => checkFreed(key, shop, atMs));
    }
}

function isFullAt({ plan }: World, { name }: Machine, atMs: number): boolean {
  return plan.faults.some((fault) => fault.kind === "no-space" && fault.node === name && fault.atMs <= atMs && atMs < fault.untilMs);
}
