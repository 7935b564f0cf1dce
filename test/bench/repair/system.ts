/** The interface of a benchmarked system: two sides that reconcile over a counting link, without being given the differences. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Teardown } from "../../support/teardown.ts";
import type { Change, Side } from "./workload.ts";

export interface Measured {
  /** All socket traffic in both directions, including headers. */
  readonly bytes: number;
  /** Each request, response, WebSocket message or frame counts as one. */
  readonly messages: number;
  /** From the first byte until both sides have converged. */
  readonly tookMs: number;
  /** The CPU time of both sides. On a busy machine it is more reliable than `tookMs`. */
  readonly cpuMs: number;
}

export interface System {
  /** Loads the data and syncs both sides. Not measured. */
  load(before: ReadonlyMap<string, string>): Promise<void>;
  /** Applies changes during the partition. Not measured. */
  change(side: Side, changes: readonly Change[]): Promise<void>;
  /** Restores the link and measures until it is idle. */
  reconcile(): Promise<Measured>;
  contents(side: Side): Promise<ReadonlyMap<string, string>>;
  close(): Promise<void>;
}

export type CreateSystem = (t: Teardown) => Promise<System>;

/** The link counts as idle after this long without traffic. */
const QUIET_MS = 100;

/** Starts a stopwatch. The returned function reads it. */
export function startWatch(): () => Pick<Measured, "tookMs" | "cpuMs"> {
  const startedMs = performance.now();
  const used = process.cpuUsage();
  return () => {
    const { user, system } = process.cpuUsage(used);
    return { tookMs: performance.now() - startedMs, cpuMs: (user + system) / 1000 };
  };
}

/** Polls every millisecond, because the wait is measured. */
export async function pollUntil(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(1);
}

/** Waits until the count has not moved for a while. */
export async function untilQuiet(count: () => number): Promise<void> {
  for (let last = -1; last !== count(); await sleep(QUIET_MS)) last = count();
}

/** Splits a list into chunks. */
export function* parts<T>(all: readonly T[], length: number): Generator<readonly T[]> {
  for (let from = 0; from < all.length; from += length) yield all.slice(from, from + length);
}
