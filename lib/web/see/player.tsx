/** Playback state: advances through the steps at a readable pace, or stays at the step that the user selected. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { Step, Story } from "./story.ts";

/** The time per step, and a shorter time for when many steps are queued. */
const STEP_MS = 2_600;
const FAST_STEP_MS = 1_600;
const MANY = 8;

/** A step's events arrive shortly after its first one, so always wait a little. */
const PAUSE_MS_MIN = 150;

/** With a longer backlog, as in a load test, steps are skipped. */
const TOO_MANY = 40;

export interface Player {
  readonly at: number;
  readonly step: Step | undefined;
  readonly isLast: boolean;
  readonly isPlaying: boolean;
  readonly go: (at: number) => void;
  readonly play: () => void;
  readonly pause: () => void;
  /** Jumps to the latest step and keeps playing. */
  readonly toNow: () => void;
}

function nextOf(steps: readonly Step[], id: string | undefined): string | undefined {
  const at = steps.findIndex((step) => step.id === id);
  const left = steps.length - 1 - at;
  // An application writes faster than anyone reads, so go to the last of many writes in a row.
  const writes = [...steps.slice(at + 1), undefined].findIndex((step) => step?.kind !== "write");
  if (writes > 2 * MANY) return steps[at + writes]!.id;
  return steps[left > TOO_MANY ? at + Math.ceil(left / 4) : at + 1]?.id;
}

export function usePlayer(story: Story | undefined): Player {
  const steps = story?.steps ?? [];
  // Old steps are dropped, so track the current step by ID instead of by index.
  const [id, setId] = useState<string>();
  const [isPlaying, setPlaying] = useState(true);
  const found = steps.findIndex((step) => step.id === id);
  const isDropped = found < 0 && steps.length > 0;
  // If the current step was dropped, continue from the newest one when playing, or show the oldest when paused.
  const at = found >= 0 ? found : id === undefined || isPlaying ? Math.max(0, steps.length - 1) : 0;
  const left = steps.length - 1 - at;
  const go = (to: number): void => {
    setPlaying(false);
    setId(steps[Math.max(0, Math.min(steps.length - 1, to))]?.id);
  };
  const latest = useRef(steps);
  latest.current = steps;
  const sinceMs = useRef(0);
  useEffect(() => {
    sinceMs.current = performance.now();
  }, [id]);
  useEffect(() => {
    if (isDropped) setId(steps[at]?.id);
    if (!isPlaying || left === 0) return undefined;
    // A step that has already been shown long enough advances at once.
    const untilMs = sinceMs.current + (left > MANY ? FAST_STEP_MS : STEP_MS);
    const timer = setTimeout(() => setId(nextOf(latest.current, id)), Math.max(PAUSE_MS_MIN, untilMs - performance.now()));
    return () => clearTimeout(timer);
    // `at` is not a dependency: it changes whenever old steps are dropped, and would keep resetting the timer.
  }, [isPlaying, left > 0, isDropped, id]);
  return {
    at,
    step: steps[at],
    isLast: left === 0,
    isPlaying,
    go,
    play: () => setPlaying(true),
    pause: () => setPlaying(false),
    toNow() {
      setId(steps.at(-1)?.id);
      setPlaying(true);
    },
  };
}
