/** A line on a terminal that tells how far a long work is. Elsewhere nobody looks, and nothing is written. */
import type { Output } from "../../cli/terminal.ts";

/** Often enough to be seen moving. */
const EVERY_MS = 200;

/** What is over sooner needs no line. */
const FIRST_MS = 500;

export interface Progress {
  /** `parts`: of 1, where that is known. */
  show(what: string, count: number, parts?: number): void;
  /** Takes the line away, for what is said next. */
  clear(): void;
}

export function createProgress(output: Output, nowMs: () => number = () => performance.now()): Progress {
  const startedMs = nowMs();
  let shownMs = startedMs + FIRST_MS - EVERY_MS;
  let isShown = false;
  return {
    show(what, count, parts) {
      const now = nowMs();
      if (output.isTTY !== true || now - shownMs < EVERY_MS) return;
      shownMs = now;
      isShown = true;
      const rate = Math.round(count / Math.max(0.001, (now - startedMs) / 1_000));
      const percent = parts === undefined ? "" : `${Math.floor(Math.min(1, parts) * 100)} %, `;
      output.write(`\r\u001b[K${what}: ${percent}${count.toLocaleString("en")} keys, ${rate.toLocaleString("en")} a second`);
    },
    clear() {
      if (isShown) output.write("\r\u001b[K");
      isShown = false;
    },
  };
}
