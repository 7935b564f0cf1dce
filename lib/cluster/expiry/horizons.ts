/**
 * A peer's horizon is a time at which it held nothing that this copy has not seen: that of a ping with an equal summary, or of the last
 * ping before a complete repair. Horizons are kept only in memory, because a saved one could outlive the data that it vouches for.
 */
import { PAUSED_AFTER_MS } from "../../core/data/ticks.ts";
import type { Now } from "../../core/ports.ts";
import type { Contacts } from "../membership/contacts.ts";
import type { Peer } from "../membership/peer.ts";

/** The nodes' times agree to about a second. */
export const TIME_ERROR_MS = 2_000;

export class Horizons {
  readonly #contacts: Contacts;
  readonly #horizons = new Map<string, { readonly ms: number; readonly version: number | undefined }>();
  /** When each peer's pushes last did not all arrive. */
  readonly #missedMs = new WeakMap<Peer, number>();
  #repair: { readonly member: Peer; readonly reportedMs: number | undefined } | undefined;
  #departures: number;
  #tickedMs: number;
  /** When this process last went on after a pause. */
  #resumedMs: number;

  constructor(contacts: Contacts, { wallMs }: Now) {
    this.#contacts = contacts;
    this.#departures = contacts.departures;
    this.#tickedMs = this.#resumedMs = wallMs;
  }

  /** 0 if there is none. It ends when the member's row changes: another process may speak for the id, such as a twin that lags behind. */
  of(id: string): number {
    const horizon = this.#horizons.get(id);
    return horizon !== undefined && horizon.version === this.#contacts.versionOf(id) ? horizon.ms : 0;
  }

  /** Whether the peer, which is up, may hold writes that are not on their way here. */
  lagsBehind(member: Peer, { wallMs }: Now): boolean {
    const missedMs = Math.max(member.sinceMs, this.#resumedMs, this.#missedMs.get(member) ?? 0);
    return this.of(member.id) + 2 * TIME_ERROR_MS < missedMs || wallMs - this.#tickedMs > PAUSED_AFTER_MS;
  }

  onTick({ wallMs }: Now): void {
    if (Math.abs(wallMs - this.#tickedMs) > PAUSED_AFTER_MS) this.#resumedMs = wallMs;
    // The time was ahead, and so may the horizons be.
    if (this.#tickedMs - wallMs > PAUSED_AFTER_MS) this.clear();
    this.#tickedMs = wallMs;
    // A member that has left may have handed its writes to another, after that one's horizon.
    if (this.#departures !== this.#contacts.departures) this.clear();
    this.#departures = this.#contacts.departures;
  }

  onEqual(member: Peer): void {
    this.#raise(member, this.#contacts.reportedMs(member));
  }

  onMissedPush(member: Peer | undefined, { wallMs }: Now): void {
    if (member !== undefined) this.#missedMs.set(member, wallMs);
  }

  onRepairStarted(member: Peer | undefined): void {
    this.#repair = member && { member, reportedMs: this.#contacts.reportedMs(member) };
  }

  onRepairJoined(): void {
    if (this.#repair !== undefined) this.#raise(this.#repair.member, this.#repair.reportedMs);
  }

  clear(): void {
    this.#horizons.clear();
    this.#repair = undefined;
  }

  #raise({ id }: Peer, reportedMs: number | undefined): void {
    if (id === "" || reportedMs === undefined) return;
    this.#horizons.set(id, { ms: Math.max(this.of(id), reportedMs - TIME_ERROR_MS), version: this.#contacts.versionOf(id) });
  }
}
