/**
 * What the rules allow a key to show once all nodes agree.
 *
 * A write or a deletion replaces the values that its node has seen. The checker does not know exactly which those are, so it keeps two
 * bounds for each value: the nodes that have seen it for certain, and those that it can have reached.
 */

interface Written {
  readonly key: string;
  readonly value: string;
  /** A node leaves this set when it restarts. */
  seenBy: Set<number>;
  readonly reached: Set<number>;
  /** The nodes that know for certain that it was replaced. */
  readonly replacedAt: Set<number>;
  mayBeReplaced: boolean;
}

const NODES = [0, 1, 2];

export class Ledger {
  #writes: Written[] = [];

  /** `value`: undefined for a deletion. `shown`: what the node has shown just before. */
  change(node: number, key: string, value: string | undefined, shown: unknown): void {
    for (const old of this.#of(key)) {
      if (old.value === shown) old.seenBy.add(node);
      if (old.seenBy.has(node)) old.replacedAt.add(node);
      old.mayBeReplaced ||= old.reached.has(node) || old.seenBy.has(node);
    }
    if (value === undefined) return;
    this.#writes.push({ key, value, seenBy: new Set([node]), reached: new Set([node]), replacedAt: new Set(), mayBeReplaced: false });
  }

  /** Values may have travelled over these links, also by way of the third node. */
  flow(isOpen: (from: number, to: number) => boolean): void {
    for (const { reached } of this.#writes) for (const from of reached) for (const to of NODES) if (isOpen(from, to)) reached.add(to);
  }

  restart(node: number): void {
    for (const { seenBy, replacedAt } of this.#writes) {
      seenBy.delete(node);
      replacedAt.delete(node);
    }
  }

  /** Undefined stands for a missing key. */
  allowed(key: string): (string | undefined)[] {
    const writes = this.#of(key);
    const values = writes.filter(({ replacedAt }) => replacedAt.size === 0).map(({ value }) => value);
    const mustHaveValue = writes.some(({ seenBy, mayBeReplaced }) => seenBy.size > 0 && !mayBeReplaced);
    return mustHaveValue ? values : [...values, undefined];
  }

  /** All nodes agree on this allowed value. The other allowed ones may be its hidden siblings. */
  settle(key: string, shown: unknown): void {
    const isGone = ({ replacedAt }: Written): boolean => shown === undefined || replacedAt.size > 0;
    this.#writes = this.#writes.filter((write) => write.key !== key || !isGone(write));
    for (const write of this.#of(key)) {
      const mayBeLost = write.seenBy.size === 0;
      write.mayBeReplaced = write.value !== shown && (write.mayBeReplaced || mayBeLost);
      write.seenBy = new Set(NODES);
    }
  }

  #of(key: string): Written[] {
    return this.#writes.filter((write) => write.key === key);
  }
}
