/**
 * The time of a node that runs on a machine: made from what the last run has left in the data folder, kept there for the next, and told to people when
 * the machine's own clock is off.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ClusterTime } from "../core/time/cluster-time.ts";
import { META } from "../core/data/layout.ts";
import { decodeMeta } from "../core/rows/store-records.ts";
import type { Clock, Log, StorageReader } from "../core/ports.ts";
import type { ClockView } from "../core/interface/status.ts";
import type { Store } from "../core/store/store.ts";
import { decodeKept, encodeKept } from "../core/time/time-report.ts";
import type { Replica } from "../cluster/replica/replica.ts";
import { readBoot } from "../runtime/boot.ts";
import { keepFile } from "./state-file.ts";

/** Beside the data. Without it, or after the machine was off, the machine's clock is asked, and then the peers. */
export const TIME_FILE = ".concord-time.json";

/** From here on a clock is called wrong. What NTP leaves is a thousandth of it. */
export const CLOCK_OFF_MS = 2_000;

/** A clock that goes on moving away is spoken of again when it is off by so much more. */
const AGAIN_SHARE = 0.5;

export interface NodeTime {
  readonly time: ClusterTime;
  /** The time that all nodes share, in place of what the machine's clock shows. */
  readonly clock: Clock;
  /** To be called about once a second. */
  onTick(): void;
  /** For the status. */
  about(replica: Pick<Replica, "membership" | "time">): ClockView;
}

export interface NodeTimeDeps {
  readonly machine: Clock;
  /** Undefined for data in memory, or elsewhere: then nothing outlives the process. */
  readonly folder: string | undefined;
  readonly storage: StorageReader;
  readonly store: Pick<Store, "count">;
  readonly log: Log;
}

export function openNodeTime({ machine, folder, storage, store, log }: NodeTimeDeps): NodeTime {
  const path = folder === undefined ? undefined : join(folder, TIME_FILE);
  const kept = path === undefined ? undefined : readKept(path);
  const options = { now: machine.now(), boot: readBoot, kept, stampMs: stampOf(storage), isEmpty: store.count === 0 };
  const time = new ClusterTime(options);
  const clock: Clock = { now: () => time.read(machine.now()) };
  const tell = createClockLines(log);
  return {
    time,
    clock,
    onTick() {
      const { monotonicMs } = clock.now();
      tell(time);
      const fresh = time.takeKept(monotonicMs);
      if (fresh !== undefined && path !== undefined) keepFile(path, encodeKept(fresh), "the time", log);
    },
    about({ membership, time: talk }) {
      const peers = membership.members().map((member) => [member.address, talk.clockAheadMs(member)] as const);
      const told = peers.flatMap(([address, aheadMs]) => (aheadMs === undefined ? [] : [[address, Math.round(aheadMs)] as const]));
      return { nowMs: clock.now().wallMs, aheadMs: Math.round(time.clockAheadMs), peersAheadMs: Object.fromEntries(told) };
    },
  };
}

/** Says once that the clock is off, and once that it is right again. */
export function createClockLines(log: Log): (time: Pick<ClusterTime, "clockAheadMs" | "isClockOfMost" | "takeStep">) => void {
  let toldMs = 0;
  return (time) => {
    const [steppedMs, aheadMs] = [time.takeStep(), time.clockAheadMs];
    if (Math.abs(steppedMs) > CLOCK_OFF_MS)
      log.write("warn", `the time by which values expire here was ${offText(-steppedMs)} that of the other nodes, and is theirs now`);
    const isOff = Math.abs(aheadMs) > CLOCK_OFF_MS;
    if (isOff && Math.abs(aheadMs - toldMs) > Math.max(CLOCK_OFF_MS, AGAIN_SHARE * Math.abs(toldMs))) {
      toldMs = aheadMs;
      if (time.isClockOfMost) {
        log.write("info", `values expire by a time that is ${offText(-aheadMs)} the clocks; it comes nearer to them by a hundredth`);
      } else {
        const advice = "values live as long as they should all the same; set it, for instance with chrony";
        log.write("warn", `this machine's clock is ${offText(aheadMs)} the time of the nodes: ${advice}`);
      }
    } else if (!isOff && toldMs !== 0) {
      toldMs = 0;
      log.write("info", "this machine's clock and the time of the nodes agree again");
    }
  };
}

/** "59 min behind". */
export function offText(aheadMs: number): string {
  const seconds = Math.abs(aheadMs) / 1_000;
  const text =
    seconds < 120 ? `${seconds.toFixed(1)} s` : seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3_600).toFixed(1)} h`;
  return `${text} ${aheadMs > 0 ? "ahead of" : "behind"}`;
}

function readKept(path: string): ReturnType<typeof decodeKept> {
  try {
    return decodeKept(readFileSync(path, "utf8"));
  } catch {
    return undefined;
  }
}

/** The latest stamp that is durable. */
function stampOf(storage: StorageReader): number {
  const record = storage.get(META);
  return record === undefined ? 0 : decodeMeta(record).stamp.ms;
}
