/** Lets a handful of rows reach the code that is meant for millions: blocks of counts, counts in steps, and skipping by counting. */
import { COUNT_STEP } from "../../lib/core/collections/stored-members.ts";
import { SEEK } from "../../lib/core/collections/view.ts";
import { BLOCKS } from "../../lib/storage/wal/count-blocks.ts";

/** Applies to the whole process. Returns a function that undoes it. */
export function countInSmallSteps(): () => void {
  const changes = [
    [BLOCKS, { rows: 2, followedRows: 24, bytesMax: 4_000 }],
    [COUNT_STEP, { rows: 3 }],
    [SEEK, { members: 1, fromFarEnd: 1 }],
  ] as const;
  const before = changes.map(([settings]) => ({ ...settings }));
  for (const [settings, small] of changes) Object.assign(settings, small);
  return () => changes.forEach(([settings], at) => Object.assign(settings, before[at]));
}
