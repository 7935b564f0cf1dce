/**
 * Checks that a new node that has once met a filled peer with data is not ready, and allows no backup, until it has that data. This holds
 * across restarts and the peer's death, and for a node that has only heard of the peer. It owes nothing to a peer that has left or was forgotten.
 */
import type { Replica } from "../../cluster/replica/replica.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { ReplicaEvent } from "../../core/interface/output.ts";
import { machineAt } from "../world/address-aliases.ts";
import type { Disk } from "../world/disk.ts";
import type { World } from "../world/world.ts";
import type { WriteRecord } from "./ledger.ts";

interface Debt {
  /** The id of the filled peer. */
  readonly source: string;
  readonly records: readonly WriteRecord[];
  readonly sinceMs: number;
}

const debts = new WeakMap<Disk, Debt>();

/** The folder has been replaced, and with it the mark that named the source. */
export function forgetFirstCopy(disk: Disk): void {
  debts.delete(disk);
}

/** For a node without a ring. Call this at each start. */
export function watchFirstCopy(world: World, name: string, replica: Replica) {
  const { disks, ledger } = world;
  const disk = disks.get(name)!;
  const filledDisks = (): Disk[] => [...disks.values()].filter((other) => other !== disk && !other.mark && other.rows().size > 0);
  const sinceMs = world.events.nowMs;
  const filledAtStart = filledDisks();
  const records = ledger.records.filter(({ dot }) => filledAtStart.length > 0 && filledAtStart.every((other) => other.isLive(dot)));
  const isOpen = (debt: Debt | undefined): boolean => debt !== undefined && !world.moves.mayGo.has(debt.source);
  const isInContact = (id: string): boolean => replica.membership.peers().some((peer) => peer.id === id && peer.isUp);
  /** What a filled peer lacked when this node began to copy it, or was equal to it. That peer may get it a moment before the claim. */
  const unowed = new Set<WriteRecord>();
  return {
    /** Call this before the node itself sees the event. */
    onEvent(event: ReplicaEvent): void {
      const equal = event.kind === "in-sync" && disk.mark !== undefined ? replica.membership.find(event.peer) : undefined;
      if (equal?.fillState?.isFilled === true && replica.store.count > 0)
        for (const record of records) if (!replica.store.context.has(record.dot)) unowed.add(record);
      const copied = event.kind === "repair-started" && disk.mark !== undefined ? disks.get(machineAt(event.peer)) : undefined;
      if (copied !== undefined && filledDisks().includes(copied))
        for (const record of records) if (!copied.knows(record.dot)) unowed.add(record);
      if (event.kind !== "peer-up" || disk.mark === undefined || isOpen(debts.get(disk))) return;
      const { id, address, summary, fillState } = replica.membership.find(event.peer) ?? {};
      if (fillState === undefined || summary === undefined) return;
      const other = disks.get(machineAt(address!))!;
      if (fillState.isFilled && summary.count > 0) debts.set(disk, { source: id!, records, sinceMs });
      // A node that is in contact with that source itself has judged it when they met, and lags like any other since.
      else if (fillState.sources.some((source) => source.id === debts.get(other)?.source && !isInContact(source.id)))
        debts.set(disk, debts.get(other)!);
    },
    /** The node is ready, or allows a backup. */
    onClaim(): void {
      const debt = debts.get(disk);
      debts.delete(disk);
      if (debt === undefined || !isOpen(debt)) return;
      // Any filled peer will do, and two founders may have become filled meanwhile.
      const filled = filledDisks();
      const isLostSince = (key: EntryKey): boolean => world.losses.excuseFor(key, debt.sinceMs + 1) !== undefined;
      const held = debt.records.filter(({ dot, key }) => isLostSince(key) || filled.every((one) => one.knows(dot)));
      const owed = held.filter((record) => !unowed.has(record) && isStillOwed(world, record, debt.sinceMs + 1));
      const lacking = owed.find(({ dot }) => !replica.store.context.has(dot));
      if (lacking !== undefined) world.fail("ready-too-soon", `${name} is filled without ${ledger.label(lacking.dot)} of ${lacking.key}`);
    },
  };
}

/** Whether a node that began to copy at that time must have the value now, if its source had it. */
export function isStillOwed({ shares, losses, mayDiscard }: World, { dot, key, fate, uncertain }: WriteRecord, sinceMs: number): boolean {
  if (fate !== "live" || mayDiscard(dot)) return false;
  return shares.judges("ready-too-soon", uncertain ? "only-copy-lost" : losses.excuseFor(key, sinceMs));
}
