/** Standard error of a long command: messages, and on a terminal a progress line that is overwritten in place. */
import { printable, type Output } from "../../cli/terminal.ts";

const REDRAW_MS = 200;

/** Work that ends sooner gets no progress line. */
const FIRST_DRAW_MS = 500;

const ERASE_LINE = "\r\u001b[K";

export interface Progress {
  readonly show: (activity: string, done: number, total?: number) => void;
  readonly clear: () => void;
  /** Control characters are escaped, because messages quote keys and files. */
  readonly log: (message: string) => void;
  /** Logs why the command waits for a node, unless the reason is the same as last time. */
  readonly logWait: (reason: string) => void;
}

export function createProgress(command: string, output: Output, unit = "keys"): Progress {
  let startedMs = performance.now();
  let lastDone = 0;
  let nextDrawMs = startedMs + FIRST_DRAW_MS;
  let isShown = false;
  let lastReason = "";
  const clear = (): void => {
    if (isShown) output.write(ERASE_LINE);
    isShown = false;
  };
  const log = (message: string): void => {
    clear();
    output.write(`concord ${command}: ${printable(message)}\n`);
  };
  return {
    clear,
    log,
    logWait(reason) {
      if (reason !== lastReason) log(`${reason}; waiting`);
      lastReason = reason;
    },
    show(activity, done, total) {
      const now = performance.now();
      // A new pass counts from zero.
      if (done < lastDone) [startedMs, nextDrawMs] = [now, now + REDRAW_MS];
      lastDone = done;
      if (output.isTTY !== true || now < nextDrawMs) return;
      nextDrawMs = now + REDRAW_MS;
      isShown = true;
      const rate = Math.round(done / ((now - startedMs) / 1_000));
      const percent = total === undefined || total === 0 ? "" : `${Math.floor(Math.min(1, done / total) * 100)} %, `;
      output.write(`${ERASE_LINE}${activity}: ${percent}${done.toLocaleString("en")} ${unit}, ${rate.toLocaleString("en")} a second`);
    },
  };
}

export type OnRecords = (activity: string, records: number) => void;

/** For work on a node's stored records, of which a key has several. */
export function withProgress<T>(command: string, output: Output, work: (onRecords: OnRecords) => Promise<T>): Promise<T> {
  const { show, clear } = createProgress(command, output, "records");
  return work(show).finally(clear);
}
