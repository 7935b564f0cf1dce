/** Waits for a condition in real time. */
import { setTimeout as sleep } from "node:timers/promises";
import { PATIENCE_MS } from "./patience.ts";

/** The interval grows to this, because frequent polling would take CPU time from the nodes. */
const POLL_INTERVAL_MS_MAX = 200;

export interface WaitOptions {
  /** The error of a timeout shows their last log lines. */
  readonly nodes?: readonly { readonly name: string; readonly port: number; readonly lines: readonly string[] }[];
  readonly withinMs?: number;
}

/** The first wait of this process that used up its patience. The file has failed then, so its other tests do not wait as long again. */
let ranOut: string | undefined;

/** For the next file in a shared process, which has not failed. */
export function renewPatience(): void {
  ranOut = undefined;
}

/** Polls until the result is neither false nor undefined. */
export async function waitFor<T>(
  what: string,
  poll: () => Promise<T> | T,
  { nodes = [], withinMs = PATIENCE_MS }: WaitOptions = {},
): Promise<Exclude<T, false | undefined>> {
  const deadlineMs = performance.now() + withinMs;
  for (let intervalMs = 22; ; intervalMs = Math.min(1.1 * intervalMs, POLL_INTERVAL_MS_MAX)) {
    const result = await poll();
    if (result !== false && result !== undefined) return result as Exclude<T, false | undefined>;
    if (ranOut !== undefined) throw new Error(`did not wait for ${what}, because the wait for ${ranOut} ran out`);
    if (performance.now() > deadlineMs) {
      // A campaign or a benchmark goes on with its next round. Ava sets NODE_ENV, which a campaign in a namespace inherits.
      if (withinMs >= PATIENCE_MS && process.env.NODE_ENV === "test" && process.env.TORTURE_INSIDE === undefined) ranOut = what;
      const lines = nodes.flatMap((node) => ["", `${node.name} (port ${node.port}):`, ...node.lines.slice(-30)]);
      throw new Error([`waited ${withinMs} ms for ${what}`, ...lines].join("\n"));
    }
    await sleep(intervalMs);
  }
}
