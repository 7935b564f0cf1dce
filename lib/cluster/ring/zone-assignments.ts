/**
 * Assigns partitions to nodes that share zones. It is deterministic, and optimal in this order:
 *
 *   1. Each copy of a partition goes to a zone that has the fewest so far, among those with a node to spare.
 *   2. The nodes' loads differ as little as that allows.
 *   3. As few copies move as those two allow.
 *
 * This is a minimum-cost flow, solved by successive shortest paths. Each partition first keeps as many holders as rule 1 allows. Then
 * assignments are passed along the cheapest chain of nodes, until no chain improves the balance or saves a move.
 */
import { Assignments, lowest, type Move } from "./assignments.ts";

/** Each cost outweighs the smaller ones in any chain. The cost of a step selects the shortest chain, whose steps never exclude each other. */
const STEP_COST = 1;
const COPY_COST = 2 ** 11;
const LOAD_COST = 2 ** 23;

/** Nodes and zones are numbered from 0. `zones` has the zone of each node. */
export function assignAcrossZones(before: readonly (readonly number[])[], zones: readonly number[], wanted: number): number[][] {
  const assignments = new ZoneAssignments(before, zones);
  for (const partition of before.keys()) assignments.spread(partition, wanted);
  assignments.balanceAcrossZones();
  return assignments.holders.map((holders, partition) => {
    const kept = before[partition]!.filter((node) => holders.includes(node));
    return [...kept, ...holders.filter((node) => !kept.includes(node))];
  });
}

class ZoneAssignments extends Assignments {
  readonly #zones: readonly number[];
  /** For each partition, the number of its holders in each zone. */
  readonly #inZone: Uint8Array[];

  constructor(before: readonly (readonly number[])[], zones: readonly number[]) {
    super(before, zones.length);
    this.#zones = zones;
    this.#inZone = before.map(() => new Uint8Array(zones.length));
  }

  /** Chooses the holders of a partition by rule 1. It prefers former holders, and then empty nodes. */
  spread(partition: number, wanted: number): void {
    const inZone = this.#inZone[partition]!;
    const scoreOf = (node: number): number =>
      (2 * inZone[this.#zones[node]!]! + this.#copiesNeeded(partition, node)) * 2 ** 30 + this.rank(partition, node);
    for (const node of this.before[partition]!) this.unassign(partition, node);
    for (let count = 0; count < wanted; count++) {
      const others = this.nodes.filter((node) => !this.partitions[node]!.has(partition));
      const node = lowest(others, scoreOf)!;
      this.assign(partition, node);
      inZone[this.#zones[node]!]!++;
    }
  }

  balanceAcrossZones(): void {
    for (let chain = this.#cheapestChain(); chain.length > 0; chain = this.#cheapestChain()) {
      for (const { partition, from, to } of chain) {
        this.unassign(partition, from);
        this.assign(partition, to);
        this.#inZone[partition]![this.#zones[from]!]!--;
        this.#inZone[partition]![this.#zones[to]!]!++;
      }
    }
  }

  /** Bellman-Ford from all nodes at once. Empty if no chain is an improvement. */
  #cheapestChain(): Move[] {
    const costs = this.nodes.map((node) => -this.load(node) * LOAD_COST);
    const previous = new Map<number, number>();
    const due = new Set(this.nodes);
    for (const from of due) {
      due.delete(from);
      for (const partition of this.partitions[from]!) {
        for (const to of this.nodes) {
          if (costs[to]! <= costs[from]! - COPY_COST) continue;
          const cost = costs[from]! + this.#costOf(partition, from, to);
          if (cost >= costs[to]!) continue;
          costs[to] = cost;
          previous.set(to, from);
          due.add(to);
        }
      }
    }
    const totalOf = (last: number): number => costs[last]! + (this.load(last) + 1) * LOAD_COST;
    const last = lowest(this.nodes, totalOf)!;
    const chain: Move[] = [];
    if (totalOf(last) >= 0) return chain;
    for (let to = last; previous.has(to); to = previous.get(to)!) chain.push(this.#cheapestMove(previous.get(to)!, to));
    return chain;
  }

  /** Among equally cheap partitions, takes the one that spreads the nodes' partners best (assignments.ts). */
  #cheapestMove(from: number, to: number): Move {
    const scoreOf = (partition: number): number =>
      this.#costOf(partition, from, to) * 2 ** 20 + this.overlap(partition, to, from) - this.overlap(partition, from, from);
    return { partition: lowest([...this.partitions[from]!], scoreOf)!, from, to };
  }

  /** Infinite if the move would break rule 1. */
  #costOf(partition: number, from: number, to: number): number {
    const inZone = this.#inZone[partition]!;
    const fromZone = this.#zones[from]!;
    const toZone = this.#zones[to]!;
    const keepsSpread = fromZone === toZone || inZone[toZone]! < inZone[fromZone]!;
    if (!keepsSpread || this.partitions[to]!.has(partition)) return Infinity;
    return STEP_COST + COPY_COST * (this.#copiesNeeded(partition, to) - this.#copiesNeeded(partition, from));
  }

  #copiesNeeded(partition: number, node: number): 0 | 1 {
    return this.before[partition]!.includes(node) ? 0 : 1;
  }
}
