/** Plays checks on the student's program. The nodes stay from one check to the next, and are replaced after a failure. */
import { appendFileSync } from "node:fs";
import { join as joinPath } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { Prng } from "../../../../lib/sim/prng.ts";
import { StudentCluster, type Design } from "./cluster.ts";
import { diagramOf, lastLinesOf, lineOf } from "./evidence.ts";
import { join } from "./join.ts";
import { Mistake, Scene, type Finding, type SceneOptions } from "./scene.ts";
import { STEPS } from "./steps.ts";
import type { Check, Play } from "./steps/check.ts";
import { lone } from "./steps/server.ts";

export interface ExaminerOptions extends SceneOptions {
  readonly command: readonly string[];
  readonly seed: string;
  readonly lastStep: number;
  /** It gets the logs. */
  readonly folder: string;
}

export interface Evidence extends Finding {
  readonly story: readonly string[];
  /** Empty for a lone node. */
  readonly diagram: readonly string[];
  readonly logs: Readonly<Record<string, readonly string[]>>;
}

/** A check is skipped if its rule does not hold for the design of the nodes. */
export type Outcome =
  | { readonly result: "passed" | "skipped" }
  | { readonly result: "failed"; readonly mistake: Mistake; readonly evidence: Evidence };

/** No attempt at a shorter story starts after this many times --wait. */
const SHRINK_FACTOR = 5;

const CHECKS = STEPS.flatMap(({ checks }) => checks);

export class Examiner {
  /** Undefined until three nodes have run. */
  design: Design | undefined;
  readonly #options: ExaminerOptions;
  #cluster: StudentCluster | undefined;

  constructor(options: ExaminerOptions) {
    this.#options = options;
  }

  async examine(step: number, check: Check): Promise<Outcome> {
    const planned = (): Prng => new Prng(this.#options.seed).fork(`${check.name}/plan`);
    let outcome = await this.#attempt(step, check, (scene) => check.play(scene, planned()));
    if (outcome.result !== "failed" || outcome.mistake.isFatal || check.shrink === undefined) return outcome;
    const limitMs = SHRINK_FACTOR * this.#options.waitMs;
    const endMs = performance.now() + limitMs;
    this.#options.notify(`The random story has failed. Looking for a shorter one, for about ${limitMs / 1_000} s.`);
    const { mistake } = outcome;
    await check.shrink(planned(), mistake, async (play) => {
      if (performance.now() > endMs) return false;
      const shorter = await this.#attempt(step, check, play);
      // A story may leave nodes that pass in a state that would distort the next.
      await this.close();
      const isSame = shorter.result === "failed" && shorter.mistake.message === mistake.message;
      if (isSame) outcome = shorter;
      return isSame;
    });
    return outcome;
  }

  async close(): Promise<void> {
    const cluster = this.#cluster;
    this.#cluster = undefined;
    await cluster?.close();
    appendFileSync(joinPath(this.#options.folder, "messages.log"), cluster?.network.messages.map(lineOf).join("") ?? "");
  }

  async #attempt(step: number, check: Check, play: Play): Promise<Outcome> {
    const { command, folder, seed, lastStep } = this.#options;
    if (this.#cluster === undefined) {
      this.#cluster = new StudentCluster(command, folder);
      await this.#cluster.open();
    }
    const cluster = this.#cluster;
    const scene = new Scene(cluster, this.#options, new Prng(seed).fork(check.name), CHECKS.indexOf(check) + 1);
    try {
      cluster.network.resetCounts();
      if (step === 1 && !lone(scene).isStarted) await scene.start([lone(scene)], { isLone: true });
      if (step > 1 && cluster.joined === undefined) await join(scene, lastStep);
      this.design = scene.design ?? this.design;
      if (check.designs?.includes(scene.design!) === false) return { result: "skipped" };
      await play(scene);
      scene.checkHealth();
      cluster.network.setRule(() => "pass");
      return { result: "passed" };
    } catch (error) {
      if (!(error instanceof Mistake)) throw error;
      const evidence = evidenceOf(scene, error, step);
      await this.close();
      return { result: "failed", mistake: error, evidence };
    }
  }
}

function evidenceOf({ story, cluster: { nodes, network } }: Scene, { finding }: Mistake, step: number): Evidence {
  const logs = nodes.flatMap(({ name, output }) =>
    output === undefined ? [] : [[name, lastLinesOf(stripVTControlCharacters(output))] as const],
  );
  return { story, ...finding, diagram: step === 1 ? [] : diagramOf(nodes, network.messages), logs: Object.fromEntries(logs) };
}
