/** `concord lesson --step`: runs three processes of the student's program through the checks of one step, and tells how they fail. */
import { randomInt } from "node:crypto";
import { Prng } from "../../../../lib/sim/prng.ts";
import { EXIT, usageFailure } from "../../../cli/exit.ts";
import { untilInterrupted } from "../../../cli/interrupt.ts";
import { createPaint, printable, type Output } from "../../../cli/terminal.ts";
import { StudentCluster } from "./cluster.ts";
import { Mistake, Scene, type SceneOptions } from "./scene.ts";
import { STEPS, type Check } from "./steps.ts";

export interface StepRequest {
  readonly step: string;
  readonly seed: string | undefined;
  readonly wait: string;
  /** Starts the student's program. */
  readonly command: readonly string[];
}

/** Later failures mostly follow from the first ones. */
const FAILURES_MAX = 2;

export async function checkStep(
  { step, seed = String(randomInt(1, 10_000)), wait, command }: StepRequest,
  stdout: Output,
): Promise<number> {
  const checks = /^\d$/.test(step) ? STEPS[Number(step) - 1] : undefined;
  if (checks === undefined) throw usageFailure(`there is no step ${JSON.stringify(step)}; the steps are 1 to ${STEPS.length}`);
  if (command.length === 0) throw usageFailure(`the command that starts your node is missing: concord lesson --step=${step} -- COMMAND`);
  if (!/^[1-9]\d{0,2}$/.test(wait)) throw usageFailure(`--wait must be 1 to 999 seconds, not ${JSON.stringify(wait)}`);
  const cluster = new StudentCluster(command);
  const failures = await untilInterrupted("the nodes have ended", async (stopping) => {
    try {
      await cluster.open();
      return await playAll(checks, { cluster, prng: new Prng(seed), waitMs: 1_000 * Number(wait), stopping }, stdout);
    } finally {
      await cluster.close();
    }
  });
  stdout.write(failures === 0 ? `Step ${step} is done.\n` : `Add --seed=${printable(seed)} to repeat these requests.\n`);
  return failures === 0 ? EXIT.done : EXIT.checkFailed;
}

/** Resolves with the number of failures. */
async function playAll(checks: readonly Check[], options: SceneOptions, stdout: Output): Promise<number> {
  const [{ cluster }, paint] = [options, createPaint(stdout)];
  let failures = 0;
  for (const [at, check] of checks.entries()) {
    const scene = new Scene(options, at + 1);
    try {
      for (const link of cluster.links) link.join();
      await scene.start(cluster.nodes.filter(({ isStarted }) => !isStarted));
      await check.play(scene);
      stdout.write(`${paint("green", "✓")} ${check.goal}\n`);
    } catch (error) {
      if (!(error instanceof Mistake)) throw error;
      stdout.write(`${paint("yellow", "✗")} ${check.goal}\n${storyOf(scene, error)}\n`);
      if (++failures === FAILURES_MAX || error.isFatal) break;
    }
  }
  return failures;
}

function storyOf({ story }: Scene, { details: { last, expected, seen, hint } }: Mistake): string {
  const lines = [
    ...story,
    last,
    `  expected: ${expected}`,
    ...`  seen:     ${seen}`.replaceAll("\n", "\n    ").split("\n"),
    `Hint: ${hint}`,
  ];
  return lines.map((line) => `    ${printable(line)}\n`).join("");
}
