/** What a simulated replica is limited to: by the plan, and otherwise by little, because its store is small. */
import { REPLICA_DEFAULTS } from "../../cluster/config.ts";
import type { Settings } from "../plan.ts";

/** So few that most pages are made and merged in several steps, with other things happening between them. */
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
}: Settings) {
  const planned = { answerBytesMax, answerStepMax, pushKeysMax, dropsAllowed, dropShareMax, entryBytes, firstCells };
  const entries = { stepEntriesMax: STEP_ENTRIES, firstStepEntries: 1, sweepMax: STEP_ENTRIES };
  return { ...REPLICA_DEFAULTS, ...entries, stepRangesMax: STEP_RANGES, ...planned };
}
