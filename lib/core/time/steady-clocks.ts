/** Tells when the system clocks have agreed for long enough to replace the cluster time, which is rule 2 of time-votes.ts. */
import { medianOf, NEAR_MS } from "./agreement.ts";
import type { OwnTime } from "./own-time.ts";
import { unanimousClocks, type Ballot, type Vote } from "./time-votes.ts";

/** How long clocks must agree before they count without a second opinion, or against a confirmed time. */
export const GUESS_MS = 600_000;

/** The nodes of a new cluster start one after another. This delay stops the first node from deciding the time for all. */
const NEW_MS = 30_000;

/**
 * For this long after a confirmation, NTP may still correct the clocks that gave it. The time then follows them after `NEW_MS`, because
 * each TTL that is set until then is wrong by the whole correction: two hours behind, a session of an hour ends at the step.
 */
const NTP_MS = 3_600_000;

export class SteadyClocks {
  readonly #startedEmpty: boolean;
  /** The time on which all clocks agreed at the last vote, and since when they have. Undefined if they did not agree. */
  #agreement: { readonly shiftMs: number; readonly sinceMs: number } | undefined;

  constructor(startedEmpty: boolean) {
    this.#startedEmpty = startedEmpty;
  }

  /** Call at each vote. Returns the clocks, if all have agreed on one time for long enough. */
  onBallot(ballot: Ballot, time: OwnTime, monotonicMs: number): Vote[] | undefined {
    const [clocks, before] = [unanimousClocks(ballot), this.#agreement];
    this.#agreement = undefined;
    if (clocks === undefined) return undefined;
    const shiftMs = time.shiftMs + medianOf(clocks);
    const sinceMs = before !== undefined && Math.abs(shiftMs - before.shiftMs) <= NEAR_MS ? before.sinceMs : monotonicMs;
    this.#agreement = { shiftMs, sinceMs };
    const isNewCluster = this.#startedEmpty && !time.isConfirmed && ballot.floorAheadMs === undefined;
    const isNtpCorrection = time.isConfirmed && time.ageAt(sinceMs) < NTP_MS;
    return monotonicMs - sinceMs >= (isNewCluster || isNtpCorrection ? NEW_MS : GUESS_MS) ? clocks : undefined;
  }
}
