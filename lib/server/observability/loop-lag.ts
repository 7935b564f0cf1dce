/**
 * How late this process is for its own timers: what slows down every request at once.
 *
 * The figures are those of the last half minute to minute, whoever asks and however often: two servers that scrape a node, or a person with
 * curl between two scrapes, take nothing from each other. So there are two histograms, begun half a minute apart, and the older one is read.
 */
import { monitorEventLoopDelay, type IntervalHistogram } from "node:perf_hooks";
import type { SummarySample } from "../../runtime/metrics.ts";

export interface LoopLag {
  read(): SummarySample;
  stop(): void;
}

/** Looked at so often: a tenth of a per cent of one processor, and no stall of a moment goes unseen. */
const RESOLUTION_MS = 50;
const RENEW_EVERY_MS = 30_000;
const NS_PER_S = 1e9;

export function createLoopLag(): LoopLag {
  const counted = begun();
  /** The older one first. */
  let windows = [counted, begun()] as const;
  let past = { count: 0, sum: 0 };
  const totals = () => ({ count: past.count + counted.count, sum: past.sum + secondsOf(counted) });
  const renewal = setInterval(() => {
    const [older, newer] = windows;
    if (older === counted) past = totals();
    older.reset();
    windows = [newer, older];
  }, RENEW_EVERY_MS);
  renewal.unref();
  return {
    read() {
      const [shown] = windows;
      const at = (quantile: number): number => lateSeconds(quantile === 1 ? shown.max : shown.percentile(quantile * 100));
      return { quantiles: [0.5, 0.99, 1].map((quantile) => ({ quantile, value: at(quantile) })), ...totals() };
    },
    stop() {
      clearInterval(renewal);
      for (const window of windows) window.disable();
    },
  };
}

function begun(): IntervalHistogram {
  const histogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  histogram.enable();
  return histogram;
}

/** Each entry holds the interval itself as well. */
function lateSeconds(ns: number): number {
  return Math.max(0, ns / NS_PER_S - RESOLUTION_MS / 1000);
}

function secondsOf({ count, mean }: IntervalHistogram): number {
  return count === 0 ? 0 : count * lateSeconds(mean);
}
