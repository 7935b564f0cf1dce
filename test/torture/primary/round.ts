/** One round of the campaign: clients use a new cluster while one fault follows another. Then their histories are checked. */
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../lib/sim/prng.ts";
import { primaryOf, sameHash } from "../../support/process-clusters.ts";
import type { Teardown } from "../../support/teardown.ts";
import type { NodeProcess } from "../../support/processes.ts";
import { waitFor } from "../../support/wait.ts";
import type { Site } from "../site.ts";
import type { Fault, Scene } from "./faults.ts";
import { Workload, type Pace } from "./workload.ts";

export interface Round extends Pace {
  readonly seed: number;
  readonly nodes: readonly NodeProcess[];
  readonly site?: Site;
  /** Each fault hits the primary, unless it is marked for a follower. */
  readonly faults: readonly (Fault & { readonly hitsFollower?: boolean })[];
  /** The range of a fault's duration. It lasts longer if the other nodes have not served their clients yet. */
  readonly faultMs: readonly [number, number];
}

export interface Outcome {
  readonly broken: readonly string[];
  readonly counts: Workload["counts"];
  /** Whether the nodes reported two primaries, so that only the merge was checked. */
  readonly wasSplit: boolean;
}

const REPLIES_PER_NODE = 40;

export async function playRound(t: Teardown, round: Round, log: (line: string) => void): Promise<Outcome> {
  const { seed, nodes, site, faults } = round;
  const prng = new Prng(`primary ${seed}`);
  await primaryOf(nodes);
  // Nodes that start slowly may each begin alone.
  const splitsAtStart = await splitsIn(nodes);
  if (splitsAtStart.length > 0) log("there were two primaries at the start, before any client");
  const clients = new Workload(nodes, seed, round);
  t.teardown(() => clients.stop());
  const broken: string[] = [];
  for (const fault of faults) {
    await serve(clients, nodes);
    const primary = await primaryOf(nodes);
    const victim = fault.hitsFollower === true ? prng.pick(nodes.filter((node) => node !== primary)) : primary;
    const scene = { site, primary, victim, others: nodes.filter((node) => node !== victim), prng };
    const { pauseMs, problems } = await inject(fault, scene, clients, prng.between(...round.faultMs));
    const what = `${victim === primary ? "the primary" : "the follower"} ${victim.name} ${fault.what}`;
    log(`${what}: the clients of the others waited ${Math.round(pauseMs)} ms`);
    broken.push(...problems.map((problem) => `${what}: ${problem}`));
  }
  await serve(clients, nodes);
  await clients.stop();
  await sameHash(nodes);
  const wasSplit = await hasSplitSince(splitsAtStart, nodes);
  broken.push(...(await clients.findLosses()));
  const maySplit = faults.some((fault) => fault.maySplit);
  if (wasSplit && !maySplit) broken.push("the nodes report two primaries after single failures");
  if (!wasSplit || !maySplit) broken.push(...clients.findContradictions());
  return { broken, counts: clients.counts, wasSplit };
}

async function inject(fault: Fault, scene: Scene, clients: Workload, faultMs: number): Promise<{ pauseMs: number; problems: string[] }> {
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
  } finally {
    await endFault();
  }
  const current = await primaryOf(nodes);
  await serve(clients, nodes);

  const problems: string[] = [];
  const failures = seen.flatMap((one, at) => one.failures.slice(failedBefore[at]));
  if (fault.isUnnoticed === true && failures.length > 0)
    problems.push(`clients of the others saw errors: ${[...new Set(failures)].join("; ")}`);
  if (successor !== undefined && current !== successor) problems.push(`${current.name} took the role from ${successor.name} afterwards`);
  if (fault.splits === true) await waitFor("a report of the split", () => hasSplitSince(splitsBefore, [current]), { nodes });
  return { pauseMs: Math.max(...seen.map(({ pauseMs }) => pauseMs)), problems };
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
