/** Standard error of a long command: messages, and on a terminal a progress line that is overwritten in place. */
import type { NodeReport } from "../../../lib/client/sdk/client.ts";
import { printable, type Output } from "../../cli/terminal.ts";
import { durationText } from "../../../lib/core/durations.ts";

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

/** Any unit but keys means little to a user, and is shown only if there is no total. */
export function createProgress(command: string, output: Output, unit: "keys" | "records" | "bytes" = "keys"): Progress {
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
      const parts = total === undefined || total === 0 ? [] : shareOf(done / total, now - startedMs);
      if (unit === "keys" || parts.length === 0) parts.push(`${done.toLocaleString("en")} ${unit}`);
      output.write(ERASE_LINE + fitted(activity, parts, output.columns || Infinity));
    },
  };
}

/** A total may be an estimate, so the share stays below 100 %. */
function shareOf(share: number, tookMs: number): string[] {
  const percent = `${Math.min(99, Math.floor(share * 100))} %`;
  return share === 0 || share >= 1 ? [percent] : [percent, `about ${durationText(Math.max(1_000, tookMs / share - tookMs))} left`];
}

/** A line that wraps cannot be overwritten, so the last parts give way. */
function fitted(activity: string, parts: readonly string[], columns: number): string {
  const lines = parts.map((_, at) => `${activity}: ${parts.slice(0, at + 1).join(", ")}`);
  return lines.findLast((line) => line.length < columns) ?? parts[0]!.slice(0, columns - 1);
}

/** About how many records a pass over the node's data reads: each value also has one in the index. */
export function recordsIn({ valuesHere, compaction }: Pick<NodeReport, "valuesHere" | "compaction">): number | undefined {
  // The file lacks the latest writes.
  return valuesHere && valuesHere + Math.max(valuesHere, compaction?.fileRecords ?? 0);
}

/** For work on a node's stored records, of which a key has several. */
export function withProgress<T>(command: string, output: Output, work: (show: Progress["show"]) => Promise<T>): Promise<T> {
  const { show, clear } = createProgress(command, output, "records");
  return work(show).finally(clear);
}
