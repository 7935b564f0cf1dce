/** The kinds of plan that only a few seeds get. A campaign aims at one by skipping the other seeds, so a seed's plan never depends on it. */
import { hasCollections } from "./checks/collections.ts";
import { hasExpiringCollections } from "./checks/expiring-collections.ts";
import { hasStreamRecords } from "./checks/stream-records.ts";
import { generatePlan, type PlanLimits } from "./generate/generate.ts";
import { hasStopQuestions } from "./generate/may-stop.ts";
import type { Plan } from "./plan.ts";

const IS_OF_KIND = {
  "power-cuts": ({ hasPowerCuts }) => hasPowerCuts === true,
  reboots: ({ shops }) => shops?.reboots === true,
  shops: ({ shops }) => shops !== undefined && shops.reboots !== true,
  star: (plan) => plan.hubs !== undefined && !hasStory(plan),
  "long-absence": (plan) => plan.faults.some(({ kind }) => kind === "leap") && !hasStory(plan),
  restarts: ({ hasManyRestarts }) => hasManyRestarts === true,
  "used-store": ({ settings }) => settings.windowGapsMax !== undefined,
  "may-stop": hasStopQuestions,
  collections: hasCollections,
  "expiring-collections": hasExpiringCollections,
  streams: hasStreamRecords,
} satisfies Record<string, (plan: Plan) => boolean>;

export type PlanKind = keyof typeof IS_OF_KIND;

export const PLAN_KINDS = Object.keys(IS_OF_KIND) as readonly PlanKind[];

/** All kinds exist from this seed on, and each returns within the period. */
const ALL_KINDS_FROM = 3_000;
const PERIOD = 40;

/** The kinds that occur in this mode, and with these other limits. */
export function kindsWithin(limits: PlanLimits): PlanKind[] {
  const plans = Array.from({ length: PERIOD }, (_, at) => generatePlan(ALL_KINDS_FROM + at, limits));
  return PLAN_KINDS.filter((kind) => plans.some(IS_OF_KIND[kind]));
}

/** `kind`: one of `kindsWithin(limits)`, or the search never ends. */
export function firstSeedOf(kind: PlanKind, from: number, limits: PlanLimits): number {
  let seed = Math.max(from, ALL_KINDS_FROM);
  while (!IS_OF_KIND[kind](generatePlan(seed, limits))) seed++;
  return seed;
}

/** Power cuts, reboots and shops have hubs and leaps too. */
function hasStory({ shops, hasPowerCuts }: Plan): boolean {
  return shops !== undefined || hasPowerCuts === true;
}
