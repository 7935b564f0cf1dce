/** Chooses the seeds in which nodes are asked whether they may stop. */
import type { Plan } from "../plan.ts";
import type { Prng } from "../prng.ts";

/** Questions add messages, so only one seed in ten has them. In `--primary`, the odd one has single failures. */
export function hasStopQuestions({ seed }: Plan): boolean {
  return seed >= 100 && (seed % 20 === 17 || seed % 20 === 18);
}

/** Only its announcement is simulated. */
export function isInMemory({ plan, prng }: { readonly plan: Plan; readonly prng: Prng }, name: string): boolean {
  return hasStopQuestions(plan) && prng.fork(`memory of ${name}`).chance(0.2);
}
