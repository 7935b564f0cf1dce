/**
 * Liveness gossip: members tell each other how long ago each member was last seen, and which members do not respond.
 *
 * Times are sent as ages in whole seconds, rounded up. A member therefore never appears more recently seen than it was, however often the
 * age is forwarded, and a silent member ages on all nodes. A missed ping raises a suspicion. The suspicion holds until some node sees the
 * member again, and the nodes that ping the member try this immediately.
 */
import type { LivenessReport } from "../../core/wire/member-gossip.ts";

/** The highest age, in seconds. It means "never seen". */
const AGE_MAX = 255;

/**
 * The time that other nodes have to refute a suspicion, counted from its arrival here. It does not apply if the member's machine has
 * reported that the process is gone.
 */
const REFUTE_MS = 8_000;

interface Suspicion {
  /** When the member failed to respond. */
  readonly missedMs: number;
  readonly isSure: boolean;
  /** When this node received the suspicion. */
  readonly receivedMs: number;
}

/** All times are monotonic. */
export class LivenessGossip {
  /** When each member was last seen by any node, by member id. */
  readonly #lastSeenMs = new Map<string, number>();
  readonly #suspicions = new Map<string, Suspicion>();

  /** Records a message from the member. */
  markSeen(id: string, nowMs: number): void {
    this.#lastSeenMs.set(id, nowMs);
  }

  /** Records a missed ping. `isSure` is true if the member's machine reported that the process is gone. */
  suspect(id: string, isSure: boolean, nowMs: number): void {
    this.#suspicions.set(id, { missedMs: nowMs, isSure, receivedMs: nowMs });
  }

  lastSeenMs(id: string): number {
    return this.#lastSeenMs.get(id) ?? -Infinity;
  }

  /** True if the member is suspected and no node has seen it since. */
  isSuspected(id: string): boolean {
    return (this.#suspicions.get(id)?.missedMs ?? -Infinity) > this.lastSeenMs(id);
  }

  /** Undefined while nothing is known about the member. `silentMsMax` is the longest time that gossip needs to reach this node. */
  isUp(id: string, silentMsMax: number, nowMs: number): boolean | undefined {
    const seenAtMs = this.#lastSeenMs.get(id);
    if (seenAtMs === undefined) return undefined;
    const suspicion = this.isSuspected(id) ? this.#suspicions.get(id) : undefined;
    if (suspicion !== undefined && (suspicion.isSure || nowMs - suspicion.receivedMs >= REFUTE_MS)) return false;
    return nowMs - seenAtMs <= silentMsMax;
  }

  /** `ids` lists all members, in the same order as on the receiver. */
  report(ids: readonly string[], own: string, nowMs: number): LivenessReport {
    const ages = Uint8Array.from(ids, (id) => (id === own ? 0 : ageOf(this.lastSeenMs(id), nowMs)));
    const missed = ids.flatMap((id, at) => {
      const suspicion = this.isSuspected(id) ? this.#suspicions.get(id)! : undefined;
      return suspicion === undefined
        ? []
        : [{ at, isSure: suspicion.isSure, age: Math.min(AGE_MAX, Math.floor((nowMs - suspicion.missedMs) / 1_000)) }];
    });
    return { ages, missed };
  }

  merge(ids: readonly string[], { ages, missed }: LivenessReport, nowMs: number): void {
    if (ages.length !== ids.length) return;
    for (const [at, id] of ids.entries()) {
      const seenAtMs = nowMs - ages[at]! * 1_000;
      if (ages[at]! < AGE_MAX && seenAtMs > this.lastSeenMs(id)) this.#lastSeenMs.set(id, seenAtMs);
    }
    for (const { at, age, isSure } of missed) {
      const id = ids[at];
      const missedMs = nowMs - age * 1_000;
      // The same suspicion arrives over several paths, with times that differ by rounding. Keep the first.
      const known = id === undefined || !this.isSuspected(id) ? undefined : this.#suspicions.get(id);
      if (id === undefined || missedMs <= this.lastSeenMs(id) || (known !== undefined && (known.isSure || !isSure))) continue;
      this.#suspicions.set(id, { missedMs, isSure, receivedMs: nowMs });
    }
  }

  /** Drops all entries except those of the given members. */
  retain(ids: ReadonlySet<string>): void {
    for (const map of [this.#lastSeenMs, this.#suspicions]) for (const id of map.keys()) if (!ids.has(id)) map.delete(id);
  }
}

function ageOf(seenAtMs: number, nowMs: number): number {
  return Math.min(AGE_MAX, Math.ceil((nowMs - seenAtMs) / 1_000));
}
