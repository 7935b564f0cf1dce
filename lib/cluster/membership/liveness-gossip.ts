/**
 * What the members tell each other of who is up: for each member how long ago anybody has heard it, and who does not answer.
 *
 * Times are told as ages in whole seconds, rounded up. So nobody can seem to be heard later than it was, however many hands the news goes
 * through, and a member that is silent grows old everywhere. That one does not answer is a claim. It counts until somebody has heard the
 * member after it: whoever pings that member tries so at once.
 */
import type { ToldHearsay } from "../../core/wire/member-gossip.ts";

/** Older than this is as good as never. */
const AGE_MAX = 255;

/**
 * Whoever hears the member has so long to say so, from the moment at which the claim has come here. Not where the member's machine has said that
 * the process is gone.
 */
const OBJECTION_MS = 8_000;

interface Claim {
  /** When the member did not answer. */
  readonly missedMs: number;
  readonly isSure: boolean;
  /** When this node heard of it. */
  readonly cameMs: number;
}

/** All times are by the monotonic clock. */
export class Hearsay {
  /** By the member's id. */
  readonly #heardMs = new Map<string, number>();
  readonly #claims = new Map<string, Claim>();

  /** The member has said something to this node. */
  hear(id: string, nowMs: number): void {
    this.#heardMs.set(id, nowMs);
  }

  /** It does not answer this node. `isSure`: its machine says that the process is gone. */
  miss(id: string, isSure: boolean, nowMs: number): void {
    this.#claims.set(id, { missedMs: nowMs, isSure, cameMs: nowMs });
  }

  heardMs(id: string): number {
    return this.#heardMs.get(id) ?? -Infinity;
  }

  /** Somebody misses the member, and nobody has heard it since. */
  isMissed(id: string): boolean {
    return (this.#claims.get(id)?.missedMs ?? -Infinity) > this.heardMs(id);
  }

  /** Undefined as long as nothing is known of it. `silentMsMax`: how long news may take to come here. */
  isUp(id: string, silentMsMax: number, nowMs: number): boolean | undefined {
    const heardMs = this.#heardMs.get(id);
    if (heardMs === undefined) return undefined;
    const claim = this.isMissed(id) ? this.#claims.get(id) : undefined;
    if (claim !== undefined && (claim.isSure || nowMs - claim.cameMs >= OBJECTION_MS)) return false;
    return nowMs - heardMs <= silentMsMax;
  }

  /** `ids`: of all members, in the order in which the receiver has them too. */
  tell(ids: readonly string[], own: string, nowMs: number): ToldHearsay {
    const ages = Uint8Array.from(ids, (id) => (id === own ? 0 : ageOf(this.heardMs(id), nowMs)));
    const missed = ids.flatMap((id, at) => {
      const claim = this.isMissed(id) ? this.#claims.get(id)! : undefined;
      return claim === undefined
        ? []
        : [{ at, isSure: claim.isSure, age: Math.min(AGE_MAX, Math.floor((nowMs - claim.missedMs) / 1_000)) }];
    });
    return { ages, missed };
  }

  take(ids: readonly string[], { ages, missed }: ToldHearsay, nowMs: number): void {
    if (ages.length !== ids.length) return;
    for (const [at, id] of ids.entries()) {
      const heardMs = nowMs - ages[at]! * 1_000;
      if (ages[at]! < AGE_MAX && heardMs > this.heardMs(id)) this.#heardMs.set(id, heardMs);
    }
    for (const { at, age, isSure } of missed) {
      const id = ids[at];
      const missedMs = nowMs - age * 1_000;
      // The same claim comes by several ways, and a second is as exact as it gets.
      const known = id === undefined || !this.isMissed(id) ? undefined : this.#claims.get(id);
      if (id === undefined || missedMs <= this.heardMs(id) || (known !== undefined && (known.isSure || !isSure))) continue;
      this.#claims.set(id, { missedMs, isSure, cameMs: nowMs });
    }
  }

  /** Forgets whoever is no member. */
  keep(ids: ReadonlySet<string>): void {
    for (const map of [this.#heardMs, this.#claims]) for (const id of map.keys()) if (!ids.has(id)) map.delete(id);
  }
}

function ageOf(heardMs: number, nowMs: number): number {
  return Math.min(AGE_MAX, Math.ceil((nowMs - heardMs) / 1_000));
}
