/**
 * The cluster time on this node. It is restored from the data folder at startup and saved there for the next run. The log warns when the
 * machine's clock differs from it.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ClusterTime, SHIFTING_STEP_MS } from "../core/time/cluster-time.ts";
import type { Clock, Log } from "../core/ports.ts";
import type { ClockView } from "../core/interface/status.ts";
import { decodeSavedTime, encodeSavedTime } from "../core/time/time-report.ts";
import type { Replica } from "../cluster/replica/replica.ts";
import { readBoot } from "../runtime/boot.ts";
import { writeStateFile } from "./state-file.ts";
import { durationText, offsetText } from "../core/durations.ts";

/**
 * Stored in the data folder. If it is missing, or the machine has rebooted, the node starts from the machine's clock and then follows its
 * peers.
 */
export const TIME_FILE = ".concord-time.json";

/** An offset above this is reported. NTP is about a thousand times more accurate. */
const CLOCK_OFF_MS = 2_000;

/** A drifting clock is reported again when its offset has changed by this fraction. */
const REPORT_AGAIN_SHARE = 0.5;

export interface NodeTime {
  readonly time: ClusterTime;
  /** Reads the cluster time instead of the machine's wall clock. */
  readonly clock: Clock;
  /** Call about once a second. */
  onTick(): void;
  /** Fields for GET /status. */
  about(replica: Pick<Replica, "membership" | "time">): ClockView;
}

export interface NodeTimeDeps {
  readonly machine: Clock;
  /** Undefined if the node has no data folder. The time is then not saved. */
  readonly folder: string | undefined;
  /** The latest timestamp on disk. */
  readonly stampMs: number;
  /** The node holds no values. */
  readonly isEmpty: boolean;
  readonly log: Log;
  /** Replaces the cluster time. */
  readonly frozenMs?: number | undefined;
}

export function openNodeTime({ machine, folder, stampMs, isEmpty, log, frozenMs }: NodeTimeDeps): NodeTime {
  const path = folder === undefined ? undefined : join(folder, TIME_FILE);
  const saved = path === undefined ? undefined : readSavedTime(path);
  const options = { now: machine.now(), boot: readBoot, saved, stampMs, isEmpty };
  const time = new ClusterTime(options);
  const clock: Clock = { now: () => (frozenMs === undefined ? time.read(machine.now()) : { ...machine.now(), wallMs: frozenMs }) };
  const logClockOffset = createClockLines(log);
  return {
    time,
    clock,
    onTick() {
      const { monotonicMs } = clock.now();
      logClockOffset(time);
      const fresh = time.takeTimeToSave(monotonicMs);
      if (fresh !== undefined && path !== undefined) writeStateFile(path, encodeSavedTime(fresh), "the cluster time", log);
    },
    about({ membership, time: timeExchange }) {
      const peers = membership.peers().map((member) => [member.address, timeExchange.clockAheadMs(member)] as const);
      const offsets = peers.flatMap(([address, aheadMs]) => (aheadMs === undefined ? [] : [[address, Math.round(aheadMs)] as const]));
      const now = clock.now();
      const guess = { isGuessed: time.isGuessed, removalLagMs: timeExchange.removalLagMs(now) };
      return { nowMs: now.wallMs, aheadMs: Math.round(time.clockAheadMs), peersAheadMs: Object.fromEntries(offsets), ...guess };
    },
  };
}

/** Logs once when the clock begins to differ from the cluster time, and once when they agree again. */
export function createClockLines(
  log: Log,
): (time: Pick<ClusterTime, "clockAheadMs" | "isClockInMajority" | "isGuessed" | "takeStep">) => void {
  let reportedMs = 0;
  return (time) => {
    const steppedMs = time.takeStep();
    const aheadMs = time.clockAheadMs;
    if (Math.abs(steppedMs) > CLOCK_OFF_MS) log.write("warn", stepText(steppedMs, time.isGuessed));
    const isOff = Math.abs(aheadMs) > CLOCK_OFF_MS;
    if (isOff && Math.abs(aheadMs - reportedMs) > Math.max(CLOCK_OFF_MS, REPORT_AGAIN_SHARE * Math.abs(reportedMs))) {
      reportedMs = aheadMs;
      if (time.isClockInMajority) {
        log.write("info", `the cluster time is ${offsetText(-aheadMs)} the machines' clocks; concord doctor says how it follows them`);
      } else {
        const whose = time.isGuessed ? "the cluster time, which is a guess" : "the cluster time";
        log.write("warn", `this machine's clock is ${offsetText(aheadMs)} ${whose}: synchronise all clocks, for example with chrony`);
      }
    } else if (!isOff && reportedMs !== 0) {
      reportedMs = 0;
      log.write("info", "this machine's clock and the cluster time agree again");
    }
  };
}

function stepText(steppedMs: number, isGuessed: boolean): string {
  const span = durationText(Math.abs(steppedMs));
  const forward = steppedMs > SHIFTING_STEP_MS ? "since its start keep their length" : `before end ${span} early`;
  const [step, effect] = steppedMs > 0 ? ["forward", forward] : ["back", `before end ${span} late`];
  const how = isGuessed ? "guessed again" : "corrected";
  return `this node's cluster time has been ${how}, ${span} ${step}: TTLs that it has set ${effect}`;
}

function readSavedTime(path: string): ReturnType<typeof decodeSavedTime> {
  try {
    return decodeSavedTime(readFileSync(path, "utf8"));
  } catch {
    return undefined;
  }
}
