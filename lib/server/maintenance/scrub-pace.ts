/**
 * Paces a scrub: it runs in slices of a few milliseconds, with equally long pauses for other work. The next slice is only requested after
 * the previous one has run. Without this timer, a scrub advances by one slice per tick, as it does after startup.
 */
import type { ReplicaEvent } from "../../core/interface/output.ts";

/** About the length of a slice, which leaves half of the CPU to clients. */
const PAUSE_MS = 5;

export interface ScrubPace {
  onEvent(event: ReplicaEvent): void;
  stop(): void;
}

export interface PacedNode {
  readonly replica: { readonly scrubber: { readonly slices: number; readonly isRunning: boolean } };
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
  return {
    onEvent({ kind }) {
      if (kind === "scrub-started") timer ??= setInterval(requestSlice, PAUSE_MS);
    },
    stop,
  };
}
