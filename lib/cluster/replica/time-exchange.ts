/**
 * Clock synchronisation. Values expire by a time that all nodes share (lib/core/time). This module adds the node's time to each ping
 * and pong, and collects the peers' times from their pongs.
 */
import type { ClusterTime } from "../../core/time/cluster-time.ts";
import type { Message } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { ClusterMember } from "../membership/member.ts";
import type { Membership } from "../membership/membership.ts";
import { withPingExtras } from "./ping-extras.ts";

export class TimeExchange {
  readonly #time: ClusterTime | undefined;
  readonly #membership: Membership;
  readonly #instance: string;
  readonly #decides: (now: Now) => boolean;

  /** `time`: undefined if the machine's own clock is used. `decides`: false while another node is the one to remove expired values. */
  constructor(time: ClusterTime | undefined, membership: Membership, instance: string, decides: (now: Now) => boolean) {
    this.#decides = decides;
    this.#time = time;
    this.#membership = membership;
    this.#instance = instance;
  }

  /**
   * Call before the message is handled, because handling clears the pending ping. Only a pong gives a sample, because its age is bounded by
   * the round trip. Pongs from this node itself are ignored.
   */
  onMessage(from: string, message: Message, now: Now): void {
    const { extras } = message;
    // If only the peer can open connections, its data arrives before any pong.
    if (message.kind !== "ping" && message.kind !== "pong") this.#time?.onPeerValues();
    if (message.kind !== "pong" || extras?.time === undefined || message.instance === this.#instance) return;
    const ping = this.#membership.find(from)?.ping;
    if (ping?.exchange !== message.exchange) return;
    const { instance } = message;
    this.#time?.onReport(extras.id ?? instance, instance, extras.time, ping.sentMs, now.monotonicMs);
  }

  onTick(now: Now): void {
    this.#time?.onTick(1 + this.#membership.members().length, now.monotonicMs);
  }

  /** Whether it is for this node to remove expired values, and the time is certain enough. */
  mayRemove(now: Now): boolean {
    return this.#decides(now) && this.isCertain(now);
  }

  isCertain({ monotonicMs }: Now): boolean {
    return this.#time?.mayRemove(monotonicMs) !== false;
  }

  /**
   * The time to use for removing expired values. `now` was read at the start of the write batch. A pong in the same batch may have both
   * enabled removal and shown that `now` was ahead.
   */
  forRemoving(now: Now): Now {
    const wallMs = Math.floor(this.#time?.report(now.monotonicMs).ms ?? now.wallMs);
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
    return time === undefined ? outputs : withPingExtras(outputs, () => ({ time: time.report(now.monotonicMs) }));
  }
}
