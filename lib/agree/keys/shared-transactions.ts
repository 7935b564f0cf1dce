/**
 * Sends the reads, or the unconditional writes, of one event loop iteration as one transaction, because a request costs etcd far more than
 * an operation. The transaction starts after all its callers have asked, so each of them is still linearizable.
 */
import type { Operation, TxnResult } from "../client/messages.ts";

/** Well below etcd's limits, and few enough that the largest values fit into one response. */
const OPERATIONS_MAX = 32;
const BYTES_MAX = 256 * 1024;

interface Group {
  readonly operations: Operation[];
  readonly keys: Set<string>;
  bytes: number;
  readonly result: Promise<TxnResult>;
}

export class SharedTransactions {
  readonly #send: (operations: readonly Operation[]) => Promise<TxnResult>;
  #open: Group | undefined;

  constructor(send: (operations: readonly Operation[]) => Promise<TxnResult>) {
    this.#send = send;
  }

  /** Resolves as if the operation on `key` had been sent alone. `bytes` is the size of the value that it writes. */
  async add(key: string, operation: Operation, bytes = 0): Promise<TxnResult> {
    const open = this.#open;
    // etcd refuses a transaction that writes a key twice.
    const fits = open !== undefined && open.operations.length < OPERATIONS_MAX && open.bytes + bytes <= BYTES_MAX && !open.keys.has(key);
    const group = fits ? open : this.#begin();
    const at = group.operations.push(operation) - 1;
    group.keys.add(key);
    group.bytes += bytes;
    const result = await group.result;
    return { ...result, results: [result.results[at]!] };
  }

  #begin(): Group {
    const result = new Promise((resolve) => setImmediate(resolve)).then(() => {
      if (this.#open === group) this.#open = undefined;
      return this.#send(group.operations);
    });
    const group: Group = { operations: [], keys: new Set(), bytes: 0, result };
    return (this.#open = group);
  }
}
