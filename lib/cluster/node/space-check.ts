/**
 * Rejects a client's write when the disk is full. The check runs before anything changes, so the node keeps running.
 *
 * Deletions that are still being written may free enough space. A write therefore waits for them once, and is rejected only if the disk is still full.
 * Later writes wait behind it. Otherwise `SET k` and `DEL k` in one pipeline could change places, and leave the key.
 */
import type { Storage, StorageReader } from "../../core/ports.ts";
import { diskFull, hasDiskSpace } from "../../core/rows/disk-space.ts";
import { addedBytes } from "../replica/input.ts";
import type { Replica } from "../replica/replica.ts";
import type { DurableOutput, Queued } from "./write-batch.ts";

export class SpaceCheck {
  readonly #waiting: Queued[] = [];
  readonly #name: string;
  /** Includes the changes that are not durable yet. */
  readonly #reader: StorageReader;
  readonly #storage: Storage;
  readonly #retry: (writes: readonly Queued[]) => void;

  /** `retry` must put the writes ahead of all that have arrived since. */
  constructor({ self, placement }: Replica, storage: Storage, retry: (writes: readonly Queued[]) => void) {
    this.#name = self.name;
    this.#reader = placement.reader;
    this.#storage = storage;
    this.#retry = retry;
  }

  get isWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** Returns the outputs that replace a write that waits or does not fit, or undefined if the input may proceed. */
  intercept(queued: Queued): DurableOutput[] | undefined {
    const { input } = queued;
    if (input.type !== "write") return undefined;
    if (!this.isWaiting) {
      const bytes = addedBytes(input.operations);
      if (bytes === 0 || hasDiskSpace(this.#reader, bytes, 0, input.isConsuming)) return undefined;
      if (queued.hasWaited === true)
        return [{ type: "answer-client", ticket: input.ticket, result: { ok: false, error: diskFull(this.#name), copies: 0 } }];
      const retry = (): void => this.#retry(this.#waiting.splice(0));
      // An error can be ignored here, because a failed storage also rejects the next batch.
      this.#storage.write([]).then(retry, retry);
    }
    this.#waiting.push({ ...queued, hasWaited: true });
    return [];
  }
}
