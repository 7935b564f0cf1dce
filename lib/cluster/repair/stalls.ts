/**
 * Notices repairs that make no progress: for minutes a peer has held something else, and nothing comes of it. The status and the log then
 * say since when, and why.
 *
 * A repair that is only slow counts as progress as long as something arrives.
 */
import type { Output, RepairReceipt, StalledRepair } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";

/** Several pings, a session that is given up, and the pause behind it. */
const STALLED_AFTER_MS = 120_000;

const TELL_EVERY_MS = 600_000;

interface Stall {
  /** By this machine's clock, for people. */
  sinceMs: number;
  /** The same by the monotonic one. */
  beganMs: number;
  toldMs: number;
  why: string;
}

const WHYS: Readonly<Record<Exclude<RepairReceipt["result"], "joined">, string>> = {
  behind: "it lacks writes of this node, and does not repair from here",
  differs: "what it sends does not explain the difference",
  "too-many-drops": "the repair would remove too large a share of this store",
  interrupted: "it does not answer what it is asked for",
};

export class Stalls {
  readonly #stalls = new Map<string, Stall>();

  /** The peer holds something else. */
  onDiffers(peer: string, now: Now): void {
    if (!this.#stalls.has(peer)) this.#stalls.set(peer, { ...begun(now), toldMs: -Infinity, why: "its turn has not come" });
  }

  /** Something has come of it, or is about to. */
  onProgress(peer: string, now: Now): void {
    const stall = this.#stalls.get(peer);
    if (stall !== undefined) Object.assign(stall, begun(now));
  }

  /** `refusal`: why something that it sent was not taken. */
  onEnded(peer: string, result: RepairReceipt["result"], refusal: string | undefined): void {
    const stall = this.#stalls.get(peer);
    if (result === "joined") this.#stalls.delete(peer);
    else if (stall !== undefined) stall.why = refusal ?? WHYS[result];
  }

  /** It holds the same now, or is not there. */
  forget(peer: string): void {
    this.#stalls.delete(peer);
  }

  list({ monotonicMs }: Now): StalledRepair[] {
    return [...this.#stalls]
      .filter(([, { beganMs }]) => monotonicMs - beganMs >= STALLED_AFTER_MS)
      .map(([peer, { sinceMs, why }]) => ({ peer, sinceMs, why }));
  }

  /** What the log is to say. */
  onTick(now: Now): Output[] {
    return this.list(now).flatMap((stalled): Output[] => {
      const stall = this.#stalls.get(stalled.peer)!;
      if (now.monotonicMs - stall.toldMs < TELL_EVERY_MS) return [];
      stall.toldMs = now.monotonicMs;
      const forMs = now.monotonicMs - stall.beganMs;
      return [{ type: "event", event: { kind: "repair-stalled", peer: stalled.peer, forMs, why: stalled.why } }];
    });
  }
}

function begun({ wallMs, monotonicMs }: Now): Pick<Stall, "sinceMs" | "beganMs"> {
  return { sinceMs: wallMs, beganMs: monotonicMs };
}
