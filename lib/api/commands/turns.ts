/**
 * Shares the event loop among clients. Work that has used up its turn joins one queue, and each iteration of the loop resumes it for one
 * turn. So timers, peers and new requests are served between any two long steps, however many clients send them.
 */
import { withPauses, type Steps } from "../../core/steps.ts";

const TURN_MS = 10;

/** Only tests change it, to pause everywhere. */
export const TURN = { endsAfterEachStep: false };

/** The event loop belongs to the process, so all nodes in it share this state. */
const waiting: (() => void)[] = [];
let turnStartedMs: number | undefined;
let isScheduled = false;

/** Whether commands have had their share of this iteration of the event loop. */
export function isTurnOver(nowMs = performance.now()): boolean {
  if (turnStartedMs !== undefined) return nowMs - turnStartedMs > TURN_MS;
  turnStartedMs = nowMs;
  schedule();
  return false;
}

/** Resolves in a later turn, after all who were already waiting. */
export function nextTurn(): Promise<void> {
  schedule();
  return new Promise((resolve) => waiting.push(resolve));
}

/** Await this between the steps of long work. */
export function takeTurns(): Promise<void> | undefined {
  return TURN.endsAfterEachStep || isTurnOver() ? nextTurn() : undefined;
}

export function inTurns<T>(steps: Steps<T>): T | Promise<T> {
  return withPauses(steps, takeTurns);
}

function schedule(): void {
  if (isScheduled) return;
  isScheduled = true;
  setImmediate(() => {
    void resumeWaiting();
  });
}

/** Those who wait get one turn together. The input that follows gets another. */
async function resumeWaiting(): Promise<void> {
  isScheduled = false;
  turnStartedMs = performance.now();
  for (let left = waiting.length; left > 0; left--) {
    waiting.shift()!();
    await afterMicrotasks();
    if (isTurnOver()) break;
  }
  turnStartedMs = undefined;
  if (waiting.length > 0) schedule();
}

/** A tick that is requested from a microtask runs when no microtask is left, so the resumed work has reached its next real wait. */
function afterMicrotasks(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}
