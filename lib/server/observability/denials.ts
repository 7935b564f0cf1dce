/** Counts denied requests. Logs at most one line per minute, because the sender controls how many there are. */
import type { Log } from "../../core/ports.ts";

export interface Denials {
  /** The total since startup. */
  readonly count: number;
  add(log: Log, from: string, problem: string): void;
}

const LOG_EVERY_MS = 60_000;

export function createDenials(nowMs: () => number = () => performance.now()): Denials {
  let count = 0;
  let loggedCount = 0;
  let loggedMs = -Infinity;
  return {
    get count() {
      return count;
    },
    add(log, from, problem) {
      count++;
      if (nowMs() - loggedMs < LOG_EVERY_MS) return;
      const others = count - loggedCount - 1;
      const before = others === 0 ? "" : ` (and ${others} more before it)`;
      log.write("warn", `a request from ${from} was refused: ${problem}${before}`);
      loggedCount = count;
      loggedMs = nowMs();
    },
  };
}
