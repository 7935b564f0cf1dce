/** Pings the members when this node's report has changed, so that a move does not wait for the next round of pings at each step. */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Peer } from "../membership/peer.ts";
import type { PlacementDeps } from "../replica/placement.ts";
import type { Alarm } from "./alarm.ts";

/** The pause between two announcements grows with the cluster, which limits them to 200 pings a second. */
const PAUSE_MS_PER_MEMBER = 5;
const PAUSE_MS_MIN = 20;

export class Announcer {
  readonly #node: PlacementDeps;
  readonly #alarm: Alarm;
  /** The members that have been sent the current report. */
  #informed = new WeakSet<Peer>();
  #nextMs = -Infinity;

  constructor(node: PlacementDeps, alarm: Alarm) {
    this.#node = node;
    this.#alarm = alarm;
  }

  /** The report has changed. With a member, only that member needs a new one. */
  renew(member?: Peer): void {
    if (member === undefined) this.#informed = new WeakSet();
    else this.#informed.delete(member);
  }

  /** A member with an unanswered ping is pinged after its pong, which is a step of its own. */
  announce(now: Now): Output[] {
    const { membership, pings } = this.#node;
    const due = membership.peers().filter((member) => member.isUp && member.ping === undefined && !this.#informed.has(member));
    if (due.length === 0) return [];
    if (now.monotonicMs < this.#nextMs) return this.#alarm.at(this.#nextMs, now);
    this.#nextMs = now.monotonicMs + Math.max(PAUSE_MS_MIN, PAUSE_MS_PER_MEMBER * due.length);
    for (const member of due) this.#informed.add(member);
    return pings.pingIdle(due, now);
  }
}
