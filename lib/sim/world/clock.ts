/**
 * One machine's clocks. Its wall clock is wrong by whatever the plan says and may be set at any moment; its monotonic clock and its uptime never are, which
 * is the promise of the port. Also what a node has kept of the time in its folder.
 */
import { ClusterTime } from "../../core/time/cluster-time.ts";
import type { BootReading, Clock, Now } from "../../core/ports.ts";
import { decodeKept, encodeKept } from "../../core/time/time-report.ts";
import type { Events } from "../events.ts";

/** When the virtual world begins, for wall clocks: a round number in 2033, far from zero so that an hour back is no special case. */
export const EPOCH_MS = 2_000_000_000_000;

export class MachineClock implements Clock {
  readonly #events: Events;
  #offsetMs = 0;
  #boot = 1;
  #kept: string | undefined;
  /** The latest time that a node on this machine ever read. */
  latestMs = 0;

  constructor(events: Events) {
    this.#events = events;
  }

  set(offsetMs: number): void {
    this.#offsetMs = offsetMs;
  }

  /** The machine goes off and on. */
  reboot(): void {
    this.#boot++;
  }

  /** The folder is another one, without what was kept there. `from`: whose it was; its stamps are of the time that was read there. */
  forget(from?: MachineClock): void {
    this.#kept = undefined;
    this.latestMs = Math.max(this.latestMs, from?.latestMs ?? 0);
  }

  now(): Now {
    return { wallMs: EPOCH_MS + this.#events.nowMs + this.#offsetMs, monotonicMs: this.#events.nowMs };
  }

  /** For one life of the node. `started` hears whether it has only this clock to go by, and that is wrong. */
  startTime(isEmpty: boolean, started?: (isLost: boolean) => void): NodeClock {
    const boot = (): BootReading => ({ id: `boot ${this.#boot}`, uptimeMs: this.#events.nowMs, countedMs: this.#events.nowMs });
    const kept = this.#kept === undefined ? undefined : decodeKept(this.#kept);
    const time = new ClusterTime({ now: this.now(), boot, kept, stampMs: 0, isEmpty });
    started?.(time.isGuessed && this.#offsetMs !== 0);
    return new NodeClock(this, time);
  }

  keep(time: ClusterTime): void {
    const kept = time.takeKept(this.#events.nowMs);
    if (kept !== undefined) this.#kept = encodeKept(kept);
  }
}

/** What a node reads, in one of its lives. */
export class NodeClock implements Clock {
  readonly time: ClusterTime;
  readonly #machine: MachineClock;

  constructor(machine: MachineClock, time: ClusterTime) {
    this.#machine = machine;
    this.time = time;
  }

  /** In all lives: stamps do not go back. */
  get latestMs(): number {
    return this.#machine.latestMs;
  }

  now(): Now {
    const now = this.time.read(this.#machine.now());
    this.#machine.latestMs = Math.max(this.#machine.latestMs, now.wallMs);
    return now;
  }
}
