/** Records when each disk lost something of each key, and when a ring's copies moved. A check then excuses only that key, in that period. */
import type { Context } from "../../core/data/context.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import { partitionOf } from "../../core/partitions/slots.ts";
import type { Ledger } from "../checks/ledger.ts";
import type { Events } from "../events.ts";
import type { Plan } from "../plan.ts";

/** The part of the world that this needs. */
interface WorldView {
  readonly plan: Pick<Plan, "ring">;
  readonly events: Pick<Events, "nowMs">;
  readonly ledger: Ledger;
}

/** When something last happened to each subject at each node. */
class Times<Subject> {
  readonly #lastMs = new Map<Subject, Map<string, number>>();

  note(subject: Subject, node: string, nowMs: number): void {
    this.#lastMs.set(subject, (this.#lastMs.get(subject) ?? new Map<string, number>()).set(node, nowMs));
  }

  hasSince(subject: Subject, sinceMs: number, nodes: readonly string[] | undefined): boolean {
    for (const [node, atMs] of this.#lastMs.get(subject) ?? []) if (atMs >= sinceMs && nodes?.includes(node) !== false) return true;
    return false;
  }
}

/** Each question is about all disks, unless it names `nodes`. */
export class Losses {
  readonly #world: WorldView;
  readonly #keys = new Times<EntryKey>();
  readonly #copies = new Times<Partition>();
  readonly #moves = new Times<Partition>();

  constructor(world: WorldView) {
    this.#world = world;
  }

  /** The disk has lost these writes and deletions, or can no longer read them. */
  onLost(node: string, dots: Context): void {
    const { ledger, events } = this.#world;
    for (const { dot, key } of ledger.records) if (dots.has(dot)) this.#keys.note(key, node, events.nowMs);
  }

  /** The disk may have lost a ring's copy as a whole, which need not have held any key. */
  onCopyLost(node: string, partition: Partition): void {
    this.#copies.note(partition, node, this.#world.events.nowMs);
  }

  onMoved(node: string, partition: Partition): void {
    this.#moves.note(partition, node, this.#world.events.nowMs);
  }

  excuseFor(key: EntryKey, sinceMs: number, nodes?: readonly string[]): "copy-lost" | undefined {
    return this.#keys.hasSince(key, sinceMs, nodes) ? "copy-lost" : undefined;
  }

  excuseForCopy(partition: Partition, sinceMs: number): "copy-lost" | undefined {
    return this.#copies.hasSince(partition, sinceMs, undefined) ? "copy-lost" : undefined;
  }

  excuseForMove(key: EntryKey, sinceMs: number, nodes?: readonly string[]): "copy-moved" | undefined {
    const { ring } = this.#world.plan;
    return ring !== undefined && this.#moves.hasSince(partitionOf(key, ring.partitions), sinceMs, nodes) ? "copy-moved" : undefined;
  }
}
