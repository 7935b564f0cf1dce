/** A follower that has refused a value for lack of space. Its undo rows may take what it needs, and go only with its point. */
import type { Output } from "../../../core/interface/output.ts";
import { hasDiskSpace, isNearlyFull, LARGEST_VALUE_BYTES, REFUSED_AS_FULL } from "../../../core/rows/disk-space.ts";
import type { History } from "../../../core/history/history.ts";
import { MERGED_BYTES_MAX } from "../../../core/store/capacity.ts";
import type { Store } from "../../../core/store/store.ts";
import { comparePoints, type Point } from "../../../core/wire/point.ts";

interface Refusal {
  /** The copy's point at that time. */
  readonly point: Point | undefined;
  /** The disk was not nearly full, so the entry was larger than a usual value. */
  readonly wasOversized: boolean;
  /** No space has been freed since. */
  isFull: boolean;
}

export class Room {
  readonly #store: Store;
  #refusal: Refusal | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  /** It has refused a value, and has not caught up since. */
  get lacksSpace(): boolean {
    return this.#refusal !== undefined;
  }

  /** Whether the undo rows are what fills the disk. Otherwise the point, and so the vote, would go for nothing. Deletions add such rows. */
  get needsRoom(): boolean {
    const { history, reader } = this.#store;
    if (this.#refusal === undefined || history?.isTorn !== true) return false;
    const undoBytes = history.measureUndoRows();
    if (isNearlyFull(reader)) return !isNearlyFull(reader, undoBytes);
    return this.#refusal.wasOversized && undoBytes >= LARGEST_VALUE_BYTES && !hasDiskSpace(reader, MERGED_BYTES_MAX);
  }

  /** `offered`: the primary's latest point. A repair can bring the copy there before it refuses a push, and no later point need follow. */
  afterStep(history: History, offered: Point | undefined, outputs: readonly Output[]): void {
    const { point } = history;
    const isCurrent = (): boolean => offered !== undefined && comparePoints(point, offered) >= 0 && !history.isTorn;
    if (this.lacksSpace && (comparePoints(point, this.#refusal?.point) > 0 || isCurrent())) this.#refusal = undefined;
    if (!outputs.some(isRefusalAsFull)) return;
    const isFull = isNearlyFull(this.#store.reader);
    this.#refusal = { point, wasOversized: !isFull, isFull };
  }

  onLeading(): void {
    this.#refusal = undefined;
  }

  dropPoint(history: History): void {
    history.dropPoint();
    this.#refusal = { point: undefined, wasOversized: false, isFull: true };
  }

  /** True once, when space has been freed after a refusal. */
  takeFreedSpace(): boolean {
    if (this.#refusal?.isFull !== true || isNearlyFull(this.#store.reader)) return false;
    this.#refusal.isFull = false;
    return true;
  }
}

function isRefusalAsFull(output: Output): boolean {
  return output.type === "event" && output.event.kind === "refused" && output.event.why === REFUSED_AS_FULL;
}
