/** A request that is written in several batches. Its error must say what the earlier batches have stored. */
import { ConcordError } from "../errors.ts";
import type { KvReceipt } from "../interface/kv.ts";

export class BulkWrite {
  /** The operations that are known to be stored. */
  stored = 0;
  /** The first batch's error of too few copies. It promises that the write stays, so throw it only after the last batch. */
  shortfall: ConcordError | undefined;
  #copies: number | undefined;

  /** The nodes that are known to hold all batches. */
  get copies(): number {
    return this.#copies ?? 1;
  }

  /** Resolves with undefined if the batch has too few copies. Later batches then wait for none, because each would time out too. */
  async add(count: number, copies: number | undefined, write: (copies: number) => Promise<KvReceipt>): Promise<KvReceipt | undefined> {
    try {
      const receipt = await write(this.shortfall === undefined ? (copies ?? 1) : 1);
      this.stored += count;
      this.#copies = Math.min(this.#copies ?? Infinity, receipt.copies);
      return receipt;
    } catch (error) {
      if (!(error instanceof ConcordError)) throw error;
      this.stored += error.code === "too-few-copies" ? count : error.stored;
      if (error.code !== "too-few-copies") throw error;
      this.shortfall ??= error;
      return undefined;
    }
  }
}

/** Adds what a request has stored to its error, as a number and in words. */
export function withStored(error: unknown, stored: number, words: string): unknown {
  if (stored === 0 || !(error instanceof ConcordError)) return error;
  return new ConcordError(error.code, `${error.message} (${words})`, { cause: error, stored, operation: error.operation });
}
