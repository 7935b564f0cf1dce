/** Follows this machine's system clock, and tells a suspend from a clock that was set. Both make it jump against the monotonic clock. */
import type { BootReading, Now } from "../ports.ts";

/** A smaller move against the monotonic clock is drift. */
const JUMP_MS = 500;

export interface ClockJump {
  /** How long the machine was suspended, which the monotonic clock did not count; 0 if it was not. */
  readonly suspendedMs: number;
  /** A suspend does not explain the jump. */
  readonly wasSet: boolean;
}

export class SystemClock {
  readonly #readBoot: () => BootReading;
  #boot: BootReading;
  #shiftMs: number;

  constructor(now: Now, boot: BootReading, readBoot: () => BootReading) {
    this.#readBoot = readBoot;
    this.#boot = boot;
    this.#shiftMs = now.wallMs - now.monotonicMs;
  }

  /** The system clock minus the monotonic clock, at the last reading. */
  get shiftMs(): number {
    return this.#shiftMs;
  }

  /** Returns the jump since the last reading, if there was one. */
  onReading({ wallMs, monotonicMs }: Now): ClockJump | undefined {
    const shiftMs = wallMs - monotonicMs;
    const movedMs = shiftMs - this.#shiftMs;
    this.#shiftMs = shiftMs;
    return Math.abs(movedMs) > JUMP_MS ? this.#explain(movedMs) : undefined;
  }

  #explain(movedMs: number): ClockJump {
    const boot = this.#readBoot();
    const uncountedMs = boot.uptimeMs - this.#boot.uptimeMs - (boot.countedMs - this.#boot.countedMs);
    this.#boot = boot;
    return {
      suspendedMs: uncountedMs > JUMP_MS / 2 ? uncountedMs : 0,
      wasSet: Math.abs(movedMs - Math.max(0, uncountedMs)) > JUMP_MS,
    };
  }
}
