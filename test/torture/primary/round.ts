/** One round of the campaign: clients use a new cluster while one fault follows another. Then their histories are checked. */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../lib/sim/prng.ts";
import { pairs, primaryOf, putAll, sameHash } from "../../support/process-clusters.ts";
import type { Teardown } from "../../support/teardown.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { waitFor } from "../../support/wait.ts";
import { BackupChecks, FIRST_ITEMS, whatIsMissing, witnessOrder, type Expectation } from "../backup-checks.ts";
import type { Log } from "../seeds.ts";
import type { Site } from "../site.ts";
import { settled } from "./cluster.ts";
import type { Fault, Scene } from "./faults.ts";
import { Workload, type Findings, type Pace } from "./workload.ts";

export interface Round extends Pace {
  readonly seed: number;
  readonly nodes: readonly NodeProcess[];
  readonly site?: Site;
  /** Each fault hits the primary, unless it is marked for a follower. */
  readonly faults: readonly (Fault & { readonly hitsFollower?: boolean })[];
  /** The range of a fault's duration. It lasts longer if the other nodes have not served their clients yet. */
  readonly faultMs: readonly [number, number];
}

export interface RoundOutcome {
  readonly broken: readonly string[];
  readonly counts: Workload["counts"];
  /** Whether the nodes reported two primaries, so that only the merge was checked. */
  readonly wasSplit: boolean;
  readonly findings: Findings;
  readonly impacts: readonly Impact[];
}

/** What the clients of the other nodes saw of a fault. */
export interface Impact {
  readonly what: string;
  readonly pauseMs: number;
  readonly errors: number;
}

const REPLIES_PER_NODE = 40;
const NO_FINDINGS: Findings = { histories: 0, unanswered: 0, contradictions: [], lateMerges: [] };

export async function playRound(t: Teardown, round: Round, log: Log): Promise<RoundOutcome> {
  const { seed, nodes, site, faults } = round;
  const prng = new Prng(`primary ${seed}`);
  await settled(nodes);
  // Nodes that start slowly may each begin alone.
  const splitsAtStart = await splitsIn(nodes);
  if (splitsAtStart.length > 0) log("there were two primaries at the start, before any client");
  const backups = await startBackups(t, round);
  const clients = new Workload(nodes, seed, round);
  t.teardown(() => clients.stop());
  const broken: string[] = [];
  const impacts: Impact[] = [];
  for (const fault of faults) {
    clients.renew();
    await serve(clients, nodes);
    const primary = await settled(nodes);
    const victim = fault.hitsFollower === true ? prng.pick(nodes.filter((node) => node !== primary)) : primary;
    const scene = { site, primary, victim, others: nodes.filter((node) => node !== victim), prng, log };
    const { pauseMs, errors, problems } = await inject(fault, scene, { clients, backups }, prng.between(...round.faultMs));
    const what = `${victim === primary ? "the primary" : "the follower"} ${victim.name} ${fault.what}`;
    log(`${what}: the clients of the others waited ${Math.round(pauseMs)} ms`);
    impacts.push({ what: `${victim === primary ? "the primary" : "a follower"} ${fault.what}`, pauseMs, errors });
    broken.push(...problems.map((problem) => `${what}: ${problem}`));
  }
  await serve(clients, nodes);
  await clients.stop();
  log(await backups.stop());
  broken.push(...backups.checks.broken);
  await sameHash(nodes);
  const wasSplit = await hasSplitSince(splitsAtStart, nodes);
  broken.push(...(await clients.findLosses()));
  const maySplit = faults.some((fault) => fault.maySplit);
  if (wasSplit && !maySplit) broken.push("the nodes report two primaries");
  const findings = wasSplit && maySplit ? NO_FINDINGS : clients.judge();
  return { broken: [...broken, ...findings.contradictions], counts: clients.counts, wasSplit, findings, impacts };
}

/** Every backup has the keys from before the faults. With voters, it also restores to a state that a primary has had. */
async function startBackups(t: Teardown, { nodes, seed, isStrict }: Round) {
  const urls = nodes.map(({ url }) => url);
  const fixed = pairs("fixed-", 50);
  await putAll(await settled(nodes), [...fixed, ...FIRST_ITEMS.map((key) => ({ key, value: 1 }))]);
  await sameHash(nodes);
  const witness = isStrict === true ? witnessOrder(urls) : undefined;
  const wanted = fixed.map(({ key }) => key);
  const expect: Expectation = (url) => (keys) => whatIsMissing(wanted, keys) ?? witness?.expect(url)(keys);
  const checks = new BackupChecks(() => urls, `primary ${seed}`, expect);
  const stop = async (): Promise<string> => (await Promise.all([checks.stop(), witness?.stop()]))[0];
  t.teardown(stop);
  return { checks, stop };
}

