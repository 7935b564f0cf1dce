/** The limits of a simulated replica. They come from the plan, or are set low to suit the small stores. */
import { REPLICA_DEFAULTS } from "../../cluster/config.ts";
import type { Settings } from "../plan.ts";

/** Low enough that most pages are built and merged in several steps, interleaved with other events. */
const STEP_ENTRIES = 2;
const STEP_RANGES = 1;

export function replicaLimits({
  answerBytesMax,
  answerStepMax,
  pushKeysMax,
  dropsAllowed,
  dropShareMax,
  entryBytes,
  firstCells,
  windowGapsMax = REPLICA_DEFAULTS.windowGapsMax,
  pingRangesMax = REPLICA_DEFAULTS.pingRangesMax,
  pingEveryMs = REPLICA_DEFAULTS.pingEveryMs,
}: Settings) {
  const planned = { answerBytesMax, answerStepMax, pushKeysMax, dropsAllowed, dropShareMax, entryBytes, firstCells };
  const entries = { stepEntriesMax: STEP_ENTRIES, firstStepEntries: 1, sweepMax: STEP_ENTRIES };
  return { ...REPLICA_DEFAULTS, ...entries, stepRangesMax: STEP_RANGES, ...planned, windowGapsMax, pingRangesMax, pingEveryMs };
}
