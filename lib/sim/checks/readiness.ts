/** Checks that a new or emptied node holds its share when it is ready or allows a backup. */
import { Completeness } from "../../cluster/maintenance/completeness.ts";
import { createFilling, type Filling } from "../../cluster/maintenance/filling.ts";
import { ringShareOf } from "../../cluster/maintenance/ring-share.ts";
import type { Peer, Replica } from "../../cluster/replica/replica.ts";
import { ringOf } from "../../cluster/ring/ring.ts";
import { partitionOf } from "../../core/partitions/slots.ts";
import type { World } from "../world/world.ts";
import { isStillOwed, watchFirstCopy } from "./first-copy.ts";
import type { WriteRecord } from "./ledger.ts";
import { machineAt } from "../world/address-aliases.ts";

interface Readiness extends Pick<Filling, "onEvent" | "onTick"> {
  readonly completeness: Completeness;
}

/** Call this at each start. It checks the first moment at which the node is ready and sees other data. */
export function watchReadiness(world: World, name: string, replica: Replica): Readiness {
  const disk = world.disks.get(name)!;
  const hadWaited = disk.mark?.hasWaited === true;
  const filling = createFilling(replica, { mark: disk.mark, save: (mark) => (disk.mark = mark) }, ringShareOf(replica));
  const ring = ringOf(replica);
  const completeness = new Completeness({ replica, isRing: ring !== undefined, filling });
  if (filling?.state !== "unknown" && !hadWaited) return { completeness, onEvent: () => undefined, onTick: () => undefined };
  // A ring's backup comes from the other nodes.
  const claimsNothing = (): boolean =>
    completeness.causesOf("ready", "no").length > 0 && (ring !== undefined || completeness.causesOf("backup", "refused").length > 0);
  const { ledger, coverage } = world;
  let earlier = ledger.records.filter((record) => isSettled(world, name, record) && !isFilled(world, name, record));
  const startedMs = world.events.nowMs;
  // The operator has told this process to serve what it has. A process that starts later must wait for the holders again.
  const isDeclaredLost = ({ key }: WriteRecord): boolean =>
    ring !== undefined && (world.moves.declaredLostMs.get(ring.stores.partitionOf(key)) ?? -Infinity) >= startedMs;
  const firstCopy = ring === undefined ? watchFirstCopy(world, name, replica) : undefined;
  let hasWaited = false;
  let isChecked = false;
  let isFounder: boolean | undefined;
  const probe = (): void => {
    if (isChecked) return;
    // Two wiped nodes may fill a copy from each other before a member of their first ring offers it. That copy may lag from then on.
    earlier = earlier.filter((record) => !isFilled(world, name, record) || isOwed(world, replica, record, hadWaited));
    const peers = replica.membership.peers().filter(({ isUp, summary }) => isUp && summary !== undefined);
    // Of two founders, one that has no fewer values stays ready, also when the other has since copied them.
    if (peers.length > 0)
      isFounder ??=
        ring === undefined &&
        !hadWaited &&
        replica.store.count > 0 &&
        peers.every((peer) => peer.fillState?.isFilled === false && !hasMore(peer, replica.store.count));
    if (claimsNothing()) {
      hasWaited = true;
      return;
    }
    firstCopy?.onClaim();
    const share = (isFounder === true && replica.membership.peers().filter(({ isUp }) => isUp).length === 1 ? [] : earlier).filter(
      (record) => isOwed(world, replica, record, hadWaited) && isStillOwed(world, record, startedMs + 1),
    );
    // From then on it stays ready, also when a peer gets ahead or a ring gives it more.
    isChecked = ring === undefined ? replica.membership.peers().some((peer) => hasMore(peer, 0)) : (ring.table?.nodes.length ?? 0) > 1;
    if (isChecked && hasWaited) coverage.count("ready-after-filling");
    const contexts = Array.from(replica.placement.copies, ({ store }) => store.context);
    const isHeld = ({ dot }: WriteRecord): boolean => contexts.some((context) => context.hasCounter(dot.incarnation, dot.counter));
    const lacking = share.find((record) => !isHeld(record) && !isDeclaredLost(record));
    if (lacking !== undefined) world.fail("ready-too-soon", `${name} is ready without ${ledger.label(lacking.dot)} of ${lacking.key}`);
  };
  return {
    completeness,
    onEvent(event) {
      firstCopy?.onEvent(event);
      filling?.onEvent(event);
      probe();
    },
    onTick() {
      filling?.onTick();
      probe();
    },
  };
}

/** Whether all other complete copies hold the value, so that any source will do. */
function isSettled({ disks, plan: { ring } }: World, name: string, { dot, key }: WriteRecord): boolean {
  const copies = [...disks].filter(([other, disk]) => other !== name && (!ring || disk.isComplete(partitionOf(key, ring.partitions))));
  return copies.length > 0 && copies.every(([, disk]) => disk.isLive(dot));
}

/** Whether the node has completed its copy of the value's partition. ring/moves.ts has checked that copy, and it may lag like any other. */
function isFilled({ disks, plan: { ring } }: World, name: string, { key }: WriteRecord): boolean {
  return ring !== undefined && disks.get(name)!.isComplete(partitionOf(key, ring.partitions));
}

/** Whether the value belongs to the node's share, and the node sees a copy that it must wait for. */
function isOwed({ disks }: World, replica: Replica, { key, dot }: WriteRecord, wasFilling: boolean): boolean {
  const ring = ringOf(replica);
  const sources = replica.placement.peersServing(key).filter(({ isUp }) => isUp);
  // A new disk at the source's address has none of the data that the node had waited for.
  const mayBeSource = ({ address }: Peer) => wasFilling && disks.get(machineAt(address))?.knows(dot) === true;
  if (ring === undefined) return sources.some((peer) => hasMore(peer, mayBeSource(peer) ? 0 : replica.store.count));
  // A wiped first node may found a second ring (founding.ts), whose members cannot know the values of the first.
  const isOffered = sources.some(({ address }) => disks.get(machineAt(address))?.knows(dot));
  return isOffered && ring.table?.holders[ring.stores.partitionOf(key)]!.includes(replica.self.id) === true;
}

function hasMore({ isUp, summary }: Peer, count: number): boolean {
  return isUp && (summary?.count ?? 0) > count;
}
