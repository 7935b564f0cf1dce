/**
 * A long run of three nodes with overwrites, deletes, applications and a fault every 30 seconds. Each round ends by deleting its keys. One
 * node is never killed; its memory, file descriptors and data file must not keep growing.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { withTeardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { startApplications, type Visits } from "./applications.ts";
import { tryRequest, startClients, type ClientsOptions } from "./clients.ts";
import { agreedContents, startTortureCluster, type TortureCluster } from "./cluster.ts";
import { faultOf } from "./faults.ts";
import { Ledger } from "./ledger.ts";
import { playSeeds, type Seeds } from "./seeds.ts";
import { peaksOf, SAMPLED, sampleOf, type Measure, type Sample } from "./samples.ts";

export interface SoakOptions {
  readonly faultsPerRound: number;
  readonly faultEveryMs: number;
  /** Only the applications run then, because the ledger describes the default mode. */
  readonly hasVoters?: boolean;
  readonly clients?: Pick<ClientsOptions, "thinkMs">;
}

export interface SoakFigures {
  rounds: number;
  faults: number;
  acknowledged: number;
  readonly visits: Visits;
  readonly samples: Sample[];
  broken: string[];
}

const MIB = 1024 * 1024;

/** `most` is several times what a node needs. `slack` is the growth that still counts as a plateau. */
const LIMITS: Readonly<Record<Measure, { readonly most: number; readonly slack: number }>> = {
  memoryBytes: { most: 512 * MIB, slack: 48 * MIB },
  heapBytes: { most: 192 * MIB, slack: 4 * MIB },
  bufferBytes: { most: 256 * MIB, slack: 8 * MIB },
  fileBytes: { most: 64 * MIB, slack: 4 * MIB },
  descriptors: { most: 200, slack: 10 },
};

const PERIODS = 6;

/** In a shorter run, the bounded caches and lists are still filling. */
const PLATEAU_FROM_ROUNDS = 30;

/** A round takes a minute. */
export const USUAL: SoakOptions = { faultsPerRound: 2, faultEveryMs: 30_000, clients: { thinkMs: 100 } };

export async function run(seeds: Seeds, options = USUAL): Promise<SoakFigures> {
  const { from, log } = seeds;
  const figures: SoakFigures = { rounds: 0, faults: 0, acknowledged: 0, visits: { completed: 0, failed: 0 }, samples: [], broken: [] };
  await withTeardown(async (t) => {
    const flags = options.hasVoters === true ? ["--voters=node0,node1,node2"] : [];
    const cluster = await startTortureCluster(t, (at) => (at === 0 ? SAMPLED : []), flags);
    figures.broken = await playSeeds(seeds, (round) => playRound(cluster, options, round, figures));
  });
  const { rounds, samples, faults, acknowledged, visits, broken } = figures;
  for (const measure of Object.keys(LIMITS) as Measure[]) {
    const { most, slack } = LIMITS[measure];
    const peaks = peaksOf(samples, measure, PERIODS);
    const shown = peaks.map((peak) => (measure === "descriptors" ? peak : `${(peak / MIB).toFixed(1)} MiB`)).join(", ");
    log(`${measure}, the peak in each of ${PERIODS} periods: ${shown}`);
    if (peaks.at(-1)! > most) broken.push(`${measure} is over ${most}: ${shown}`);
    if (rounds >= PLATEAU_FROM_ROUNDS && peaks.at(-1)! > Math.max(...peaks.slice(0, -2)) + slack) broken.push(`${measure} keeps growing`);
  }
  log(
    `${rounds} rounds from seed ${from}, ${faults} faults, ${acknowledged} acknowledged writes in the ledger, ${visits.completed} visits ` +
      `of applications and ${visits.failed} interrupted ones; ${broken.join("; ") || "no violation"}`,
  );
  return figures;
}

async function playRound(
  cluster: TortureCluster,
  { faultsPerRound, faultEveryMs, hasVoters, clients: clientOptions }: SoakOptions,
  round: number,
  figures: SoakFigures,
): Promise<string[]> {
  const ledger = new Ledger();
  const { visits } = figures;
  const stopApplications = startApplications(cluster.nodes[0]!, visits);
  const clients =
    hasVoters === true
      ? undefined
      : startClients({
          urls: cluster.urls,
          ledger,
          seed: `soak ${round}`,
          prefix: `soak${round}/`,
          deletes: 0.4,
          ...clientOptions,
        });
  try {
    for (let i = 0; i < faultsPerRound; i++) {
      const fault = faultOf("soak", round * faultsPerRound + i, ["kill", "network", "pause"], [1, 2]);
      await Promise.all([fault.inject(cluster, (node) => ledger.died(node)), sleep(faultEveryMs)]);
      figures.faults++;
      const { completed } = visits;
      await waitFor("a visit after the fault", () => visits.completed > completed, cluster).catch((error: Error) => {
        throw new Error(`${visits.lastError}; ${error.message}`);
      });
      figures.samples.push(await sampleOf(cluster.nodes[0]!));
    }
  } finally {
    await Promise.all([clients?.stop(), stopApplications()]);
  }
  const keys = ledger.keys();
  ledger.settle(await agreedContents(cluster, keys));
  await deleteAll(cluster, keys);
  const emptied = await agreedContents(cluster, keys);
  const left = [...emptied].filter(([, values]) => values.length > 0).map(([key]) => key);
  figures.acknowledged += ledger.counts().acknowledged;
  figures.rounds++;
  return left.length === 0 ? ledger.broken : [`${left.length} deleted keys are still present, such as ${left[0]}`, ...ledger.broken];
}

async function deleteAll({ urls }: TortureCluster, keys: readonly string[]): Promise<void> {
  for (const [i, key] of keys.entries()) {
    const url = `${urls[i % urls.length]}/v1/kv/${encodeURIComponent(key)}`;
    for (let tries = 0; ; tries++) {
      const response = await tryRequest(url, "DELETE", {});
      if (response?.status === 200 || response?.status === 404) break;
      if (tries > 10) throw new Error(`${key} cannot be deleted: ${response?.text ?? "no response"}`);
    }
  }
}
