/**
 * Assigns the seats of the next layout table, changing as few as possible. It is deterministic.
 *
 * Vacant seats go to the emptiest nodes, and surplus seats are taken from the fullest. Then seats move until the nodes differ by at most
 * one. Among equal choices, nodes that share few partitions are preferred. A node's partitions are then spread over all other nodes, so
 * that these can take them over evenly when it leaves.
 */

/** `before`: the holders of each partition, which may include nodes that are not in `ids`. */
export function assignSeats(before: readonly (readonly string[])[], ids: readonly string[], copies: number): string[][] {
  const positions = new Map(ids.map((id, position) => [id, position]));
  const kept = before.map((holders) => holders.flatMap((id) => positions.get(id) ?? []));
  const seating = new Seating(kept, ids.length);
  seating.resize(Math.min(copies, ids.length));
  seating.balance();
  return seating.holders.map((holders) => holders.map((node) => ids[node]!));
}

interface Move {
  readonly partition: number;
  readonly from: number;
  readonly to: number;
}

/** Nodes are numbered from 0. */
class Seating {
  readonly holders: number[][];
  readonly #before: readonly (readonly number[])[];
  readonly #nodes: readonly number[];
  /** The partitions of each node. */
  readonly #seats: Set<number>[];
  /** For each pair of nodes, the number of partitions that both hold. */
  readonly #shared: Uint16Array;

  constructor(before: readonly (readonly number[])[], nodes: number) {
    this.#before = before;
    this.#nodes = Array.from({ length: nodes }, (_, node) => node);
    this.#seats = this.#nodes.map(() => new Set());
    this.#shared = new Uint16Array(nodes * nodes);
    this.holders = before.map(() => []);
    before.forEach((holders, partition) => holders.forEach((node) => this.#seat(partition, node)));
  }

  /** Gives each partition this many holders. */
  resize(wanted: number): void {
    this.holders.forEach((holders, partition) => {
      while (holders.length > wanted)
        this.#unseat(
          partition,
          lowest(holders, (node) => -this.#rank(partition, node))!,
        );
      while (holders.length < wanted) {
        const others = this.#nodes.filter((node) => !holders.includes(node));
        this.#seat(
          partition,
          lowest(others, (node) => this.#rank(partition, node))!,
        );
      }
    });
  }

  balance(): void {
    for (;;) {
      const fullestFirst = [...this.#nodes].sort((one, other) => this.#load(other) - this.#load(one) || one - other);
      const emptiest = fullestFirst.at(-1);
      const overloaded = fullestFirst.filter((node) => this.#load(node) > this.#load(emptiest!) + 1);
      if (overloaded.length === 0) return;
      let moves: Move[] | undefined;
      for (const node of overloaded) moves ??= this.#freeMoves(node);
      for (const { partition, from, to } of moves ?? [this.#bestMove(overloaded, emptiest!)]) {
        this.#unseat(partition, from);
        this.#seat(partition, to);
      }
    }
  }

  /**
   * Searches breadth first for a chain of moves from `start` to a node with at least two seats fewer that copies no additional data. Each
   * move passes on a seat that is new in this table, or returns a seat to its former holder.
   */
  #freeMoves(start: number): Move[] | undefined {
    const chains = new Map<number, Move[]>([[start, []]]);
    for (const [from, chain] of chains) {
      if (this.#load(from) + 1 < this.#load(start)) return chain;
      for (const partition of this.#seats[from]!) {
        const former = this.#before[partition]!;
        for (const to of former.includes(from) ? former : this.#nodes)
          if (!chains.has(to) && !this.#seats[to]!.has(partition)) chains.set(to, [...chain, { partition, from, to }]);
      }
    }
    return undefined;
  }

  /** A move from one of the fullest nodes. There is always one, because they hold more partitions than `to`. */
  #bestMove(fullestFirst: readonly number[], to: number): Move {
    const moves = fullestFirst
      .filter((from) => this.#load(from) === this.#load(fullestFirst[0]!))
      .flatMap((from) => [...this.#seats[from]!].map((partition) => ({ partition, from, to })))
      .filter(({ partition }) => !this.#seats[to]!.has(partition));
    return lowest(moves, ({ partition, from }) => this.#overlap(partition, to, from) - this.#overlap(partition, from, from))!;
  }

  /** Orders nodes by their load, and then by their overlap with the partition's holders. */
  #rank(partition: number, node: number): number {
    return this.#load(node) * 2 ** 20 + this.#overlap(partition, node, node);
  }

  /** How many partitions `node` shares with the holders of this partition, not counting the holder `except`. */
  #overlap(partition: number, node: number, except: number): number {
    let shared = 0;
    for (const holder of this.holders[partition]!) if (holder !== except) shared += this.#shared[node * this.#nodes.length + holder]!;
    return shared;
  }

  #load(node: number): number {
    return this.#seats[node]!.size;
  }

  #seat(partition: number, node: number): void {
    this.#countShared(partition, node, 1);
    this.holders[partition]!.push(node);
    this.#seats[node]!.add(partition);
  }

  #unseat(partition: number, node: number): void {
    const holders = this.holders[partition]!;
    holders.splice(holders.indexOf(node), 1);
    this.#seats[node]!.delete(partition);
    this.#countShared(partition, node, -1);
  }

  #countShared(partition: number, node: number, change: 1 | -1): void {
    const nodes = this.#nodes.length;
    for (const holder of this.holders[partition]!) {
      this.#shared[node * nodes + holder]! += change;
      this.#shared[holder * nodes + node]! += change;
    }
  }
}

/** The first item with the lowest score. */
function lowest<Item>(items: readonly Item[], scoreOf: (item: Item) => number): Item | undefined {
  let [best, bestScore]: [Item | undefined, number] = [undefined, Infinity];
  for (const item of items) {
    const score = scoreOf(item);
    if (score < bestScore) [best, bestScore] = [item, score];
  }
  return best;
}
