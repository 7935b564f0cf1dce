/**
 * Rejects a client's write when the disk is full. The check runs before anything changes, so the node keeps running.
 *
 * Deletions that are still being written may free enough space. A write therefore waits for them once, and is rejected only if the disk is still full.
 */
import { bytesOfChange } from "../../core/collections/changes.ts";
import type { Storage, StorageReader } from "../../core/ports.ts";
import { diskFull, hasDiskSpace } from "../../core/rows/disk-space.ts";
import type { Operation, Replica } from "../replica/replica.ts";
import type { DurableOutput, Queued } from "./write-batch.ts";

/** Estimated overhead of one value: three copies of its key, and its metadata. */
const OVERHEAD_BYTES = 512;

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
    if (bytes === 0 || hasDiskSpace(this.#reader, bytes)) return undefined;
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

/** Deletions count as zero. */
function addedBytes(operations: readonly Operation[]): number {
  let bytes = 0;
  for (const { write, touch, collection } of operations) {
    if (write !== undefined || touch !== undefined) bytes += OVERHEAD_BYTES + (write?.value.length ?? 0);
    for (const change of collection?.write?.changes ?? []) if (change.kind !== "remove") bytes += OVERHEAD_BYTES + bytesOfChange(change);
  }
  return bytes;
}
