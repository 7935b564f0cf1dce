/** Runs a short version of a torture suite as a test. It logs the summary line, or the whole output on a violation. */
import type { ExecutionContext } from "ava";
import type { Seeds, Verdict } from "./seeds.ts";

/** Slows the clients down. At full speed they would occupy a core, without finding more in so few faults. */
export const CALM = { thinkMs: 30 } as const;

export interface Bounded<F> {
  readonly figures: F;
  /** The summary line. */
  readonly report: string | undefined;
}

export async function runBounded<F extends Verdict>(
  t: ExecutionContext,
  run: (seeds: Seeds, clients: typeof CALM) => Promise<F>,
  count: number,
): Promise<Bounded<F>> {
  const lines: string[] = [];
  const figures = await run({ from: 1, count, log: (line) => lines.push(line) }, CALM);
  const report = lines.at(-1);
  t.log(report);
  t.deepEqual(figures.broken, [], lines.join("\n"));
  return { figures, report };
}
