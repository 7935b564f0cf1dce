/** Standard error of an import or an export: messages, and on a terminal a progress line that is overwritten in place. */
import { printable, type Output } from "../../cli/terminal.ts";

const REDRAW_MS = 200;

/** Work that ends sooner gets no progress line. */
const FIRST_DRAW_MS = 500;

const ERASE_LINE = "\r\u001b[K";

export interface Progress {
  readonly show: (activity: string, keys: number, total?: number) => void;
  readonly clear: () => void;
  /** Control characters are escaped, because messages quote keys and files. */
  readonly log: (message: string) => void;
  /** Logs why the command waits for a node, unless the reason is the same as last time. */
  readonly logWait: (reason: string) => void;
}

export function createProgress(command: string, output: Output): Progress {
  const startedMs = performance.now();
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
    show(activity, keys, total) {
      const now = performance.now();
      if (output.isTTY !== true || now < nextDrawMs) return;
      nextDrawMs = now + REDRAW_MS;
      isShown = true;
      const rate = Math.round(keys / ((now - startedMs) / 1_000));
      const percent = total === undefined || total === 0 ? "" : `${Math.floor(Math.min(1, keys / total) * 100)} %, `;
      output.write(`${ERASE_LINE}${activity}: ${percent}${keys.toLocaleString("en")} keys, ${rate.toLocaleString("en")} a second`);
    },
  };
}