export function failedOutcome(error: unknown): RoundOutcome {
  const counts = { replies: 0, refused: 0, unknown: 0 };
  return { broken: [String(error).split("\n")[0]!], counts, wasSplit: false, findings: NO_FINDINGS, impacts: [] };
}

export function report({ broken, counts, wasSplit, findings }: RoundOutcome, nodes: readonly NodeProcess[], log: Log): void {
  for (const { line, isHarmful } of findings.lateMerges) log(`  late merge${isHarmful ? " over a later change" : ""} in ${line}`);
  const verdict = broken.length > 0 ? "BROKEN" : wasSplit ? "two primaries were reported, and nothing is lost" : "the promise held";
  log(`  ${counts.replies} replies, ${counts.refused} refusals, ${counts.unknown} unknown outcomes: ${verdict}`);
  if (broken.length === 0) return;
  for (const { name, lines } of nodes) log([`${name}:`, ...lines.filter((line) => !line.includes("store hashes")).slice(-40)].join("\n  "));
}

async function inject(
  fault: Fault,
  scene: Scene,
  { clients, backups }: { readonly clients: Workload; readonly backups: Awaited<ReturnType<typeof startBackups>> },
  faultMs: number,
): Promise<Omit<Impact, "what"> & { problems: string[] }> {
  const { primary, victim, others } = scene;
  const nodes = [victim, ...others];
  const seen = others.map((node) => Object.assign(clients.at(node), { pauseMs: 0 }));
  const failedBefore = seen.map(({ failures }) => failures.length);
  const splitsBefore = await splitsIn(nodes);
  let successor = fault.keepsRole === true ? primary : undefined;
  const endFault = await fault.begin(scene);
  try {
    await sleep(faultMs);
    if (fault.splits === true) await Promise.all([primaryOf([victim]), primaryOf(others)]);
    if (fault.movesRole === true && victim === primary) successor = await primaryOf(others);
    if (fault.keepsRole === true) await serve(clients, [primary]);
    else await serve(clients, fault.splits === true ? nodes : others);
    if (fault.isBackedUp === true) await backups.checks.takeAt(victim.url);
  } finally {
    await endFault();
  }
  const current = await settled(nodes);
  await serve(clients, nodes);

  const problems: string[] = [];
  const failures = seen.flatMap((one, at) => one.failures.slice(failedBefore[at]));
  if (fault.isUnnoticed === true && failures.length > 0)
    problems.push(`clients of the others saw errors: ${[...new Set(failures)].join("; ")}`);
  else if (victim !== primary && failures.length > 0) scene.log(`clients of the others saw errors: ${[...new Set(failures)].join("; ")}`);
  if (successor !== undefined && current !== successor) problems.push(`${current.name} took the role from ${successor.name} afterwards`);
  if (fault.splits === true) await waitFor("a report of the split", () => hasSplitSince(splitsBefore, [current]), { nodes });
  return { pauseMs: Math.max(...seen.map(({ pauseMs }) => pauseMs)), errors: failures.length, problems };
}

/** The end of each split that the nodes report. */
async function splitsIn(nodes: readonly NodeProcess[]): Promise<number[]> {
  const views = await Promise.all(nodes.map(async (node) => (await node.status())?.primary));
  return views.flatMap((view) => view?.splits ?? []).map(({ untilMs }) => untilMs);
}

async function hasSplitSince(known: readonly number[], nodes: readonly NodeProcess[]): Promise<boolean> {
  return (await splitsIn(nodes)).some((untilMs) => !known.includes(untilMs));
}

/** A slow machine is no fault, so each reply restarts the deadline. */
export async function serve(clients: Workload, nodes: readonly NodeProcess[]): Promise<void> {
  const serveAt = async (node: NodeProcess): Promise<void> => {
    const seen = clients.at(node);
    const wanted = seen.replies + REPLIES_PER_NODE;
    for (let last = seen.replies; last < wanted; last = seen.replies)
      await waitFor(`a reply from ${node.name}`, () => seen.replies > last, { nodes });
  };
  await Promise.all(nodes.map(serveAt));
}
