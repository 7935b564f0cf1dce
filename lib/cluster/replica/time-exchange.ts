/**
 * The nodes agree on a common time, by which values expire (core/shared-time). This sends the node's own time with each ping, and collects
 * the times of the others from their answers.
 */
import type { ClusterTime } from "../../core/time/cluster-time.ts";
import type { Message } from "../../core/wire/message.ts";
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";
import type { Member } from "../membership/member.ts";
import type { Membership } from "../membership/membership.ts";
import { withPingExtras } from "./ping-extras.ts";

export class TimeExchange {
  readonly #time: ClusterTime | undefined;
  readonly #membership: Membership;
  readonly #instance: string;

  /** `time`: undefined if the machine's own clock is used. */
  constructor(time: ClusterTime | undefined, membership: Membership, instance: string) {
    this.#time = time;
    this.#membership = membership;
    this.#instance = instance;
  }

  /**
   * To be called before the message is handled, because that ends the ping. Only the answer to a ping counts: it is known how old it can be. An
   * address may lead to this node itself, which does not count.
   */
  hear(from: string, message: Message, now: Now): void {
    const { extras } = message;
    // Where only the peer can connect, its values come before any answer to a ping.
    if (message.kind !== "ping" && message.kind !== "pong") this.#time?.take();
    if (message.kind !== "pong" || extras?.time === undefined || message.instance === this.#instance) return;
    const ping = this.#membership.find(from)?.ping;
    if (ping?.exchange !== message.exchange) return;
    const { instance } = message;
    this.#time?.hear(extras.id ?? instance, instance, extras.time, ping.sentMs, now.monotonicMs);
  }

  onTick(now: Now): void {
    this.#time?.onTick(1 + this.#membership.members().length, now.monotonicMs);
  }

  /** Whether the time is certain enough to remove expired values. */
  mayRemove(now: Now): boolean {
    return this.#time?.mayRemove(now.monotonicMs) !== false;
  }

  /**
   * The time by which values are removed. `now` was read when the turn began; since then a peer's answer may have shown that it was ahead,
   * and by that same answer removing is allowed.
   */
  forRemoving(now: Now): Now {
    const wallMs = Math.floor(this.#time?.tell(now.monotonicMs).ms ?? now.wallMs);
    return wallMs < now.wallMs ? { ...now, wallMs } : now;
  }

  /** By how much this machine's clock is ahead of the time that all share. */
  get ownClockAheadMs(): number | undefined {
    return this.#time?.clockAheadMs;
  }

  /** The same for a peer; undefined if it does not tell. */
  clockAheadMs({ id, instance }: Member): number | undefined {
    return this.#time?.peerClockAheadMs(id === "" ? instance : id);
  }

  /** Adds the time to pings and their answers. */
  withTime(outputs: Output[], now: Now): Output[] {
    const time = this.#time;
    return time === undefined ? outputs : withPingExtras(outputs, () => ({ time: time.tell(now.monotonicMs) }));
  }
}
