/** The bounded version of `npm run torture -- primary`, on loopback. */
import test from "ava";
import { PATIENCE_MS } from "../../../support/patience.ts";
import { startNodes } from "../cluster.ts";
import { ABANDONING_PAUSE, HANDOVER, KILL, STOP } from "../faults.ts";
import { playRound } from "../round.ts";
import { compared } from "../../../support/explained.ts";

test("a handover, a kill, a pause and a stop of the primary contradict no reply", async (t) => {
  const nodes = await startNodes(t, { count: 3, flags: ["--primary"] });
  const round = {
    seed: 1,
    nodes,
    faults: [HANDOVER, KILL, ABANDONING_PAUSE, STOP],
    faultMs: [0, 1],
    thinkMs: 20,
    timeoutMs: PATIENCE_MS,
  } as const;
  const { broken, counts, wasSplit } = await playRound(t, round, (line) => t.log(line));
  t.deepEqual({ broken, wasSplit }, { broken: [], wasSplit: false });
  t.true(...compared(counts.replies, ">=", 500));
});
