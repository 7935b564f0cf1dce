/**
 * Clock synchronisation. Values expire by a time that all nodes share (lib/core/time). This module adds the node's time to each ping
 * and pong, and collects the peers' times from their pongs.
 */
import { STAMP_AHEAD_MAX_MS } from "../../core/data/time.ts";
import type { ClusterTime } from "../../core/time/cluster-time.ts";
import type { Message } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Contacts } from "../membership/contacts.ts";
import type { ClusterMember } from "../membership/member.ts";
import type { Membership } from "../membership/membership.ts";
import { withPingExtras } from "./ping-extras.ts";

interface TimeDeps {
  readonly membership: Membership;
  readonly contacts: Pick<Contacts, "holders">;
  readonly instance: string;
  /** False while another node is the one to remove expired values. */
  readonly decides: (now: Now) => boolean;
}

interface TimeAtTick {
  /** Unlike the batch's `now`, this includes a correction that a pong has just brought. */
  readonly wallMs: number;
  /** A guess has been replaced by a much earlier time. */
  readonly hasFallenBack: boolean;
  readonly isConfirmedByPeer: boolean;
}

export class TimeExchange {
  readonly #time: ClusterTime | undefined;
  readonly #deps: TimeDeps;
  /** The time at the last tick, or 0 if that was no guess. */
  #guessedMs = 0;

  /** `time`: undefined if the machine's own clock is used. */
  constructor(time: ClusterTime | undefined, deps: TimeDeps) {
    this.#time = time;
    this.#deps = deps;
  }

  /**
   * Call before the message is handled, because handling clears the pending ping. Only a pong gives a sample, because its age is bounded by
   * the round trip. Pongs from this node itself are ignored.
   */
  onMessage(from: string, message: Message, now: Now): void {
    const { extras } = message;
    // If only the peer can open connections, its data arrives before any pong.
    if (message.kind !== "ping" && message.kind !== "pong") this.#time?.onPeerValues();
    if (message.kind !== "pong" || extras?.time === undefined || message.instance === this.#deps.instance) return;
    const ping = this.#deps.membership.find(from)?.ping;
    if (ping?.exchange !== message.exchange) return;
    const { instance } = message;
    if (extras.floorMs !== undefined) this.#time?.onPeerFloor(extras.floorMs, now.monotonicMs);
    this.#time?.onReport(extras.id ?? instance, instance, extras.time, ping.sentMs, now.monotonicMs);
  }

  onTick(now: Now): TimeAtTick {
    const time = this.#time;
    const { membership, contacts } = this.#deps;
    // A node that has stopped pinging its last member is still no single node.
    time?.onTick(1 + (membership.members().length || Math.min(1, contacts.holders.length)), now.monotonicMs);
    const wallMs = this.#presentMs(now);
    const hasFallenBack = this.#guessedMs - wallMs > STAMP_AHEAD_MAX_MS;
    this.#guessedMs = time?.isGuessed === true ? wallMs : 0;
    return { wallMs, hasFallenBack, isConfirmedByPeer: time?.isConfirmedByPeer === true };
  }

  /** Undefined unless the time is a guess, and has a floor. */
  floorMs({ monotonicMs }: Now): number | undefined {
    return this.#time?.floorMs(monotonicMs);
  }

  /** Whether it is for this node to remove expired values, and the time is certain enough. */
  mayRemove(now: Now): boolean {
    return this.#deps.decides(now) && this.isCertain(now);
  }

  isCertain({ monotonicMs }: Now): boolean {
    return this.#time?.mayRemove(monotonicMs) !== false;
  }

  /**
   * The time to use for removing expired values. `now` was read at the start of the write batch. A pong in the same batch may have both
   * enabled removal and shown that `now` was ahead.
   */
  forRemoving(now: Now): Now {
    const wallMs = this.#presentMs(now);
    return wallMs < now.wallMs ? { ...now, wallMs } : now;
  }

  /** How far this machine's clock is ahead of the cluster time. */
  get ownClockAheadMs(): number | undefined {
    return this.#time?.clockAheadMs;
  }

  /** How far a peer's clock is ahead of the cluster time. Undefined if the peer does not report it. */
  clockAheadMs({ id, instance }: ClusterMember): number | undefined {
    return this.#time?.peerClockAheadMs(id === "" ? instance : id);
  }

  /** Adds the time to outgoing pings and pongs. */
  withTime(outputs: Output[], now: Now): Output[] {
    const time = this.#time;
    return time === undefined
      ? outputs
      : withPingExtras(outputs, () => ({ time: time.report(now.monotonicMs), floorMs: this.floorMs(now) }));
  }

  #presentMs({ monotonicMs, wallMs }: Now): number {
    return Math.floor(this.#time?.report(monotonicMs).ms ?? wallMs);
  }
}
