/** The cluster time that this node has now: its value, its uncertainty and its age, and each way in which they change. */
import { agree, AGREE_MS } from "./agreement.ts";
import type { TimeAtStart } from "./time-at-start.ts";
import { SAME_AGE_MS, SETTLED_MS, YOUNG_MS, type Verdict, type Vote } from "./time-votes.ts";

export class OwnTime {
  /** Cluster time minus the monotonic clock. Others only read this field and the next two. */
  shiftMs: number;
  /** False while the time is a guess. */
  isConfirmed: boolean;
  /** The uncertainty relative to the node that this time was adopted from. */
  errorMs: number;
  /** When this time was first confirmed on any node, by the monotonic clock. Its age counts from then. */
  #bornMs: number;
  /** Since when each vote has had a rival that is not clearly younger (see `backdateBeforeRivals`). Undefined if the last vote had none. */
  #rivalSinceMs: number | undefined;
  #lastReadMs = 0;

  constructor(start: TimeAtStart, monotonicMs: number) {
    this.shiftMs = start.ms - monotonicMs;
    this.isConfirmed = start.isConfirmed;
    this.errorMs = start.errorMs;
    this.#bornMs = monotonicMs - start.ageMs;
  }

  /** After a small correction backwards, the time stands still until it has caught up. It only runs backwards if it was clearly wrong. */
  read(monotonicMs: number): number {
    const ms = Math.floor(monotonicMs + this.shiftMs);
    if (ms > this.#lastReadMs || this.#lastReadMs - ms > 2 * AGREE_MS) this.#lastReadMs = ms;
    return this.#lastReadMs;
  }

  ageAt(monotonicMs: number): number {
    return monotonicMs - this.#bornMs;
  }

  /** Accounts for time that the monotonic clock did not count. */
  pass(ms: number): void {
    this.shiftMs += ms;
    this.#bornMs -= ms;
  }

  /** Moves towards a time that is `aheadMs` ahead, by at most `mostMs`. */
  slew(aheadMs: number, mostMs: number): void {
    this.shiftMs += Math.max(-mostMs, Math.min(mostMs, aheadMs));
  }

  /** Takes the time that has won a vote. */
  follow({ aheadMs, errorMs, ageMs, isConfirmed, isOurs }: Verdict, monotonicMs: number): void {
    if (isOurs && isConfirmed === this.isConfirmed) {
      // This time has won, so it only learns its age. Slewing corrects the rest.
      this.#bornMs = Math.min(this.#bornMs, monotonicMs - ageMs);
      return;
    }
    // A report says "3 s ahead, give or take 4 s". That may be only its delay, so the 3 s are added to the error and not to the time.
    const doubtfulMs = isOurs ? Math.max(-errorMs, Math.min(errorMs, aheadMs)) : 0;
    this.shiftMs += aheadMs - doubtfulMs;
    this.errorMs = errorMs + Math.abs(doubtfulMs);
    this.#bornMs = monotonicMs - ageMs;
    this.isConfirmed = isConfirmed;
  }

  /**
   * Makes this time count as older than its rivals: the confirmed times that have lost the vote.
   *
   * A hub and most spokes have a time that is one hour old. One spoke returns with another time, which is two hours old. At the hub the
   * majority wins. But that spoke hears only the hub, and between two nodes the older time wins, so it would keep its own for ever. The
   * hub therefore raises its time's age to a little over two hours, and the spoke follows.
   *
   * An age of over a day has a price: the clocks can no longer correct the time. So such a rival first gets a minute to give way by itself.
   */
  backdateBeforeRivals(votes: readonly Vote[], winner: Verdict, monotonicMs: number): void {
    const rivals = votes.filter((vote) => vote.isConfirmed && !agree(vote, winner));
    // Without rivals this is Infinity.
    const bornBeforeRivalsMs = monotonicMs - Math.max(...rivals.map(({ ageMs }) => ageMs)) - 2 * SAME_AGE_MS;
    this.#rivalSinceMs = bornBeforeRivalsMs < this.#bornMs ? (this.#rivalSinceMs ?? monotonicMs) : undefined;
    const waitMs = monotonicMs - bornBeforeRivalsMs > SETTLED_MS ? YOUNG_MS : 0;
    if (this.#rivalSinceMs !== undefined && monotonicMs - this.#rivalSinceMs >= waitMs) this.#bornMs = bornBeforeRivalsMs;
  }

  /** Replaces a time that was received over a slow link by the first more precise report of the same time. */
  refine(peerVotes: readonly Vote[]): void {
    for (const { aheadMs, errorMs, isConfirmed, isPrompt } of peerVotes) {
      // All nodes may have their time from one slow report, with errors of 6 to 10 s. Then no error is half of another, and times that
      // are seconds apart would agree for ever. So a prompt report also counts if its error is over a second smaller.
      const isMorePrecise = errorMs <= this.errorMs / 2 || (isPrompt === true && errorMs < this.errorMs - AGREE_MS);
      const isSameTime = isConfirmed === this.isConfirmed && Math.abs(aheadMs) <= errorMs + this.errorMs;
      if (!isMorePrecise || !isSameTime) continue;
      this.shiftMs += aheadMs;
      this.errorMs = errorMs;
      return;
    }
  }
}
