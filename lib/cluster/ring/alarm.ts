/** Requests `wake` inputs for the ring's timers, without flooding the node with them. */
import type { Output } from "../../core/interface/output.ts";
import type { Now } from "../../core/ports.ts";

export class Alarm {
  /** When the requested `wake` is due. */
  #dueMs = Infinity;

  /** Call for each `wake` input. A timer may fire a little early, so the owner must be able to request another. */
  onWake(): void {
    this.#dueMs = Infinity;
  }

  at(dueMs: number, { monotonicMs }: Now): Output[] {
    if (dueMs >= this.#dueMs) return [];
    this.#dueMs = dueMs;
    return [{ type: "wake", afterMs: Math.max(1, Math.ceil(dueMs - monotonicMs)) }];
  }
}
