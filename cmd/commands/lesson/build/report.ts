/** The checker's results, as text for a student and as JSON for a teacher. */
import { createPaint, printable, type Output, type Paint } from "../../../cli/terminal.ts";
import type { Design } from "./cluster.ts";
import type { Evidence, Outcome } from "./examiner.ts";
import { STEPS } from "./steps.ts";
import type { Check } from "./steps/check.ts";

export interface Planned {
  readonly step: number;
  readonly check: Check;
}

export interface Results {
  readonly planned: readonly Planned[];
  /** A check without an outcome was not reached. */
  readonly outcomes: ReadonlyMap<Check, Outcome>;
  readonly seed: string;
  readonly design: Design | undefined;
  /** The folder of the logs, which is kept only after a failure. */
  readonly logs: string | undefined;
}

/** Prints each outcome as it comes. A brief step shows only its failures, and one line if it has none. */
export function createPrinter(output: Output, planned: readonly Planned[], isBrief: (step: number) => boolean) {
  const paint = createPaint(output);
  let headed = 0;
  return (one: Planned, outcome: Outcome): void => {
    const { step, check } = one;
    const title = `Step ${step}: ${STEPS[step - 1]!.title}`;
    if (isBrief(step) && outcome.result !== "failed") {
      if (headed !== step && one === planned.findLast((other) => other.step === step)) output.write(`${paint("green", "✓")} ${title}\n`);
      return;
    }
    if (headed !== step) output.write(`${paint("bold", title)}\n`);
    headed = step;
    output.write(`${outcomeLines(check, outcome, paint).join("\n")}\n`);
  };
}

function outcomeLines({ name, goal }: Check, outcome: Outcome, paint: Paint): string[] {
  if (outcome.result === "failed")
    return [
      `${paint("yellow", "✗")} ${goal} (--only=${name})`,
      ...evidenceLines(outcome.evidence).map((line) => printable(`    ${line}`.trimEnd())),
      "",
    ];
  return [outcome.result === "passed" ? `${paint("green", "✓")} ${goal}` : paint("gray", `- ${goal} (not a rule for this design)`)];
}

function evidenceLines({ story, last, expected, seen, hint, diagram, logs }: Evidence): string[] {
  const requests =
    diagram.length === 1 ? ["No request has reached an address in --peers."] : ["The last requests between the nodes:", ...diagram];
  const printed = Object.entries(logs).flatMap(([name, lines]) =>
    lines.length === 0
      ? [`${name} has printed nothing. If it should have, flush its output after each line.`]
      : [`The last lines of ${name}:`, ...lines.map((line) => `  ${line}`)],
  );
  return [
    ...story,
    last,
    `  expected: ${expected}`,
    ...`  seen:     ${seen}`.replaceAll("\n", `\n${" ".repeat(12)}`).split("\n"),
    `Hint: ${hint}`,
    ...(diagram.length === 0 ? [] : ["", ...requests]),
    "",
    ...printed,
  ];
}

/** A skipped check counts as passed, so that every design can reach the full score. */
export function scoreOf({ planned, outcomes }: Results) {
  const isDone = ({ check }: Planned): boolean => ["passed", "skipped"].includes(outcomes.get(check)?.result ?? "");
  const open = planned.find((one) => !isDone(one));
  return {
    stepsDone: open === undefined ? planned.at(-1)!.step : open.step - 1,
    passed: planned.filter(isDone).length,
    total: planned.length,
  };
}

export function scoreLine(results: Results): string {
  const { stepsDone, passed, total } = scoreOf(results);
  return `Score: ${stepsDone} of ${STEPS.length} steps, ${passed} of ${total} checks.`;
}

export function jsonOf(results: Results): string {
  const { planned, outcomes, seed, design = null, logs = null } = results;
  const checks = planned.map(({ step, check }) => {
    const outcome = outcomes.get(check);
    const failure = outcome?.result === "failed" ? outcome.evidence : undefined;
    return { step, name: check.name, goal: check.goal, result: outcome?.result ?? "not reached", failure };
  });
  return JSON.stringify({ ...scoreOf(results), design, seed, logs, checks });
}
