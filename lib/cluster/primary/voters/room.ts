/** A follower that has refused a value for lack of space. Its undo rows may take what it needs, and go only with its point. */
import type { Output } from "../../../core/interface/output.ts";
import { isNearlyFull, REFUSED_AS_FULL } from "../../../core/rows/disk-space.ts";
import type { History } from "../../../core/history/history.ts";
import type { Store } from "../../../core/store/store.ts";
import { comparePoints, type Point } from "../../../core/wire/point.ts";

export class Room {
  readonly #store: Store;
  /** The copy had this point at its last refusal. `isFull`: no space has been freed since. */
  #refusal: { readonly point: Point | undefined; isFull: boolean } | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  /** It has refused a value, and has not caught up since. */
  get lacksSpace(): boolean {
    return this.#refusal !== undefined;
  }

  /** Only a torn copy has undo rows. */
  get needsRoom(): boolean {
    return this.lacksSpace && this.#store.history?.isTorn === true;
  }

  /** `offered`: the primary's latest point. A repair can bring the copy there before it refuses a push, and no later point need follow. */
  afterStep(history: History, offered: Point | undefined, outputs: readonly Output[]): void {
    const { point } = history;
    const isCurrent = (): boolean => offered !== undefined && comparePoints(point, offered) >= 0 && !history.isTorn;
    if (this.lacksSpace && (comparePoints(point, this.#refusal?.point) > 0 || isCurrent())) this.#refusal = undefined;
    if (outputs.some(isRefusalAsFull)) this.#refusal = { point, isFull: isNearlyFull(this.#store.reader) };
  }

  onLeading(): void {
    this.#refusal = undefined;
  }

  dropPoint(history: History): void {
    history.dropPoint();
    this.#refusal = { point: undefined, isFull: true };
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
