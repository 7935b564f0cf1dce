/** What keeps a guessed time from removing live values: a floor if any node has had a confirmed time, and a wait. */
import { GUESS_MS } from "./steady-clocks.ts";

export class GuessLimits {
  /** The real time is not earlier than this shift. Undefined if no floor is known. Others only read it. */
  floorShiftMs: number | undefined;
  /** When the wait began, by the monotonic clock: at the start, or at the last step forward without a floor. */
  #waitsSinceMs: number;
  /** The store may hold values whose deadlines were set under another time than the present one. */
  #hasValuesOfOtherTime: boolean;

  constructor(floorMs: number | undefined, isStoreEmpty: boolean, monotonicMs: number) {
    this.floorShiftMs = floorMs === undefined ? undefined : floorMs - monotonicMs;
    this.#waitsSinceMs = monotonicMs;
    this.#hasValuesOfOtherTime = !isStoreEmpty;
  }

  /** A value that was written under the present guess needs no wait, because the error of the guess cancels out. */
  allowsRemoval(monotonicMs: number): boolean {
    return !this.#hasValuesOfOtherTime || monotonicMs - this.#waitsSinceMs >= GUESS_MS;
  }

  raiseFloor(floorMs: number, monotonicMs: number): void {
    this.floorShiftMs = Math.max(this.floorShiftMs ?? -Infinity, floorMs - monotonicMs);
  }

  onPeerValues(): void {
    this.#hasValuesOfOtherTime = true;
  }

  /** A session of an hour looks expired after a wrong step of a day forward. Without a floor, only a new wait keeps it from removal. */
  onStep(aheadMs: number, monotonicMs: number): void {
    if (aheadMs < 0 || this.floorShiftMs !== undefined) return;
    this.#waitsSinceMs = monotonicMs;
    this.#hasValuesOfOtherTime = true;
  }

  /** Accounts for time that the monotonic clock did not count. */
  pass(ms: number): void {
    if (this.floorShiftMs !== undefined) this.floorShiftMs += ms;
  }
}
