/** Hashes with TTLs in a virtual cluster. */
import { heldIn } from "../../../lib/cluster/expiry/sweep.ts";
import type { KvOperation } from "../../../lib/core/interface/kv.ts";
import type { Plan, PlannedNode } from "../../../lib/sim/plan.ts";
import { keys, VirtualCluster } from "../../support/virtual-cluster.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

export const RING = { ring: { copies: 2, partitions: 4, dropRowsMax: 512 } };
export const PRIMARY = { primary: { failoverMs: 3_000, hasSingleFailures: false } };
export const VOTERS = { primary: { ...PRIMARY.primary, voters: [{ fromMs: 0, names: ["n1", "n2", "n3"] }] } };

/** The simulator's checks leave such keys to their clients. */
export function sessions(count: number, name = "s"): string[] {
  return keys(count, `sliding/${name}`);
}

export function setField(key: string, name: string, ttlMs?: number): KvOperation {
  const changes = [{ kind: "set", name: Buffer.from(name), value: Buffer.from("1") }] as const;
  return { key, value: undefined, ttlMs, collection: { type: "hash", changes } };
}

export class SessionCluster extends VirtualCluster {
  static async started(
    nodes: readonly PlannedNode[],
    mode: Partial<Pick<Plan, "ring" | "primary" | "settings">> = {},
  ): Promise<SessionCluster> {
    const cluster = new SessionCluster(nodes, mode);
    for (const { name } of nodes) cluster.machine(name).disk.refusedBytes = 1;
    await cluster.start(...nodes.map(({ name }) => name));
    await cluster.pass(35_000);
    return cluster;
  }

  /** The keys that the node serves. */
  at(node: string, names: readonly string[]): string[] {
    return names.filter((key) => this.machine(node).serves(key));
  }

  async run(node: string, operations: readonly KvOperation[]): Promise<void> {
    for (const operation of operations) await this.result(this.kv(node).write([operation]));
    await this.pass(500);
  }

  create(node: string, names: readonly string[], ttlMs: number): Promise<void> {
    return this.run(
      node,
      names.map((key) => setField(key, "old", ttlMs)),
    );
  }

  extend(node: string, names: readonly string[], ttlMs: number | undefined): Promise<void> {
    return this.run(
      node,
      names.map((key) => ({ key, value: undefined, touch: true, ttlMs })),
    );
  }

  /** All clocks leap, and then the nodes run for a while. */
  async leap(ms: number, thenMs = 30_000): Promise<void> {
    this.world.events.leap(ms);
    await this.pass(thenMs);
  }

  /** The machines are off for `offMs`, and boot with clocks that are wrong by these offsets. */
  async reboot(offsets: Readonly<Record<string, number>>, offMs = 0): Promise<void> {
    this.stop(...Object.keys(offsets));
    await this.leap(offMs, 2_000);
    for (const [node, offsetMs] of Object.entries(offsets)) {
      this.machine(node).clock.set(offsetMs);
      this.machine(node).clock.reboot();
    }
    await this.start(...Object.keys(offsets));
    // Otherwise a leap would come before the nodes have read their clocks.
    await this.pass(100);
  }

  stop(...nodes: string[]): void {
    for (const node of nodes) this.machine(node).crash();
  }

  fieldsAt(node: string, key: string): string[] {
    return Array.from(this.kv(node).get(key)?.collection?.members() ?? [], ({ name }) => String(name)).sort();
  }

  /** Each key that a running node serves and does not show, with that node. */
  missing(names: readonly string[]): string[] {
    return this.running.flatMap(({ name }) => this.at(name, names).flatMap((key) => (this.kv(name).get(key) ? [] : `${key} at ${name}`)));
  }

  /** The keys of which a running node stores anything. */
  stored(names: readonly string[]): string[] {
    return names.filter((key) => this.running.some(({ stores }) => stores.some(({ collections }) => collections.has(key))));
  }

  heldAt(node: string): Record<string, number> {
    return Object.fromEntries(heldIn(this.machine(node).running!.node.replica.placement.copies).map(({ name, count }) => [name, count]));
  }

  /** Writes at each running node twice a second, so that summaries rarely match. */
  keepWriting(forMs: number): void {
    const { events } = this.world;
    for (let afterMs = 0; afterMs < forMs; afterMs += 500)
      events.after(afterMs, () => {
        for (const { name } of this.running)
          this.perform({ node: name, parts: [{ key: `busy${(afterMs / 500) % 8}${name}`, kind: "put" }] });
      });
  }
}
