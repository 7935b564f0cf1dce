/** Runs a short version of a torture suite as a test. It logs the summary line, or the whole output on a violation. */
import type { ExecutionContext } from "ava";

type Run<F> = (from: number, count: number, log: (line: string) => void, clients: typeof CALM) => Promise<F>;

/** Slows the clients down. At full speed they would occupy a core during `npm test`, without finding more in so few faults. */
export const CALM = { thinkMs: 30 } as const;

export interface Bounded<F> {
  readonly figures: F;
  /** The summary line. */
  readonly report: string | undefined;
}

export async function runBounded<F extends { readonly broken: readonly unknown[] }>(
  t: ExecutionContext,
  run: Run<F>,
  count: number,
): Promise<Bounded<F>> {
  const lines: string[] = [];
  const figures = await run(1, count, (line) => lines.push(line), CALM);
  const report = lines.at(-1);
  t.log(report);
  t.deepEqual(figures.broken, [], lines.join("\n"));
  return { figures, report };
}
