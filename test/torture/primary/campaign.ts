/**
 * Each seed plays one situation on a new cluster with --primary, in network namespaces. Single failures must keep the promise, and after a
 * split the nodes must converge and lose nothing. At the end, a cluster without the flag must fail the same checks.
 */
import { join } from "node:path";
import { Prng } from "../../../lib/sim/prng.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { Workload as AgreedWorkload } from "../agree/workload.ts";
import { createSetClock } from "../clock-wrap.ts";
import { isInsideNamespace, restartInNamespace, Site } from "../site.ts";
import { needTool } from "../tools.ts";
import { converged, mountSmallDisk, startNodes, type Host, type Setup } from "./cluster.ts";
import * as faults from "./faults.ts";
import { playRound, serve, type Outcome, type Round } from "./round.ts";
import { Workload } from "./workload.ts";

type Log = (line: string) => void;

interface Situation extends Pick<Setup, "prepare">, Pick<Round, "faults"> {
  readonly name: string;
  readonly needsThree?: boolean;
  /** Starts other clients. Resolves with a function that stops them and returns their violations. */
  readonly beside?: (nodes: readonly Host[], t: Teardown) => Promise<() => Promise<readonly string[]>>;
}

const PACE = { thinkMs: 10, timeoutMs: 15_000 };

/** The fault hits the primary, a follower, and the primary again. */
function thrice(name: string, fault: faults.Fault): Situation {
  return { name, faults: [fault, { ...fault, hitsFollower: true }, fault] };
}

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
  { name: "beside --agree", faults: [faults.KILL, faults.PAUSE, faults.STOP], needsThree: true, prepare: addAgreement, beside: useAgreed },
  { name: "mixed failures", faults: [faults.PAUSE, faults.LOST_DISK, faults.STOP, faults.KILL, faults.HANDOVER, faults.QUICK_RESTART] },
];

export async function run(from: number, count: number, log: Log): Promise<{ readonly kept: boolean }> {
  if (!isInsideNamespace()) return restartInNamespace();
  const total = { replies: 0, unknown: 0, failed: [] as number[] };
  for (let seed = from; seed < from + count; seed++) {
    const { broken, counts } = await playSeed(seed, log);
    total.replies += counts.replies;
    total.unknown += counts.unknown;
    if (broken.length > 0) total.failed.push(seed);
  }
  log(`${count} situations: ${total.replies} replies, ${total.unknown} unknown outcomes; failed seeds: ${total.failed.join() || "none"}`);
  // A replay of later seeds leaves this out.
  const isCheckAlive = from > 1 || (await failsWithoutPrimary(log));
  return { kept: total.failed.length === 0 && isCheckAlive };
}

function playSeed(seed: number, log: Log): Promise<Outcome> {
  const { name, faults: list, needsThree, prepare, beside } = SITUATIONS[(seed - 1) % SITUATIONS.length]!;
  const size = needsThree === true || Math.floor((seed - 1) / SITUATIONS.length) % 2 === 0 ? 3 : 2;
  log(`${seed}. ${name}, ${size} nodes`);
  return withTeardown(async (t) => {
    const site = await Site.open(size);
    t.teardown(() => site.close());
    const nodes = await startNodes(t, { size, site, flags: ["--primary"], ...(prepare && { prepare }) });
    const play = async (): Promise<Outcome> => {
      const checkOthers = await beside?.(nodes, t);
      const round = { seed, nodes, site, faults: list, faultMs: [500, 6_000], ...PACE } as const;
      const outcome = await playRound(t, round, (line) => log(`  ${line}`));
      return { ...outcome, broken: [...outcome.broken, ...((await checkOthers?.()) ?? [])] };
    };
    const none = { counts: { replies: 0, refused: 0, unknown: 0 }, wasSplit: false };
    const outcome = await play().catch((error: unknown) => ({ ...none, broken: [String(error).split("\n")[0]!] }));
    report(outcome, nodes, log);
    return outcome;
  });
}

function report({ broken, counts, wasSplit }: Outcome, nodes: readonly Host[], log: Log): void {
  const verdict = broken.length > 0 ? "BROKEN" : wasSplit ? "two primaries were reported, and nothing is lost" : "the promise held";
  log(`  ${counts.replies} replies, ${counts.refused} refusals, ${counts.unknown} unknown outcomes: ${verdict}`);
  if (broken.length === 0) return;
  for (const violation of broken) log(violation);
  for (const { name, lines } of nodes) log([`${name}:`, ...lines.filter((line) => !line.includes("store hashes")).slice(-40)].join("\n  "));
}

function failsWithoutPrimary(log: Log): Promise<boolean> {
  return withTeardown(async (t) => {
    const site = await Site.open(3);
    t.teardown(() => site.close());
    const nodes = await startNodes(t, { size: 3, site, flags: [] });
    const clients = new Workload(nodes, 0, PACE);
    for (let times = 0; times < 10; times++) await serve(clients, nodes);
    await clients.stop();
    await converged(nodes);
    const found = clients.findContradictions().map((why) => why.split("\n")[0]!);
    log(`without --primary: ${found.length === 0 ? "NO CONTRADICTION FOUND" : `${found.length} contradictions, such as ${found[0]!}`}`);
    return found.length > 0;
  });
}

/** Each clock is wrong by another amount, and jumps every few seconds. */
async function setWrongClock(node: Host, t: Teardown): Promise<void> {
  const [clock, prng] = [await createSetClock(join(node.disk, "clock"), "UTC"), new Prng(node.name)];
  const jump = () => clock.set(prng.pick([-1, 1]) * prng.pick([5, 3_600, 30 * 86_400]));
  await jump();
  const timer = setInterval(() => void jump(), prng.between(3_000, 7_000));
  t.teardown(() => clearInterval(timer));
  // Reading the offset's file at every use of the clock would slow the node down several times.
  node.wrap.push(...clock.wrap, "FAKETIME_NO_CACHE=0", "FAKETIME_CACHE_DURATION=1");
}

async function addAgreement(node: Host, t: Teardown): Promise<void> {
  needTool("etcd");
  node.extra.push("--agree", "--agree-listen=2380", "--merge=lock:=agreed");
  // A node that stops cleanly ends its etcd first, which would otherwise write into the folder during its removal.
  t.teardown(() => node.end("SIGTERM"));
}

/** Agreed keys must stay linearizable, whichever node is the primary. */
async function useAgreed(nodes: readonly Host[], t: Teardown): Promise<() => Promise<string[]>> {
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
