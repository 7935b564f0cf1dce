/**
 * Founding a ring: the only moment at which an empty copy becomes `ready` without a repair.
 *
 * Silence never shows that there is no ring. A node founds one only when all its configured peers and all members have answered, none of
 * them has a table or still waits for a peer, and none precedes it. It takes all partitions, and the ordinary moves spread them.
 *
 * A wiped node without peers in its flags cannot tell that it had a cluster. So a founder first waits for a moment, while the members
 * of a ring ping their absent holders each second. If they are cut off for longer, its ring loses when they meet (layout.ts).
 */
import { isFromBackup } from "../../core/wire/member-gossip.ts";
import { newIncarnation } from "../../core/data/dot.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import { PARTITIONS_DEFAULT } from "../../core/partitions/slots.ts";
import type { Now } from "../../core/ports.ts";
import type { PlacementDeps } from "../replica/placement.ts";
import type { Layout } from "./layout.ts";
import type { RingPeer } from "./peers.ts";
import { firstTable, withReplacedNode, type Table } from "./table.ts";

/** All nodes converted from full replication share this origin, because each has a complete copy of everything. */
const CONVERTED = "\0".repeat(8);

const ORIGIN_TIME_BYTES = 6;

export interface Founded {
  readonly table: Table;
  readonly origin: string;
}

/** A converted node needs no other node to serve its data. */
export function isConverted(stores: PartitionStores): boolean {
  return stores.held().filter((partition) => stores.stateOf(partition) === "ready").length === stores.partitions;
}

/** Why this node does not found a ring now, as a clause. Undefined if it may. */
export function whyNotFounding(
  { self, membership, members }: PlacementDeps,
  stores: PartitionStores,
  live: readonly RingPeer[],
): string | undefined {
  const reported = new Set(live.map(({ member }) => member));
  const silent = membership.peers().filter((member) => !reported.has(member) && !member.leadsToSelf);
  const addresses = silent.map(({ address }) => address).join(", ");
  if (silent.length > 0) return `it waits for ${addresses} to answer and to run with --copies; start what is missing, or forget it`;
  if (members.admission.isWaiting) return "it waits for another member";
  const isKnown = (id: string) => id === self.id || live.some((peer) => peer.id === id);
  const unknown = members.rows.some((row) => row.belongs === "here" && !isFromBackup(row) && !isKnown(row.id));
  if (unknown || live.some(({ settledMembers }) => settledMembers !== members.hash)) return "the members are still finding each other";
  const own = claimOf(stores.held().length > 0, stores.partitions);
  const precedes = ({ id, report }: RingPeer): boolean => {
    const theirs = claimOf(report.copies.length > 0, report.partitions);
    return theirs === own ? id < self.id : theirs > own;
  };
  const founder = live.find((peer) => peer.report.layout !== undefined || precedes(peer));
  return founder && `it waits for the table from ${founder.member.address}`;
}

/** The node with the highest claim founds the ring, which gets its number of partitions. */
function claimOf(hasCopies: boolean, partitions: number): number {
  // A node whose table was damaged on disk still has copies, so the ring is not new.
  if (hasCopies) return Infinity;
  // `--partitions` must take effect even if only one node has the flag.
  return partitions === PARTITIONS_DEFAULT ? 0 : partitions;
}

export function foundRing(
  { self, random }: PlacementDeps,
  stores: PartitionStores,
  { copies, zoneList }: Layout,
  live: readonly RingPeer[],
  now: Now,
): Founded {
  const first = firstTable([self, ...live], copies, stores.partitions, zoneList.zones);
  const isNew = stores.held().length === 0;
  // Version 1 is reserved for a lone and empty founder (layout.ts).
  const table = isNew && live.length === 0 ? first : withReplacedNode(first, self.id, { id: self.id, address: self.address });
  if (isConverted(stores)) return { table, origin: CONVERTED };
  const time = Buffer.alloc(ORIGIN_TIME_BYTES);
  time.writeUIntBE(Math.max(1, Math.floor(now.wallMs)), 0, ORIGIN_TIME_BYTES);
  return { table, origin: time.toString("latin1") + newIncarnation(random).slice(ORIGIN_TIME_BYTES) };
}
