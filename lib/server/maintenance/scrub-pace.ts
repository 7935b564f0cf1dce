/** Runs the slices of a scrub, with rests in between (core/pace.ts). Without this, a scrub advances by one slice per tick. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ReplicaEvent } from "../../core/interface/output.ts";
import type { Rest } from "../../core/pace.ts";

const REPAIR_POLL_MS = 25;

export interface ScrubPace {
  start(): void;
  onEvent(event: ReplicaEvent): void;
  stop(): void;
}

export interface PacedNode {
  readonly replica: {
    readonly scrubber: { readonly isRunning: boolean };
    readonly repairingWith: string | undefined;
  };
  scrubSlice(): Promise<number>;
}

export function createScrubPace(node: PacedNode, rest: Rest): ScrubPace {
  let isRequested = false;
  let isLooping = false;
  let isStopped = false;
  const loop = async (): Promise<void> => {
    isLooping = true;
    while (node.replica.scrubber.isRunning && !isStopped) {
      // A node that has just started should catch up first.
      if (!isRequested && node.replica.repairingWith !== undefined) await sleep(REPAIR_POLL_MS);
      else await rest(await node.scrubSlice());
    }
    isLooping = false;
  };
  const start = (): void => {
    if (!isLooping) void loop();
  };
  return {
    start,
    onEvent({ kind }) {
      if (kind !== "scrub-started") return;
      isRequested = true;
      start();
    },
    stop() {
      isStopped = true;
    },
  };
}
