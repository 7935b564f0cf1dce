/** Runs one search of voters.pml: Spin translates the model to C, and the compiled program tries every reachable state. */
import { execFile } from "node:child_process";
import { copyFile, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { needTool } from "../torture/tools.ts";
import { MODEL } from "./searches.ts";

/** The model has only assertions, and all its steps touch shared state. Beyond MEMLIM megabytes the search ends as incomplete. */
const COMPILER_FLAGS = ["-O2", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DMEMLIM=6000"];

export interface Outcome {
  readonly states: number;
  /** The steps that lead to a failed assertion, and then that assertion. Undefined if the search has found none. */
  readonly counterexample: string | undefined;
}

/** `settings`: the model's bounds and switches, such as `CLAIMS=2 OFF=UNDO`. Rejects if the search was cut short. */
export async function search(settings: string): Promise<Outcome> {
  const [spin, gcc] = [needTool("spin"), needTool("gcc")];
  const defines = settings.split(" ").map((setting) => `-D${setting}`);
  const cwd = await mkdtemp(join(tmpdir(), "concord-model-"));
  const run = async (program: string, ...args: string[]) => (await promisify(execFile)(program, args, { cwd })).stdout;
  try {
    await copyFile(MODEL, join(cwd, "voters.pml"));
    await run(spin, ...defines, "-a", "voters.pml");
    await run(gcc, ...COMPILER_FLAGS, "-o", "pan", "pan.c");
    const report = await run(join(cwd, "pan"), "-E", "-w24");
    const states = Number(/(\S+) states, stored/.exec(report)?.[1]);
    // Spin also reports an index out of range as a failed assertion, but without a parenthesis.
    if (/assertion violated +[(!]/.test(report))
      return { states, counterexample: await run(spin, ...defines, "-t", "-T", "-B", "voters.pml") };
    if (!report.includes("errors: 0") || /not completed|too small/.test(report)) throw new Error(`${settings}: ${report}`);
    return { states, counterexample: undefined };
  } finally {
    await rm(cwd, { recursive: true });
  }
}
