/**
 * Detects stalled repairs: a peer has differed for minutes and no data has arrived from it. The status and the log report since when, and
 * why. A slow repair is not stalled as long as data keeps arriving.
 */
import type { Output, RepairReceipt, StalledRepair } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";

/** Long enough for several pings, one aborted session and its backoff. */
const STALLED_AFTER_MS = 120_000;

const REPORT_EVERY_MS = 600_000;

interface Stall {
  /** Wall-clock time, for display. */
  sinceMs: number;
  /** The same instant on the monotonic clock. */
  beganMs: number;
  reportedMs: number;
  why: string;
}

const REASONS: Readonly<Record<Exclude<RepairReceipt["result"], "joined">, string>> = {
  behind: "it lacks writes from this node and is not fetching them",
  differs: "the data that it sends does not account for the difference",
  "too-many-drops": "the repair would remove too large a share of this store",
  interrupted: "it does not respond to repair requests",
};

export class Stalls {
  readonly #stalls = new Map<string, Stall>();

  /** The peer's summary differs from this node's. */
  onDiffers(peer: string, now: Now): void {
    if (!this.#stalls.has(peer))
      this.#stalls.set(peer, { ...startTimes(now), reportedMs: -Infinity, why: "the repair has not started yet" });
  }

  /** Data is moving between the two nodes. */
  onProgress(peer: string, now: Now): void {
    const stall = this.#stalls.get(peer);
    if (stall !== undefined) Object.assign(stall, startTimes(now));
  }

  /** `rejection`: why data from the peer was rejected, if any was. */
  onEnded(peer: string, result: RepairReceipt["result"], rejection: string | undefined): void {
    const stall = this.#stalls.get(peer);
    if (result === "joined") this.#stalls.delete(peer);
    else if (stall !== undefined) stall.why = rejection ?? REASONS[result];
  }

  /** The peer is in sync, or is down. */
  forget(peer: string): void {
    this.#stalls.delete(peer);
  }

  list({ monotonicMs }: Now): StalledRepair[] {
    return [...this.#stalls]
      .filter(([, { beganMs }]) => monotonicMs - beganMs >= STALLED_AFTER_MS)
      .map(([peer, { sinceMs, why }]) => ({ peer, sinceMs, why }));
  }

  /** Returns the events to log. */
  onTick(now: Now): Output[] {
    return this.list(now).flatMap((stalled): Output[] => {
      const stall = this.#stalls.get(stalled.peer)!;
      if (now.monotonicMs - stall.reportedMs < REPORT_EVERY_MS) return [];
      stall.reportedMs = now.monotonicMs;
      const forMs = now.monotonicMs - stall.beganMs;
      return [{ type: "event", event: { kind: "repair-stalled", peer: stalled.peer, forMs, why: stalled.why } }];
    });
  }
}

function startTimes({ wallMs, monotonicMs }: Now): Pick<Stall, "sinceMs" | "beganMs"> {
  return { sinceMs: wallMs, beganMs: monotonicMs };
}
