/**
 * Measures the event loop lag, which delays all requests at once.
 *
 * The quantiles cover the last 30 to 60 seconds. Reading does not reset them, so several scrapers do not affect each other. To achieve
 * this, two histograms are reset in turn every 30 seconds, and the older one is read.
 */
import { monitorEventLoopDelay, type ELDHistogram } from "node:perf_hooks";
import type { SummarySample } from "../../runtime/metrics.ts";

export interface LoopLag {
  read(): SummarySample;
  stop(): void;
}

/** The sampling interval. It costs about 0.1% of one CPU and still detects short stalls. */
const RESOLUTION_MS = 50;
const RENEW_EVERY_MS = 30_000;
const NS_PER_S = 1e9;

export function createLoopLag(): LoopLag {
  const counted = startHistogram();
  /** The older one first. */
  let windows = [counted, startHistogram()] as const;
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
      const at = (quantile: number): number => lagSeconds(quantile === 1 ? shown.max : shown.percentile(quantile * 100));
      return { quantiles: [0.5, 0.99, 1].map((quantile) => ({ quantile, value: at(quantile) })), ...totals() };
    },
    stop() {
      clearInterval(renewal);
      for (const window of windows) window.disable();
    },
  };
}

function startHistogram(): ELDHistogram {
  const histogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  histogram.enable();
  return histogram;
}

/** Each sample includes the sampling interval, which is not lag. */
function lagSeconds(ns: number): number {
  return Math.max(0, ns / NS_PER_S - RESOLUTION_MS / 1000);
}

function secondsOf({ count, mean }: ELDHistogram): number {
  return count === 0 ? 0 : count * lagSeconds(mean);
}
