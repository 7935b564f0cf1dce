/**
 * Holds the Redis clients of a primary during a handover, as Redis's FAILOVER does.
 *
 * A Sentinel client drops its connection when it hears of the new primary, and sends its unanswered commands there. If this node had run
 * or forwarded one of them, it would take effect twice. So no command may be running here from the announcement until the clients have left.
 */
import { setImmediate as afterInput, setTimeout as sleep } from "node:timers/promises";

/** For the replies of the running commands. The handover then goes on, because a refusal would keep the role on a sick primary. */
const DRAIN_MS_MAX = 1_000;
const DRAIN_MS_MAX_WITH_SCRIPT = 5_000;
const POLL_MS = 2;

/**
 * For the clients to hear of the new primary. Those that stay are then served through it. node-redis needs two to four times as long as the
 * handover itself, and both are slow on a busy machine or a distant network.
 */
const LEAVE = { minMs: 500, maxMs: 3_000, perHandoverMs: 10 };

export interface PausingHandover {
  /** Lets the handover go on. */
  onDrained(): void;
  isRunning(): boolean;
  /** Whether the role is now elsewhere. */
  hasMoved(): boolean;
}

export class ClientPause {
  /** Resolves when the pause ends, with whether the role has moved, even if it is back. Undefined if there is none. */
  ended: Promise<boolean> | undefined;
  /** The running commands may still finish. */
  isDraining = false;
  /** Set by the Redis server. */
  owesReplies = (): boolean => false;
  runsScript = (): boolean => false;
  /** A handover relies on this pause. If the role returns at once, a second one can, and the pause then outlasts that too. */
  #isNeeded = false;

  /** Begins the pause, unless it has begun. Returns whether the handover may go on. */
  hold(handover: PausingHandover): boolean {
    this.#isNeeded = true;
    this.ended ??= this.#run(handover);
    return !this.isDraining;
  }

  async #run(handover: PausingHandover): Promise<boolean> {
    this.isDraining = true;
    await this.#drain();
    this.isDraining = false;
    handover.onDrained();
    let hasMoved = false;
    while (this.#isNeeded) {
      const beganMs = performance.now();
      while (handover.isRunning()) await sleep(POLL_MS);
      this.#isNeeded = false;
      hasMoved ||= handover.hasMoved();
      const scaledMs = LEAVE.perHandoverMs * (performance.now() - beganMs);
      if (hasMoved) await sleep(Math.min(Math.max(scaledMs, LEAVE.minMs), LEAVE.maxMs));
      // On a busy machine the timer fires before the node has read that a client has closed.
      await afterInput();
    }
    this.ended = undefined;
    return hasMoved;
  }

  async #drain(): Promise<void> {
    const beganMs = performance.now();
    let untilMs = beganMs + DRAIN_MS_MAX;
    while (this.owesReplies() && performance.now() < untilMs) {
      // A script that ends still needs time for its commit.
      if (this.runsScript()) untilMs = Math.min(performance.now() + DRAIN_MS_MAX, beganMs + DRAIN_MS_MAX_WITH_SCRIPT);
      await sleep(POLL_MS);
    }
  }
}
