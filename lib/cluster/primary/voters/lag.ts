/** Tells a follower that keeps up with its primary from one that only counts. A copy has the point of a moment ago, or it is behind. */
import { comparePoints, type Point } from "../../../core/wire/point.ts";

export class Lag {
  /** The next point that the copy must reach, and when the primary had it. */
  #target: { readonly point: Point; readonly atMs: number } | undefined;
  /** The copy has all that the primary had at this time. */
  #caughtUpMs = -Infinity;

  update(own: Point | undefined, primary: Point, nowMs: number): void {
    const target = this.#target ?? { point: primary, atMs: nowMs };
    const hasArrived = comparePoints(own, target.point) >= 0;
    if (hasArrived) this.#caughtUpMs = comparePoints(own, primary) >= 0 ? nowMs : target.atMs;
    this.#target = hasArrived ? undefined : target;
  }

  hasAllUntil(ms: number): boolean {
    return this.#caughtUpMs >= ms;
  }
}
