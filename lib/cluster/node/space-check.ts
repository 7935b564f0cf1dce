/**
 * Rejects a client's write when the disk is full. The check runs before anything changes, so the node keeps running.
 *
 * Deletions that are still being written may free enough space. A write therefore waits for them once, and is rejected only if the disk is still full.
 */
import type { Storage, StorageReader } from "../../core/ports.ts";
import { diskFull, hasDiskSpace } from "../../core/rows/disk-space.ts";
import { addedBytes } from "../replica/input.ts";
import type { Replica } from "../replica/replica.ts";
import type { DurableOutput, Queued } from "./write-batch.ts";

export class SpaceCheck {
  /** The number of writes that wait for a second check. */
  waiting = 0;
  readonly #name: string;
  /** Includes the changes that are not durable yet. */
  readonly #reader: StorageReader;
  readonly #storage: Storage;
  readonly #retry: (queued: Queued) => void;

  constructor({ self, placement }: Replica, storage: Storage, retry: (queued: Queued) => void) {
    this.#name = self.name;
    this.#reader = placement.reader;
    this.#storage = storage;
    this.#retry = retry;
  }

  /** Returns the outputs that replace a write that does not fit, or undefined if the input may proceed. */
  intercept(queued: Queued): DurableOutput[] | undefined {
    const { input } = queued;
    if (input.type !== "write") return undefined;
    const bytes = addedBytes(input.operations);
    if (bytes === 0 || hasDiskSpace(this.#reader, bytes, 0, input.isConsuming)) return undefined;
    if (queued.hasWaited === true)
      return [{ type: "answer-client", ticket: input.ticket, result: { ok: false, error: diskFull(this.#name), copies: 0 } }];
    this.waiting++;
    const retry = (): void => {
      this.waiting--;
      this.#retry({ ...queued, hasWaited: true });
    };
    // An error can be ignored here, because a failed storage also rejects the next batch.
    this.#storage.write([]).then(retry, retry);
    return [];
  }
}
