/** Which step is shown: it follows what happens, as slowly as people do, or stands where somebody has put it. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { Step, Story } from "./story.ts";

/** For one step, and when many wait. */
const STEP_MS = 2_400;
const HURRIED_MS = 900;
const MANY = 8;

/** What belongs to a step comes with its beginning, but not quite at once. */
const PAUSE_MS_MIN = 150;

/** Nobody follows a load test step by step: so many are passed in the time of one. */
const TOO_MANY = 40;

export interface Player {
  readonly at: number;
  readonly step: Step | undefined;
  readonly isLast: boolean;
  readonly isPlaying: boolean;
  readonly go: (at: number) => void;
  readonly play: () => void;
  readonly pause: () => void;
  /** To the end, and on with what comes. */
  readonly toNow: () => void;
}

function nextOf(steps: readonly Step[], id: string | undefined): string | undefined {
  const at = steps.findIndex((step) => step.id === id);
  const left = steps.length - 1 - at;
  return steps[left > TOO_MANY ? at + Math.ceil(left / 4) : at + 1]?.id;
}

export function usePlayer(story: Story | undefined): Player {
  const steps = story?.steps ?? [];
  // Old steps are forgotten, so a step is known by its name.
  const [id, setId] = useState<string>();
  const [isPlaying, setPlaying] = useState(true);
  const found = steps.findIndex((step) => step.id === id);
  const isForgotten = found < 0 && steps.length > 0;
  // Who follows goes on from the last one then, and who has stopped sees the oldest that is left.
  const at = found >= 0 ? found : id === undefined || isPlaying ? Math.max(0, steps.length - 1) : 0;
  const left = steps.length - 1 - at;
  const go = (to: number): void => {
    setPlaying(false);
    setId(steps[Math.max(0, Math.min(steps.length - 1, to))]?.id);
  };
  const latest = useRef(steps);
  latest.current = steps;
  const sinceMs = useRef(0);
  useEffect(() => void (sinceMs.current = performance.now()), [id]);
  useEffect(() => {
    if (isForgotten) setId(steps[at]?.id);
    if (!isPlaying || left === 0) return undefined;
    // What has been seen for long enough gives way at once.
    const untilMs = sinceMs.current + (left > MANY ? HURRIED_MS : STEP_MS);
    const timer = setTimeout(() => setId(nextOf(latest.current, id)), Math.max(PAUSE_MS_MIN, untilMs - performance.now()));
    return () => clearTimeout(timer);
    // Not `at`: while many steps come, old ones are forgotten all the time, and the same step has another place.
  }, [isPlaying, left > 0, isForgotten, id]);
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
