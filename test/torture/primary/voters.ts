/**
 * Each seed plays a storm and two single faults on a new cluster with --voters, in network namespaces. Every history is checked, and only
 * the late merge of an unanswered write excuses one. At the end, a cluster with --primary must fail the same check.
 */
import { withTeardown } from "../../support/teardown.ts";
import { playSeeds, type Log, type Seeds, type Verdict } from "../seeds.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../site.ts";
import { startNodes, votersFlag } from "./cluster.ts";
import * as faults from "./faults.ts";
import { failedOutcome, playRound, report, type RoundOutcome, type Round } from "./round.ts";
import { STORM } from "./storm.ts";

const PACE = { thinkMs: 20, timeoutMs: 5_000, faultMs: [500, 4_000] } as const;

/** Seeds cycle through this list. Its length is odd, so each entry meets both three and five voters. */
const SINGLE_FAULTS: readonly Round["faults"][] = [
  ...[faults.SILENT_CUT, faults.KILL, faults.PAUSE, faults.STOP, faults.REFUSING_CUT, faults.LOST_DISK].map((fault) => [
    fault,
    { ...fault, hitsFollower: true },
  ]),
  [faults.HANDOVER, faults.ONE_CUT],
];

export async function run(seeds: Seeds): Promise<Verdict> {
  if (!isInsideNamespace()) return restartInNamespace();
  const { from, log } = seeds;
  const outcomes: RoundOutcome[] = [];
  const play = async (seed: number): Promise<readonly string[]> => {
    const count = seed % 2 === 1 ? 3 : 5;
    log(`${seed}. ${count} voters`);
    const list = [...SINGLE_FAULTS[(seed - 1) % SINGLE_FAULTS.length]!, STORM];
    outcomes.push(await playOn(count, votersFlag(count), { seed, faults: list }, log));
    return outcomes.at(-1)!.broken;
  };
  const broken = await playSeeds(seeds, play, { areIndependent: true });
  // A replay of later seeds leaves this out.
  if (from === 1 && !(await failsWithoutVoters(log))) broken.push("the check passes with --primary");
  logImpacts(outcomes, log);
  log(`${summaryOf(outcomes)}; ${broken.length} violations`);
  return { broken };
}

function playOn(count: number, flag: string, plan: Pick<Round, "seed" | "faults">, log: Log): Promise<RoundOutcome> {
  return withTeardown(async (t) => {
    const site = await Site.open(t, count);
    const nodes = await startNodes(t, { count, site, flags: [flag] });
    const outcome = await playRound(t, { ...plan, ...PACE, nodes, site }, (line) => log(`  ${line}`)).catch(failedOutcome);
    report(outcome, nodes, log);
    return outcome;
  });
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

function summaryOf(outcomes: readonly RoundOutcome[]): string {
  const sum = (of: (outcome: RoundOutcome) => number): number => outcomes.reduce((total, outcome) => total + of(outcome), 0);
  const merges = outcomes.flatMap(({ findings }) => findings.lateMerges);
  return (
    `${outcomes.length} rounds: ${sum(({ counts }) => counts.replies)} replies, ${sum(({ findings }) => findings.histories)} histories, ` +
    `${sum(({ findings }) => findings.unanswered)} unanswered writes, ${merges.length} late merges, ` +
    `${merges.filter(({ isHarmful }) => isHarmful).length} of which undid or hid a later acknowledged change`
  );
}
