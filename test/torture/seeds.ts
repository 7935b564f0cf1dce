/** The loop of every campaign. */

export type Log = (line: string) => void;

/** The seeds to play, and where to report. */
export interface Seeds {
  readonly from: number;
  readonly count: number;
  readonly log: Log;
}

/** A campaign has passed if it has no violations. */
export interface Verdict {
  readonly broken: readonly string[];
}

export interface LoopOptions {
  /** The seeds share no state, so the loop goes on after a violation. */
  readonly areIndependent?: boolean;
  /** The number of seeds that one call plays. */
  readonly step?: number;
  /** The number of calls that run at once. */
  readonly lanes?: number;
}

const PROGRESS_EVERY_MS = 60_000;

/** `play` resolves with the violations of a seed, and an exception counts as one. Logs and returns all violations, with their seeds. */
export async function playSeeds(
  { from, count, log }: Seeds,
  play: (seed: number, lane: number) => Promise<string | readonly string[] | void>,
  { areIndependent = false, step = 1, lanes = 1 }: LoopOptions = {},
): Promise<string[]> {
  const broken: string[] = [];
  let [next, minutes] = [from, 0];
  const progress = setInterval(() => log(`${next - from} of ${count} begun after ${++minutes} min`), PROGRESS_EVERY_MS);
  const playLane = async (lane: number): Promise<void> => {
    while (next < from + count && (areIndependent || broken.length === 0)) {
      const seed = next;
      next += step;
      const found = await play(seed, lane).catch((error: Error) => error.stack ?? String(error));
      for (const violation of new Set([found ?? []].flat())) {
        broken.push(`seed ${seed}: ${violation}`);
        log(broken.at(-1)!);
      }
    }
  };
  await Promise.all(Array.from({ length: lanes }, (_, lane) => playLane(lane)));
  clearInterval(progress);
  return broken;
}
