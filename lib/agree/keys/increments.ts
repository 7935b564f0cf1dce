/** Increments of one key that wait for their turn on this node share a commit. Otherwise each would cost a round of consensus. */
import { ConcordError } from "../../core/errors.ts";
import type { KvOperation } from "../../core/interface/kv.ts";
import type { Committed } from "./plan.ts";

/** Commits the operations when it is their key's turn. It calls `onTurn` before it reads them. */
type Commit = (key: string, operations: readonly KvOperation[], onTurn?: () => void) => Promise<Committed>;

interface Group {
  readonly operations: KvOperation[];
  readonly committed: Promise<Committed>;
}

const GROUP_MAX = 100;

export class SharedIncrements {
  readonly #commit: Commit;
  readonly #waiting = new Map<string, Group>();

  constructor(commit: Commit) {
    this.#commit = commit;
  }

  /** Only for an increment without a condition, whose key is busy. */
  async add(operation: KvOperation): Promise<Committed> {
    const { key, ttlMs } = operation;
    const name = `${ttlMs} ${key}`;
    let group = this.#waiting.get(name);
    if (group === undefined || group.operations.length === GROUP_MAX) {
      const operations: KvOperation[] = [];
      const close = (): void => void (this.#waiting.get(name)?.operations === operations && this.#waiting.delete(name));
      this.#waiting.set(name, (group = { operations, committed: this.#commit(key, operations, close) }));
    }
    const at = group.operations.push(operation) - 1;
    try {
      const { held, steps } = await group.committed;
      if (at === group.operations.length - 1) return { changed: [true], held };
      // This sum was replaced within the commit, so its tag must not match the stored value.
      return { changed: [true], held: new Map([[key, { ...held.get(key)!, value: steps![at]!.value, revision: 0 }]]) };
    } catch (error) {
      // Another increment may have caused this, and nothing was written.
      if (error instanceof ConcordError && error.code === "invalid" && group.operations.length > 1) return this.#commit(key, [operation]);
      throw error;
    }
  }
}
