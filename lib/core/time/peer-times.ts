/** The latest time report of each peer. Reports are stored relative to the monotonic clock, so they advance as time passes. */
import { AGREE_MS } from "./agreement.ts";
import type { Vote } from "./time-votes.ts";
import { TRUST, type TimeReport } from "./time-report.ts";

/** The maximum slew rate of cluster time, as a fraction of real time. */
export const SLEW_SHARE = 0.01;

/** How long a peer's report stays valid. */
export const REPORT_VALID_MS = 600_000;

/** Reports with a greater uncertainty are ignored. */
const ERROR_MS_MAX = 15_000;

/** The sender of a report, with its roles at the moment when the report arrives. */
export type Reporter = { readonly id: string } & Partial<Pick<Vote, "isPrimary" | "isSpoke" | "isHub">>;

interface Sample {
  readonly from: Reporter;
  readonly report: TimeReport;
  readonly errorMs: number;
  /** When the report was made, by the monotonic clock. Moved back by time that this clock did not count. */
  atMs: number;
}

export class PeerTimes {
  readonly #samples = new Map<string, Sample>();

  get size(): number {
    return this.#samples.size;
  }

  /** Returns false if the report is too imprecise. `sentMs`: when the ping that it answers was sent. */
  record(from: Reporter, report: TimeReport, sentMs: number, monotonicMs: number): boolean {
    const errorMs = report.errorMs + (monotonicMs - sentMs) / 2 + 1;
    if (errorMs > ERROR_MS_MAX) return false;
    this.#samples.set(from.id, { from, report, errorMs, atMs: (sentMs + monotonicMs) / 2 });
    return true;
  }

  forgetOld(monotonicMs: number): void {
    for (const [peer, { atMs }] of this.#samples) if (monotonicMs - atMs > REPORT_VALID_MS) this.#samples.delete(peer);
  }

  /** Accounts for time that the monotonic clock did not count. */
  pass(ms: number): void {
    for (const sample of this.#samples.values()) sample.atMs -= ms;
  }

  /** `shiftMs`: cluster time minus the monotonic clock. `primary`: the peer that this node follows now. */
  votes(shiftMs: number, monotonicMs: number, primary?: string): Vote[] {
    return Array.from(this.#samples.keys(), (peer) => this.voteOf(peer, shiftMs, monotonicMs, primary)!);
  }

  voteOf(peer: string, shiftMs: number, monotonicMs: number, primary?: string): Vote | undefined {
    const sample = this.#samples.get(peer);
    if (sample === undefined) return undefined;
    const { from, report, atMs } = sample;
    // Both nodes may have slewed since.
    const errorMs = sample.errorMs + 2 * SLEW_SHARE * (monotonicMs - atMs);
    return {
      aheadMs: report.ms - atMs - shiftMs,
      clockAheadMs: report.clockMs - atMs - shiftMs,
      errorMs,
      isPrompt: errorMs - report.errorMs <= AGREE_MS,
      ageMs: report.ageMs + monotonicMs - atMs,
      isConfirmed: report.trust !== TRUST.guessed,
      // Before its election it may have had another time.
      isPrimary: peer === primary && from.isPrimary === true,
      isSpoke: from.isSpoke === true,
      isHub: from.isHub === true,
    };
  }
}
