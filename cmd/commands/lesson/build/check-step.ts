/** `concord lesson --step`: runs the student's program through the checks of a step and of those before it, and tells how they fail. */
import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Terminal } from "../../../cli/command.ts";
import { EXIT, usageFailure } from "../../../cli/exit.ts";
import { untilInterrupted } from "../../../cli/interrupt.ts";
import { printable } from "../../../cli/terminal.ts";
import { Examiner, type Outcome } from "./examiner.ts";
import { createPrinter, jsonOf, scoreLine, type Planned, type Results } from "./report.ts";
import { STEPS } from "./steps.ts";
import type { Check } from "./steps/check.ts";

export interface StepRequest {
  /** A number, or "all". */
  readonly step: string;
  readonly only: string | undefined;
  readonly seed: string | undefined;
  readonly wait: string;
  readonly json: boolean;
  /** Starts the student's program. */
  readonly command: readonly string[];
}

/** Later failures mostly follow from the first ones. A score needs them all. */
const FAILURES_MAX = 2;

export async function checkStep(request: StepRequest, { stdout, stderr }: Pick<Terminal, "stdout" | "stderr">): Promise<number> {
  const { step, only, seed = String(randomInt(1, 10_000)), wait, json, command } = request;
  const lastStep = step === "all" ? STEPS.length : Number(step);
  if (!/^(\d|all)$/.test(step) || STEPS[lastStep - 1] === undefined)
    throw usageFailure(`there is no step ${JSON.stringify(step)}; the steps are 1 to ${STEPS.length}, and all`);
  if (command.length === 0)
    throw usageFailure(`the command that starts your node is missing, or the -- before it: concord lesson --step=${step} -- COMMAND`);
  if (!/^[1-9]\d{0,2}$/.test(wait)) throw usageFailure(`--wait must be 1 to 999 seconds, not ${JSON.stringify(wait)}`);
  const planned = plannedFor(request, lastStep);
  const folder = mkdtempSync(join(tmpdir(), "concord-course-"));
  const outcomes = new Map<Check, Outcome>();
  const hasFailed = (): boolean => [...outcomes.values()].some(({ result }) => result === "failed");
  const notify = (text: string): boolean => stderr.write(`${text}\n`);
  const design = await untilInterrupted("the nodes have ended", async (stopping) => {
    const examiner = new Examiner({ command, seed, lastStep, folder, waitMs: 1_000 * Number(wait), stopping, notify });
    try {
      const failuresMax = step === "all" ? Infinity : FAILURES_MAX;
      const isBrief = (one: number): boolean => step !== "all" && only === undefined && one < lastStep;
      const print = json ? () => undefined : createPrinter(stdout, planned, isBrief);
      await examineAll(examiner, planned, failuresMax, (one, outcome) => {
        outcomes.set(one.check, outcome);
        print(one, outcome);
      });
      return examiner.design;
    } finally {
      await examiner.close();
      if (!hasFailed()) rmSync(folder, { recursive: true, force: true });
    }
  });
  const results = { planned, outcomes, seed, design, logs: hasFailed() ? folder : undefined };
  stdout.write(`${json ? jsonOf(results) : lastLines(request, results).join("\n")}\n`);
  return hasFailed() ? EXIT.checkFailed : EXIT.done;
}

function plannedFor({ step, only }: StepRequest, lastStep: number): Planned[] {
  const all = STEPS.slice(0, lastStep).flatMap(({ checks }, at) => checks.map((check) => ({ step: at + 1, check })));
  if (only === undefined) return all.filter(({ check }) => step === "all" || check.replacedIn !== lastStep);
  const wanted = only.split(",");
  const names = all.map(({ check }) => check.name);
  const unknown = wanted.find((name) => !names.includes(name));
  if (unknown !== undefined) throw usageFailure(`--step=${step} has no check ${JSON.stringify(unknown)}; it has ${names.join(", ")}`);
  return all.filter(({ check }) => wanted.includes(check.name));
}

/** Stops after the first step that has a failure. */
async function examineAll(
  examiner: Examiner,
  planned: readonly Planned[],
  failuresMax: number,
  onOutcome: (one: Planned, outcome: Outcome) => void,
): Promise<void> {
  let failures = 0;
  for (const [at, one] of planned.entries()) {
    if (failures > 0 && one.step !== planned[at - 1]!.step) return;
    const outcome = await examiner.examine(one.step, one.check);
    onOutcome(one, outcome);
    if (outcome.result === "failed" && (++failures === failuresMax || outcome.mistake.isFatal)) return;
  }
}

function lastLines({ step, only }: StepRequest, results: Results): string[] {
  const { seed, design, logs } = results;
  const lines = design === "real" ? ["These are real Concord nodes. They have their own protocol, and find ways around a cut."] : [];
  if (logs !== undefined) lines.push(`The whole logs are in ${printable(logs)}`, `Add --seed=${printable(seed)} to repeat these requests.`);
  if (only !== undefined) return logs === undefined ? [...lines, "The other checks have not run."] : lines;
  if (step === "all") return [...lines, scoreLine(results)];
  return logs === undefined ? [...lines, `Step ${step} is done.`] : lines;
}
