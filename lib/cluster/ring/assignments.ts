/**
 * Assigns partitions to nodes that share no zone, changing as few assignments as possible. It is deterministic, and the same in all
 * releases, so nodes that make the same edit at once get the same table.
 *
 * Vacant assignments go to the emptiest nodes, and surplus assignments are taken from the fullest. Then assignments move until the nodes differ by at most
 * one. Among equal choices, nodes that share few partitions are preferred. A node's partitions are then spread over all other nodes, so
 * that these can take them over evenly when it leaves.
 */

/** Nodes are numbered from 0. `before`: the holders of each partition that remain. */
export function assignEvenly(before: readonly (readonly number[])[], nodes: number, wanted: number): number[][] {
  const assignments = new Assignments(before, nodes);
  assignments.resize(wanted);
  assignments.balance();
  return assignments.holders;
}

export interface Move {
  readonly partition: number;
  readonly from: number;
  readonly to: number;
}

export class Assignments {
  readonly holders: number[][];
  protected readonly before: readonly (readonly number[])[];
  protected readonly nodes: readonly number[];
  /** The partitions of each node. */
  protected readonly partitions: Set<number>[];
  /** For each pair of nodes, the number of partitions that both hold. */
  readonly #shared: Uint16Array;

  constructor(before: readonly (readonly number[])[], nodes: number) {
    this.before = before;
    this.nodes = Array.from({ length: nodes }, (_, node) => node);
    this.partitions = this.nodes.map(() => new Set());
    this.#shared = new Uint16Array(nodes * nodes);
    this.holders = before.map(() => []);
    before.forEach((holders, partition) => holders.forEach((node) => this.assign(partition, node)));
  }

  /** Gives each partition this many holders. */
  resize(wanted: number): void {
    this.holders.forEach((holders, partition) => {
      while (holders.length > wanted)
        this.unassign(
          partition,
          lowest(holders, (node) => -this.rank(partition, node))!,
        );
      while (holders.length < wanted) {
        const others = this.nodes.filter((node) => !holders.includes(node));
        this.assign(
          partition,
          lowest(others, (node) => this.rank(partition, node))!,
        );
      }
    });
  }

  balance(): void {
    for (;;) {
      const fullestFirst = [...this.nodes].sort((one, other) => this.load(other) - this.load(one) || one - other);
      const emptiest = fullestFirst.at(-1);
      const overloaded = fullestFirst.filter((node) => this.load(node) > this.load(emptiest!) + 1);
      if (overloaded.length === 0) return;
      let moves: Move[] | undefined;
      for (const node of overloaded) moves ??= this.#freeMoves(node);
      for (const { partition, from, to } of moves ?? [this.#bestMove(overloaded, emptiest!)]) {
        this.unassign(partition, from);
        this.assign(partition, to);
      }
    }
  }

  /**
   * Searches breadth first for a chain of moves from `start` to a node with at least two assignments fewer that copies no additional data. Each
   * move passes on an assignment that is new in this table, or returns an assignment to its former holder.
   */
  #freeMoves(start: number): Move[] | undefined {
    const chains = new Map<number, Move[]>([[start, []]]);
    for (const [from, chain] of chains) {
      if (this.load(from) + 1 < this.load(start)) return chain;
      for (const partition of this.partitions[from]!) {
        const former = this.before[partition]!;
        for (const to of former.includes(from) ? former : this.nodes)
          if (!chains.has(to) && !this.partitions[to]!.has(partition)) chains.set(to, [...chain, { partition, from, to }]);
      }
    }
    return undefined;
  }

  /** A move from one of the fullest nodes. There is always one, because they hold more partitions than `to`. */
  #bestMove(fullestFirst: readonly number[], to: number): Move {
    const moves = fullestFirst
      .filter((from) => this.load(from) === this.load(fullestFirst[0]!))
      .flatMap((from) => [...this.partitions[from]!].map((partition) => ({ partition, from, to })))
      .filter(({ partition }) => !this.partitions[to]!.has(partition));
    return lowest(moves, ({ partition, from }) => this.overlap(partition, to, from) - this.overlap(partition, from, from))!;
  }

  /** Orders nodes by their load, and then by their overlap with the partition's holders. */
  protected rank(partition: number, node: number): number {
    return this.load(node) * 2 ** 20 + this.overlap(partition, node, node);
  }

  /** How many partitions `node` shares with the holders of this partition, not counting the holder `except`. */
  protected overlap(partition: number, node: number, except: number): number {
    let shared = 0;
    for (const holder of this.holders[partition]!) if (holder !== except) shared += this.#shared[node * this.nodes.length + holder]!;
    return shared;
  }

  protected load(node: number): number {
    return this.partitions[node]!.size;
  }

  protected assign(partition: number, node: number): void {
    this.#countShared(partition, node, 1);
    this.holders[partition]!.push(node);
    this.partitions[node]!.add(partition);
  }

  protected unassign(partition: number, node: number): void {
    const holders = this.holders[partition]!;
    holders.splice(holders.indexOf(node), 1);
    this.partitions[node]!.delete(partition);
    this.#countShared(partition, node, -1);
  }

  #countShared(partition: number, node: number, change: 1 | -1): void {
    const nodes = this.nodes.length;
    for (const holder of this.holders[partition]!) {
      this.#shared[node * nodes + holder]! += change;
      this.#shared[holder * nodes + node]! += change;
    }
  }
}

/** The first item with the lowest score. */
export function lowest<Item>(items: readonly Item[], scoreOf: (item: Item) => number): Item | undefined {
  let best: Item | undefined;
  let bestScore = Infinity;
  for (const item of items) {
    const score = scoreOf(item);
    if (score < bestScore) {
      best = item;
      bestScore = score;
    }
  }
  return best;
}
