/**
 * Expiry of agreed keys. Each key with a TTL has its own etcd lease, rounded up to whole seconds, and the node that wrote the key revokes
 * the lease by a monotonic timer. If that node dies, etcd ends the lease. A key may therefore end late, but never early.
 */
import { TIMER_MS_MAX } from "../../core/durations.ts";
import type { Clock } from "../../core/ports.ts";
import type { Link } from "./link.ts";
import type { Expiry, StoredRecord } from "./record.ts";

export interface Lease {
  readonly id: string;
  readonly expiry: Expiry;
}

/** Bounds the memory for timers and for known deadlines. Beyond it, etcd ends the leases and reports their time. */
const LEASES_MAX = 100_000;
const RETRY_MS = 250;
const RETRIES_MAX = 40;
const LOOKUPS_AT_ONCE = 32;

export class Leases {
  readonly #link: Link;
  readonly #clock: Clock;
  readonly #timers = new Map<string, NodeJS.Timeout>();
  /** Monotonic times, by lease id. */
  readonly #deadlines = new Map<string, number>();
  #isClosed = false;

  constructor(link: Link, clock: Clock) {
    this.#link = link;
    this.#clock = clock;
  }

  async grant(ttlMs: number): Promise<Lease> {
    const { id, header } = await this.#link.read((client, options) => client.leaseGrant(Math.ceil(ttlMs / 1000), options));
    return { id, expiry: { ttlMs, atMs: Math.ceil(this.#clock.now().wallMs + ttlMs), term: header.term } };
  }

  /** Call when the write that the leases were granted for has ended. Its TTLs count from now. */
  settle(leases: Iterable<Lease>, mayBeUsed: boolean): void {
    for (const { id, expiry } of leases) {
      if (mayBeUsed) this.#remember(id, expiry.ttlMs);
      else this.discard(id);
      const hasTimer = mayBeUsed && expiry.ttlMs < TIMER_MS_MAX && this.#timers.size < LEASES_MAX;
      if (hasTimer) this.#revokeAfter(id, Math.ceil(expiry.ttlMs), RETRIES_MAX);
    }
  }

  /** Frees a lease that no key uses. etcd would otherwise keep it in memory until its end. */
  discard(id: string): void {
    this.#deadlines.delete(id);
    this.#revokeAfter(id, 0, 0);
  }

  /** Asks etcd for the leases that this node has not seen before. A failure only makes `remainingMs` less exact. */
  async learn(records: readonly (StoredRecord | undefined)[]): Promise<void> {
    const unknown = records.filter((record) => record?.lease !== undefined && !this.#deadlines.has(record.lease)) as StoredRecord[];
    try {
      for (let at = 0; at < unknown.length; at += LOOKUPS_AT_ONCE)
        await Promise.all(unknown.slice(at, at + LOOKUPS_AT_ONCE).map((record) => this.#lookUp(record)));
    } catch {
      // The values themselves have been read.
    }
  }

  /** At least 1 while the key exists; undefined if it has no TTL. */
  remainingMs({ lease, expiry }: StoredRecord): number | undefined {
    if (lease === undefined || expiry === undefined) return undefined;
    const { monotonicMs, wallMs } = this.#clock.now();
    const deadlineMs = this.#deadlines.get(lease);
    return clamp(Math.round(deadlineMs === undefined ? expiry.atMs - wallMs : deadlineMs - monotonicMs), 1, Math.ceil(expiry.ttlMs));
  }

  close(): void {
    this.#isClosed = true;
    for (const timer of this.#timers.values()) clearTimeout(timer);
  }

  async #lookUp({ lease, expiry }: StoredRecord): Promise<void> {
    if (expiry === undefined) return;
    const left = await this.#link.send((client, options) => client.leaseTimeToLive(lease!, options));
    const isRestarted = expiry.term !== this.#link.header?.term;
    this.#remember(lease!, left === undefined ? 0 : remainingOf(expiry, left, this.#clock.now().wallMs, isRestarted));
  }

  #remember(id: string, remainingMs: number): void {
    if (this.#deadlines.size >= LEASES_MAX) this.#deadlines.clear();
    this.#deadlines.set(id, this.#clock.now().monotonicMs + remainingMs);
  }

  #revokeAfter(id: string, afterMs: number, retries: number): void {
    if (this.#isClosed) return;
    const revoke = (): void => {
      this.#timers.delete(id);
      this.#link
        .send((client, options) => client.leaseRevoke(id, options))
        .then(() => this.#deadlines.delete(id))
        .catch(() => retries > 0 && this.#revokeAfter(id, RETRY_MS, retries - 1));
    };
    clearTimeout(this.#timers.get(id));
    this.#timers.set(id, setTimeout(revoke, afterMs).unref());
  }
}

/**
 * The lease gives the remaining time to within a second, and the cluster time only picks a point in that second. After an election the
 * lease has started again while the writer's timer has not, so the lease is then only an upper bound.
 */
export function remainingOf(expiry: Expiry, lease: { seconds: number; granted: number }, wallMs: number, isRestarted: boolean): number {
  const leastMs = expiry.ttlMs - (lease.granted - lease.seconds) * 1000;
  return clamp(expiry.atMs - wallMs, isRestarted ? 0 : leastMs, Math.min(leastMs + 1000, expiry.ttlMs));
}

function clamp(value: number, least: number, most: number): number {
  return Math.min(Math.max(value, least), most);
}
