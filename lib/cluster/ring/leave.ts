/**
 * Leaving a ring. The node gives up its assignments (table-editor.ts), and the ordinary moves hand off its copies, each on the receipts of all its
 * holders. It serves each copy until then, and says goodbye when it has none left. If it gives up, it adds itself to the table again.
 */
import type { LeaveResult, Output } from "../../core/interface/output.ts";
import type { PartitionStores } from "../../core/partitions/partition-stores.ts";
import type { Now } from "../../core/ports.ts";
import type { PlacementDeps } from "../replica/placement.ts";
import type { RingPeer } from "./peers.ts";
import { hasNode, withoutNode, type Table, type Zones } from "./table.ts";

type Obstacle = Exclude<LeaveResult, "left">;

export class RingLeave {
  readonly #node: PlacementDeps;
  readonly #stores: PartitionStores;
  #timeoutMs: number | undefined;
  #progress = "";
  #progressMs = 0;

  constructor(node: PlacementDeps, stores: PartitionStores) {
    this.#node = node;
    this.#stores = stores;
  }

  get isLeaving(): boolean {
    return this.#timeoutMs !== undefined;
  }

  /** `timeoutMs` limits the time without progress, because the moves may take hours. Ends with the event `leave-ended`. */
  begin(timeoutMs: number, table: Table | undefined, zones: Zones, live: readonly RingPeer[], now: Now): Output[] {
    if (this.isLeaving) return [];
    const obstacle = this.#obstacle(table, zones, live);
    if (obstacle !== undefined) return [ended(obstacle)];
    this.#timeoutMs = timeoutMs;
    this.#progressMs = now.monotonicMs;
    return [{ type: "event", event: { kind: "leave-started" } }];
  }

  /** Call after the table was edited and the moves were applied. */
  check(table: Table | undefined, live: readonly RingPeer[], now: Now): Output[] {
    if (this.#timeoutMs === undefined) return [];
    // The last node of a table is not removed.
    if (table !== undefined && hasNode(table, this.#node.self.id)) return this.#stay("all-leaving");
    const held = this.#stores.held();
    if (held.length === 0) return [...this.#node.pings.leave(now), ended("left")];
    const filling = live.flatMap(({ report }) => report.copies.filter(({ state }) => state === "filling"));
    const progress = [held.length, filling.length, filling.reduce((sum, { count }) => sum + count, 0)].join();
    if (progress !== this.#progress || this.#stores.isDropping) {
      this.#progress = progress;
      this.#progressMs = now.monotonicMs;
    }
    return now.monotonicMs - this.#progressMs >= this.#timeoutMs ? this.#stay("timeout") : [];
  }

  #obstacle(table: Table | undefined, zones: Zones, live: readonly RingPeer[]): Obstacle | undefined {
    const { self, membership, isLasting } = this.#node;
    if (!membership.peers().some(({ isUp }) => isUp)) return "no-member-up";
    if (table === undefined) return this.#stores.held().length === 0 ? undefined : "no-member-up";
    if (table.nodes.every(({ id }) => id === self.id)) return live.length === 0 ? "no-member-up" : "all-leaving";
    const { holders } = withoutNode(table, self.id, zones);
    const needed = this.#stores.held().flatMap((partition) => (this.#stores.get(partition) === undefined ? [] : [holders[partition]!]));
    if (!needed.flat().every((id) => live.some((peer) => peer.id === id))) return "holder-down";
    const lasting = new Set(membership.peers().flatMap((member) => (isLasting(member) ? member.id : [])));
    return needed.every((ids) => ids.some((id) => lasting.has(id))) ? undefined : "only-memory";
  }

  #stay(result: Obstacle): Output[] {
    this.#timeoutMs = undefined;
    return [ended(result)];
  }
}

function ended(result: LeaveResult): Output {
  return { type: "event", event: { kind: "leave-ended", result } };
}
