/** What the benchmarks with flags and data folders share: the usage message, the build, and the clean-up. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build, killAll } from "./servers.ts";

export const PROGRAM_FLAGS = { program: { type: "string" }, profile: { type: "string" } } as const;

export const PROGRAM_USAGE = `  --program=dist/cmd/main.js measure this compiled program instead of building one
  --profile=FOLDER           let each node write a CPU profile there`;

export interface Program {
  readonly needsBuild: boolean;
  /** The arguments for Node.js that run the compiled command line. */
  readonly program: readonly string[];
}

export function programOf({ program, profile }: { readonly program?: string; readonly profile?: string }): Program {
  const profiling = profile === undefined ? [] : ["--cpu-prof", `--cpu-prof-dir=${profile}`];
  return { needsBuild: program === undefined, program: [...profiling, program ?? "dist/cmd/main.js"] };
}

/** `readPlan` throws for bad flags. `measure` gets an empty folder. */
export async function runBenchmark<Plan extends Pick<Program, "needsBuild">>(
  usage: string,
  readPlan: (args: string[]) => Plan,
  measure: (plan: Plan, folder: string) => Promise<void>,
): Promise<void> {
  let plan: Plan;
  try {
    if (process.platform !== "linux") throw new Error("This benchmark needs Linux: it reads CPU time and memory from /proc.");
    plan = readPlan(process.argv.slice(3));
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${usage}`);
    process.exitCode = 2;
    return;
  }
  if (plan.needsBuild) build();
  const folder = await mkdtemp(join(tmpdir(), "concord-bench-"));
  try {
    await measure(plan, folder);
  } finally {
    killAll();
    await rm(folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

export function oneOf<Name extends string>(names: readonly Name[], text: string): Name {
  const name = names.find((one) => one === text);
  if (name === undefined) throw new Error(`"${text}" is not one of ${names.join(", ")}.`);
  return name;
}

export function positive(flag: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`--${flag} needs a positive whole number, not "${text}".`);
  return Number(text);
}

/** The numbers of `--sizes`, ascending. */
export function sizesIn(text: string): number[] {
  const sizes = text.split(",").map((size) => positive("sizes", size));
  return sizes.sort((a, b) => a - b);
}
