/**
 * Runs the simulator until a seed fails, and says which: `mutant-child.ts FROM COUNT FAULT…`. mutants.ts plants a bug into it before it starts: a
 * process of its own for each, because a bug may break it in any way.
 */
import { setFlagsFromString } from "node:v8";
import type { FaultName } from "../../lib/sim/plan.ts";
import { runSeeds } from "../../lib/sim/campaign.ts";
import { CRASHED, type MutantResult } from "./mutant-verdict.ts";

const [from = "1", count = "2000", ...faults] = process.argv.slice(2);
const limits = faults.length === 0 ? {} : { faults: faults as FaultName[] };
// A mutant may break in ways that no check foresees. That ends the run, and is no catch (mutant-verdict.ts).
process.on("unhandledRejection", (error) =>
  finish({ seeds: current, seed: Number(from) + current - 1, check: CRASHED, detail: String(error) }),
);

// Nearly every bug shows with its first seed, and that is over before optimised code would pay.
setFlagsFromString("--no-opt");

let current = 1;
const onSeed = (done: number): void => {
  current = done + 1;
  if (done === 2) setFlagsFromString("--opt");
};
try {
  const { seeds, failed } = await runSeeds({ from: Number(from), count: Number(count), limits, onSeed });
  finish({ seeds, seed: failed?.plan.seed, check: failed?.outcome.failure?.check, detail: failed?.outcome.failure?.detail });
} catch (error) {
  finish({
    seeds: current,
    seed: Number(from) + current - 1,
    check: CRASHED,
    detail: error instanceof Error ? (error.stack ?? "") : String(error),
  });
}

function finish(result: MutantResult): void {
  process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0));
}
