/**
 * Paces a scrub: it runs in slices of a few milliseconds, with equally long pauses for other work. The next slice is only requested after
 * the previous one has run. Without this timer, a scrub advances by one slice per tick.
 */
import type { ReplicaEvent } from "../../core/interface/output.ts";

/** About the length of a slice, which leaves half of the CPU to clients. */
const PAUSE_MS = 5;
/** Nobody waits for the scrub after startup. */
const STARTUP_PAUSE_MS = 25;

export interface ScrubPace {
  start(): void;
  onEvent(event: ReplicaEvent): void;
  stop(): void;
}

export interface PacedNode {
  readonly replica: {
    readonly scrubber: { readonly slices: number; readonly isRunning: boolean };
    readonly repairingWith: string | undefined;
  };
  tick(type: "scrub-slice"): void;
}

export function createScrubPace(node: PacedNode): ScrubPace {
  let timer: NodeJS.Timeout | undefined;
  let done = -1;
  const stop = (): void => {
    clearInterval(timer);
    timer = undefined;
  };
  const requestSlice = (): void => {
    const { slices, isRunning } = node.replica.scrubber;
    if (!isRunning) return stop();
    if (slices === done) return;
    done = slices;
    node.tick("scrub-slice");
  };
  // A node that has just started should catch up first.
  const requestStartupSlice = (): void => (node.replica.repairingWith === undefined ? requestSlice() : undefined);
  return {
    start() {
      if (node.replica.scrubber.isRunning) timer ??= setInterval(requestStartupSlice, STARTUP_PAUSE_MS);
    },
    onEvent({ kind }) {
      if (kind !== "scrub-started") return;
      stop();
      timer = setInterval(requestSlice, PAUSE_MS);
    },
    stop,
  };
}
