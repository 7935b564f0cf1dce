/** What a node takes the time to be when it starts. */
import type { BootReading } from "../ports.ts";
import { STAMP_AHEAD_MAX_MS } from "../data/time.ts";
import { TRUST, type Trust } from "./time-votes.ts";
import type { KeptTime } from "./time-report.ts";

export interface TimeAtStart {
  readonly ms: number;
  readonly errorMs: number;
  readonly ageMs: number;
  readonly trust: Trust;
}

/** A machine's two ways to count agree to this. */
const COUNT_ERROR_MS = 500;

/** `stampMs`: the latest stamp that is durable, 0 for none; it counts in a folder of a version that kept no time. */
export function timeAtStart(clockMs: number, boot: BootReading, kept: KeptTime | undefined, stampMs: number): TimeAtStart {
  if (kept === undefined) return guessed(clockMs + STAMP_AHEAD_MAX_MS < stampMs ? stampMs : clockMs);
  const { told } = kept;
  const passedMs = passedSince(kept.boot, boot);
  if (passedMs !== undefined) return { ms: told.ms + passedMs, errorMs: told.errorMs, ageMs: told.ageMs + passedMs, trust: told.trust };
  // The machine was off. Its clock may be as wrong as it was before, or have been set right since: the earlier of the two removes nothing too soon.
  return guessed(Math.max(told.ms, Math.min(clockMs, clockMs + told.ms - told.clockMs)));
}

function guessed(ms: number): TimeAtStart {
  return { ms, errorMs: 0, ageMs: 0, trust: TRUST.guessed };
}

/** Undefined when the machine was off in between, or its two ways to count do not agree: a container may have an uptime of its own. */
function passedSince(then: BootReading, now: BootReading): number | undefined {
  const passedMs = now.uptimeMs - then.uptimeMs;
  const countedMs = now.countedMs - then.countedMs;
  const isOne = then.id !== undefined && then.id === now.id && countedMs >= -COUNT_ERROR_MS && passedMs >= countedMs - COUNT_ERROR_MS;
  return isOne ? Math.max(0, passedMs) : undefined;
}
