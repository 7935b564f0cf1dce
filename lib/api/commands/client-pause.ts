/**
 * Holds the Redis clients of a primary during a planned handover, as Redis's FAILOVER does.
 *
 * A Sentinel client drops its connection when it hears of the new primary, and sends its unanswered commands there. If this node had run
 * or forwarded one of them, it would take effect twice. So no command may be running here from the announcement until the clients have left.
 */
import { setImmediate as afterInput, setTimeout as sleep } from "node:timers/promises";

/** For the replies of the running commands. */
const DRAIN_MS_MAX = 1_000;
const DRAIN_POLL_MS = 2;

/** For the clients to hear of the new primary. Those that stay are then served through it. */
const LEAVE_MS = 500;

export class ClientPause {
  /** Resolves when the pause ends. Undefined if there is none. */
  ended: Promise<void> | undefined;
  /** Set by the Redis server. */
  owesReplies = (): boolean => false;

  /** Settles with the handover, which is before the pause ends. `hasMoved`: whether the role is now elsewhere. */
  around<T>(handOver: () => Promise<T>, hasMoved: () => boolean): Promise<T> {
    if (this.ended !== undefined) return handOver();
    const handedOver = this.#drain().then(handOver);
    this.ended = this.#endAfter(handedOver, hasMoved);
    return handedOver;
  }

  async #drain(): Promise<void> {
    const untilMs = performance.now() + DRAIN_MS_MAX;
    while (this.owesReplies() && performance.now() < untilMs) await sleep(DRAIN_POLL_MS);
  }

  async #endAfter(handedOver: Promise<unknown>, hasMoved: () => boolean): Promise<void> {
    await Promise.allSettled([handedOver]);
    if (hasMoved()) await sleep(LEAVE_MS);
    // On a busy machine the timer fires before the node has read that a client has closed.
    await afterInput();
    this.ended = undefined;
  }
}
