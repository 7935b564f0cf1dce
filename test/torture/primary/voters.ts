/**
 * Each seed plays single faults and a storm on a new cluster with --voters, in network namespaces. Every history must be
 * linearizable. At the end, a cluster with --primary must fail the same check.
 */
import type { NodeProcess } from "../../support/processes.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { playSeeds, type Log, type Seeds, type Verdict } from "../seeds.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../site.ts";
import { BESIDE_AGREE, setWrongClock, type Situation } from "./campaign.ts";
import { mountDisk, mountSmallDisk, startNodes, votersFlag } from "./cluster.ts";
import * as faults from "./faults.ts";
import { failedOutcome, playRound, report, type RoundOutcome, type Round } from "./round.ts";
import { DAMAGED_RECORD, OLD_FOLDER, OVERWRITTEN, SLOW_SYNCS } from "./storage-faults.ts";
import { STORM, STORM_STEPS } from "./storm.ts";

const PACE = { thinkMs: 20, timeoutMs: 5_000, faultMs: [500, 4_000], isStrict: true } as const;

function withStorm(fault: faults.Fault): Omit<Situation, "name"> {
  return { faults: [fault, { ...fault, hitsFollower: true }, STORM] };
}

/** Seeds cycle through this list. Its length is odd, so each entry meets both three and five voters. */
const SITUATIONS: readonly Omit<Situation, "name">[] = [
  ...[faults.SILENT_CUT, faults.KILL, faults.PAUSE, faults.STOP, faults.REFUSING_CUT, faults.LOST_DISK, faults.QUICK_RESTART].map(
    withStorm,
  ),
  { faults: [faults.HANDOVER, faults.ONE_CUT, STORM] },
  { ...withStorm(faults.FULL_DISK), prepare: mountSmallDisk },
  { ...BESIDE_AGREE, faults: [...BESIDE_AGREE.faults, faults.SILENT_CUT] },
  { ...withStorm(faults.SILENT_CUT), prepare: setWrongClock },
  withStorm(DAMAGED_RECORD),
  { faults: [OLD_FOLDER, STORM], prepare: async () => ({ flags: ["--cluster=torture"] }) },
  { faults: [{ ...OVERWRITTEN, hitsFollower: true }, faults.KILL], prepare: mountDisk(64) },
  { faults: [SLOW_SYNCS, SLOW_SYNCS] },
];

interface Outcome extends RoundOutcome {
  readonly faults: number;
  /** How many writes each rewind has discarded. */
  readonly rewinds: readonly number[];
}

export async function run(seeds: Seeds): Promise<Verdict> {
  if (!isInsideNamespace()) return restartInNamespace();
  const { from, log } = seeds;
  const outcomes: Outcome[] = [];
  const play = async (seed: number): Promise<readonly string[]> => {
    const situation = SITUATIONS[(seed - 1) % SITUATIONS.length]!;
    const count = seed % 2 === 1 || situation.needsThree === true ? 3 : 5;
    log(`${seed}. ${count} voters`);
    outcomes.push(await playOn(count, votersFlag(count), { ...situation, seed }, log));
    return outcomes.at(-1)!.broken;
  };
  const broken = await playSeeds(seeds, play, { areIndependent: true });
  // A replay of later seeds leaves this out.
  if (from === 1 && !(await failsWithoutVoters(log))) broken.push("the check passes with --primary");
  logImpacts(outcomes, log);
  log(`${summaryOf(outcomes)}; ${broken.length} violations`);
  return { broken };
}

function playOn(count: number, flag: string, plan: Omit<Situation, "name"> & Pick<Round, "seed">, log: Log): Promise<Outcome> {
  return withTeardown(async (t) => {
    const site = await Site.open(t, count);
    const nodes = await startNodes(t, { count, site, flags: [flag] }, plan.prepare);
    const rewinds = countRewinds(t, nodes);
    const checkOthers = await plan.beside?.(nodes, t);
    const played = await playRound(t, { ...plan, ...PACE, nodes, site }, (line) => log(`  ${line}`)).catch(failedOutcome);
    const outcome = { ...played, broken: [...played.broken, ...((await checkOthers?.()) ?? [])] };
    report(outcome, nodes, log);
    return {
      ...outcome,
      faults: plan.faults.reduce((sum, fault) => sum + (fault === STORM ? STORM_STEPS : 1), 0),
      rewinds: rewinds(),
    };
  });
}

/** A node keeps only its last lines, so they are read while the round goes on. Returns a function that gives the result. */
function countRewinds(t: Teardown, nodes: readonly NodeProcess[]): () => number[] {
  const rewinds: number[] = [];
  const collect = (): number[] => {
    for (const { lines } of nodes)
      for (const [at, line] of lines.entries()) {
        const writes = /has discarded writes.*?: (\d+).*(?<!counted\))$/.exec(line)?.[1];
        if (writes === undefined) continue;
        rewinds.push(Number(writes));
        lines[at] = `${line} (counted)`;
      }
    return rewinds;
  };
  const timer = setInterval(collect, 500);
  t.teardown(() => clearInterval(timer));
  return collect;
}

async function failsWithoutVoters(log: Log): Promise<boolean> {
  const split = { ...faults.SPLIT, maySplit: false };
  const { findings } = await playOn(3, "--primary", { seed: 1, faults: [split] }, () => undefined);
  const found = findings.contradictions.map((why) => why.split("\n")[0]!);
  log(`with --primary: ${found.length === 0 ? "NO CONTRADICTION FOUND" : `${found.length} contradictions, such as ${found[0]!}`}`);
  return found.length > 0;
}

/** A storm may take the majority away, so its pause says nothing. */
function logImpacts(outcomes: readonly RoundOutcome[], log: Log): void {
  const impacts = outcomes.flatMap((outcome) => outcome.impacts).filter(({ what }) => !what.endsWith(STORM.what));
  for (const what of [...new Set(impacts.map((impact) => impact.what))].sort()) {
    const same = impacts.filter((impact) => impact.what === what);
    const pauses = same.map(({ pauseMs }) => Math.round(pauseMs)).sort((a, b) => a - b);
    const errors = same.reduce((sum, impact) => sum + impact.errors, 0);
    log(`${what}: the clients of the others saw ${errors} errors, and pauses of ${pauses.join(", ")} ms`);
  }
}

function summaryOf(outcomes: readonly Outcome[]): string {
  const sum = (of: (outcome: Outcome) => number): number => outcomes.reduce((total, outcome) => total + of(outcome), 0);
  const rewinds = outcomes.flatMap((outcome) => outcome.rewinds);
  return (
    `${outcomes.length} rounds: ${sum(({ counts }) => counts.replies)} replies, ${sum(({ findings }) => findings.histories)} histories, ` +
    `${sum(({ findings }) => findings.unanswered)} unanswered writes, ${sum((outcome) => outcome.faults)} faults, ` +
    `${rewinds.length} rewinds of ${rewinds.reduce((total, writes) => total + writes, 0)} writes`
  );
}
