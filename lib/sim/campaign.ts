/** Runs many seeds, and collects their failures, coverage and convergence times. */
import { Coverage } from "./coverage.ts";
import { generatePlan, type PlanLimits } from "./generate/generate.ts";
import { firstSeedOf, type PlanKind } from "./plan-kinds.ts";
import type { Plan } from "./plan.ts";
import { Shares, type ShareCounts } from "./shares.ts";
import { shrink } from "./shrink.ts";
import { simulate } from "./simulate.ts";

/** Plain data, so that it can come from another process. */
export interface SeedResult {
  readonly failure: Violation | undefined;
  readonly rounds: number;
  readonly covered: Coverage["counts"];
  readonly judged: ShareCounts;
}

interface Violation {
  readonly check: string;
  readonly detail: string;
}

export interface FailedSeed extends Violation {
  readonly seed: number;
}

export interface Campaign {
  seeds: number;
  readonly coverage: Coverage;
  readonly shares: Shares;
  /** Histogram: the number of seeds, by the ping rounds that they needed to converge. */
  readonly rounds: Map<number, number>;
  readonly failed: FailedSeed[];
}

export type Player = typeof playSeed;

export interface CampaignOptions {
  readonly from: number;
  readonly count: number;
  readonly limits?: PlanLimits;
  /** Skips the seeds of all other plans. They do not count. */
  readonly kind?: PlanKind | undefined;
  /** Each plays one seed at a time. */
  readonly players?: readonly Player[];
  /** Asked before each seed. */
  readonly isOver?: () => boolean;
  readonly onSeed?: (campaign: Campaign, failed: FailedSeed | undefined) => void;
}

export async function playSeed(seed: number, limits: PlanLimits): Promise<SeedResult> {
  const { failure, rounds, coverage, shares } = await simulate(generatePlan(seed, limits));
  return { failure, rounds, covered: coverage.counts, judged: shares.counts };
}

export async function runSeeds(options: CampaignOptions): Promise<Campaign> {
  const { from, count, limits = {}, kind, players = [playSeed], isOver, onSeed } = options;
  const campaign: Campaign = { seeds: 0, coverage: new Coverage(), shares: new Shares(), rounds: new Map(), failed: [] };
  let begun = 0;
  let next = from;
  const keepPlaying = async (play: Player): Promise<void> => {
    while (begun < count && isOver?.() !== true) {
      const seed = kind === undefined ? next : firstSeedOf(kind, next, limits);
      next = seed + 1;
      begun++;
      const { failure, rounds, covered, judged } = await play(seed, limits);
      const failed = failure && { ...failure, seed };
      campaign.seeds++;
      campaign.coverage.add({ counts: covered });
      campaign.shares.add(judged);
      if (failed === undefined) campaign.rounds.set(rounds, (campaign.rounds.get(rounds) ?? 0) + 1);
      else campaign.failed.push(failed);
      onSeed?.(campaign, failed);
    }
  };
  await Promise.all(players.map(keepPlaying));
  campaign.failed.sort((a, b) => a.seed - b.seed);
  return campaign;
}

/** The smallest plan found that fails the same check. */
export function shrinkFailure(plan: Plan, check: string, runsMax: number): Promise<Plan> {
  return shrink(plan, async (candidate) => (await simulate(candidate)).failure?.check === check, { runsMax });
}
