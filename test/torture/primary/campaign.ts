/**
 * Each seed plays one situation on a new cluster with --primary, in network namespaces. Single failures must keep the promise, and after a
 * split the nodes must converge and lose nothing. At the end, a cluster without the flag must fail the same checks.
 */
import { join } from "node:path";
import { Prng } from "../../../lib/sim/prng.ts";
import { sameHash } from "../../support/process-clusters.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { waitFor } from "../../support/wait.ts";
import { Workload as AgreedWorkload } from "../agree/workload.ts";
import { createSetClock } from "../clock-wrap.ts";
import { playSeeds, type Log, type Seeds, type Verdict } from "../seeds.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../site.ts";
import { needTool } from "../tools.ts";
import { mountSmallDisk, startNodes, type Prepare } from "./cluster.ts";
import * as faults from "./faults.ts";
import { failedOutcome, playRound, report, serve, type RoundOutcome, type Round } from "./round.ts";
import { Workload } from "./workload.ts";

export interface Situation extends Pick<Round, "faults"> {
  readonly name: string;
  readonly needsThree?: boolean;
  readonly prepare?: Prepare;
  /** Starts other clients. Resolves with a function that stops them and returns their violations. */
  readonly beside?: (nodes: readonly NodeProcess[], t: Teardown) => Promise<() => Promise<readonly string[]>>;
}

const PACE = { thinkMs: 10, timeoutMs: 15_000 };

/** The fault hits the primary, a follower, and the primary again. */
function thrice(name: string, fault: faults.Fault): Situation {
  return { name, faults: [fault, { ...fault, hitsFollower: true }, fault] };
}

export const BESIDE_AGREE: Situation = {
  name: "beside --agree",
  faults: [faults.KILL, faults.PAUSE, faults.STOP],
  needsThree: true,
  prepare: addAgreement,
  beside: useAgreed,
};

/** Seeds cycle through this list, first with three nodes and then with two. */
const SITUATIONS: readonly Situation[] = [
  thrice("kills", faults.KILL),
  thrice("pauses", faults.PAUSE),
  thrice("lost disks", faults.LOST_DISK),
  thrice("a rolling restart", faults.STOP),
  thrice("handovers", faults.HANDOVER),
  thrice("quick restarts", faults.QUICK_RESTART),
  thrice("splits", faults.SPLIT),
  { ...thrice("one cut link", faults.ONE_CUT), needsThree: true },
  thrice("one-way links", faults.ONE_WAY),
  thrice("slow links", faults.SLOW_LINK),
  thrice("a flapping node", faults.FLAPPING_NODE),
  thrice("a flapping link", faults.FLAPPING_LINK),
  { ...thrice("full disks", faults.FULL_DISK), prepare: mountSmallDisk },
  { name: "wrong clocks", faults: [faults.KILL, faults.HANDOVER, faults.PAUSE], prepare: setWrongClock },
  BESIDE_AGREE,
  thrice("pauses with abandoned requests", faults.ABANDONING_PAUSE),
  { name: "mixed failures", faults: [faults.PAUSE, faults.LOST_DISK, faults.STOP, faults.KILL, faults.HANDOVER, faults.QUICK_RESTART] },
];

export async function run(seeds: Seeds): Promise<Verdict> {
  if (!isInsideNamespace()) return restartInNamespace();
  const { from, count, log } = seeds;
  const total = { replies: 0, unknown: 0 };
  const play = async (seed: number): Promise<readonly string[]> => {
    const { broken, counts } = await playSeed(seed, log);
    total.replies += counts.replies;
    total.unknown += counts.unknown;
    return broken;
  };
  const broken = await playSeeds(seeds, play, { areIndependent: true });
  // A replay of later seeds leaves this out.
  if (from === 1 && !(await failsWithoutPrimary(log))) broken.push("the checks pass without --primary");
  log(`${count} situations: ${total.replies} replies, ${total.unknown} unknown outcomes; ${broken.length} violations`);
  return { broken };
}

function playSeed(seed: number, log: Log): Promise<RoundOutcome> {
  const { name, faults: list, needsThree, prepare, beside } = SITUATIONS[(seed - 1) % SITUATIONS.length]!;
  const size = needsThree === true || Math.floor((seed - 1) / SITUATIONS.length) % 2 === 0 ? 3 : 2;
  log(`${seed}. ${name}, ${size} nodes`);
  return withTeardown(async (t) => {
    const site = await Site.open(t, size);
    const nodes = await startNodes(t, { count: size, site, flags: ["--primary"] }, prepare);
    const play = async (): Promise<RoundOutcome> => {
      const checkOthers = await beside?.(nodes, t);
      const round = { seed, nodes, site, faults: list, faultMs: [500, 6_000], ...PACE } as const;
      const outcome = await playRound(t, round, (line) => log(`  ${line}`));
      return { ...outcome, broken: [...outcome.broken, ...((await checkOthers?.()) ?? [])] };
    };
    const outcome = await play().catch(failedOutcome);
    report(outcome, nodes, log);
    return outcome;
  });
}

function failsWithoutPrimary(log: Log): Promise<boolean> {
  return withTeardown(async (t) => {
    const nodes = await startNodes(t, { count: 3, site: await Site.open(t, 3) });
    const clients = new Workload(nodes, 0, PACE);
    for (let times = 0; times < 10; times++) await serve(clients, nodes);
    await clients.stop();
    await sameHash(nodes);
    const found = clients.judge().contradictions.map((why) => why.split("\n")[0]!);
    log(`without --primary: ${found.length === 0 ? "NO CONTRADICTION FOUND" : `${found.length} contradictions, such as ${found[0]!}`}`);
    return found.length > 0;
  });
}

/** Each clock is wrong by another amount, and jumps every few seconds. */
export async function setWrongClock(t: Teardown, disk: string, at: number): ReturnType<Prepare> {
  const [clock, prng] = [await createSetClock(join(disk, "clock"), "UTC"), new Prng(`n${at + 1}`)];
  const jump = () => clock.set(prng.pick([-1, 1]) * prng.pick([5, 3_600, 30 * 86_400]));
  await jump();
  const timer = setInterval(() => void jump(), prng.between(3_000, 7_000));
  t.teardown(() => clearInterval(timer));
  // Reading the offset's file at every use of the clock would slow the node down several times.
  return { wrap: [...clock.wrap, "FAKETIME_NO_CACHE=0", "FAKETIME_CACHE_DURATION=1"] };
}

async function addAgreement(): ReturnType<Prepare> {
  needTool("etcd");
  return { flags: ["--agree", "--agree-listen=2380", "--merge=lock:=agreed"] };
}

/** Agreed keys must stay linearizable, whichever node is the primary. */
async function useAgreed(nodes: readonly NodeProcess[], t: Teardown): Promise<() => Promise<string[]>> {
  // A node that stops cleanly ends its etcd first, which would otherwise write into the folder during its removal.
  for (const node of nodes) t.teardown(() => node.end("SIGTERM"));
  for (const node of nodes)
    await waitFor("an etcd group of three", async () => (await node.client.status()).agreement?.voters === 3, { nodes });
  const clients = new AgreedWorkload(
    nodes.map(({ url }) => url),
    "beside",
    3 * PACE.thinkMs,
  );
  t.teardown(() => clients.stop());
  return async () => [...(await clients.check()), ...clients.errors];
}
