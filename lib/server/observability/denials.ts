/** Counts denied requests. Logs at most one line per minute, because the sender controls how many there are. */
import { formatIncarnation } from "../../core/data/dot.ts";
import type { Log } from "../../core/ports.ts";
import { MEMBERS_MAX } from "../../core/wire/member-gossip.ts";
import { BoundedMap } from "../../core/bounded-map.ts";

export interface Denials {
  /** The total since startup. */
  readonly count: number;
  /** `sender`: the node id that the request claims, in hexadecimal. */
  add(log: Log, from: string, problem: string, sender?: string): void;
  /** The last refusal of a request that claimed this node id. */
  refusalOf(id: string): Refusal | undefined;
}

export interface Refusal {
  readonly problem: string;
  /** By the monotonic clock. */
  readonly atMs: number;
}

const LOG_EVERY_MS = 60_000;

export function createDenials(nowMs: () => number = () => performance.now()): Denials {
  let count = 0;
  let loggedCount = 0;
  let loggedMs = -Infinity;
  const refusals = new BoundedMap<string, Refusal>(MEMBERS_MAX);
  return {
    get count() {
      return count;
    },
    refusalOf: (id) => refusals.get(formatIncarnation(id)),
    add(log, from, problem, sender = "") {
      count++;
      if (/^[0-9a-f]{16}$/.test(sender)) refusals.set(sender, { problem, atMs: nowMs() });
      if (nowMs() - loggedMs < LOG_EVERY_MS) return;
      const others = count - loggedCount - 1;
      const before = others === 0 ? "" : ` (and ${others} more before it)`;
      log.write("warn", `a request from ${from} was refused: ${problem}${before}`);
      loggedCount = count;
      loggedMs = nowMs();
    },
  };
}
