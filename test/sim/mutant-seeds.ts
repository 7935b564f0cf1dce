/** The seed that exposes each planted bug. `npm run sim:mutants -- --reseed` maintains the file. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Plan } from "../../lib/sim/plan.ts";
import type { Mutant } from "./mutant-table.ts";

const FILE = "test/sim/mutant-seeds.json";
const seeds = JSON.parse(readFileSync(FILE, "utf8")) as Record<string, number>;

export function seedOf({ name }: Mutant): number {
  return seeds[name] ?? 1;
}

/** Also drops the seeds of bugs that are not in `all`. */
export function saveSeed({ name }: Mutant, seed: number, all: readonly Mutant[]): void {
  seeds[name] = seed;
  const rows = all.filter((mutant) => seedOf(mutant) !== 1).map((mutant) => [mutant.name, seedOf(mutant)]);
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(rows), undefined, 2)}\n`);
}

export function foundPlan(name: string, seed: number): Plan {
  return { ...(JSON.parse(readFileSync(join("test/sim/found", `${name}.json`), "utf8")) as Omit<Plan, "seed">), seed };
}
