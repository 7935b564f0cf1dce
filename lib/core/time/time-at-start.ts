/** Determines the cluster time when a node starts. */
import type { BootReading } from "../ports.ts";
import { STAMP_AHEAD_MAX_MS } from "../data/time.ts";
import { TRUST, type Trust } from "./time-votes.ts";
import type { SavedTime } from "./time-report.ts";

export interface TimeAtStart {
  readonly ms: number;
  readonly errorMs: number;
  readonly ageMs: number;
  readonly trust: Trust;
  /** The last confirmed time, plus the time that the node has run since. Undefined if none was ever confirmed. */
  readonly floorMs: number | undefined;
}

/** The tolerance between a machine's uptime and its monotonic clock. */
const COUNT_ERROR_MS = 500;

/** `stampMs`: the latest durable timestamp, or 0. It is used for folders from versions that did not save the time. */
export function timeAtStart(clockMs: number, boot: BootReading, saved: SavedTime | undefined, stampMs: number): TimeAtStart {
  if (saved === undefined) return guessed(clockMs + STAMP_AHEAD_MAX_MS < stampMs ? stampMs : clockMs);
  const { told } = saved;
  const floorMs = told.trust === TRUST.guessed ? saved.floorMs : told.ms;
  const passedMs = passedSince(saved.boot, boot);
  if (passedMs !== undefined) {
    const passed = {
      ms: told.ms + passedMs,
      ageMs: told.ageMs + passedMs,
      floorMs: floorMs === undefined ? undefined : floorMs + passedMs,
    };
    return { ...passed, errorMs: told.errorMs, trust: told.trust };
  }
  // The machine was rebooted. Its clock may have its old offset or may have been corrected. Use the earlier result, so that nothing expires
  // too soon.
  return guessed(Math.max(floorMs ?? told.ms, Math.min(clockMs, clockMs + told.ms - told.clockMs)), floorMs);
}

function guessed(ms: number, floorMs?: number): TimeAtStart {
  return { ms, errorMs: 0, ageMs: 0, trust: TRUST.guessed, floorMs };
}

/** Undefined after a reboot, or if uptime and monotonic clock disagree, as they can in a container. */
function passedSince(then: BootReading, now: BootReading): number | undefined {
  const passedMs = now.uptimeMs - then.uptimeMs;
  const countedMs = now.countedMs - then.countedMs;
  const isSameBoot = then.id !== undefined && then.id === now.id && countedMs >= -COUNT_ERROR_MS && passedMs >= countedMs - COUNT_ERROR_MS;
  return isSameBoot ? Math.max(0, passedMs) : undefined;
}
