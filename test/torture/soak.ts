/**
 * A long run of three nodes with overwrites, deletes and a fault every 30 seconds. Each round ends by deleting all its keys. One node is
 * never killed; its memory, file descriptors and data file must not keep growing.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { withTeardown } from "../support/teardown.ts";
import { tryRequest, startClients, type ClientsOptions } from "./clients.ts";
import { agreedContents, startTortureCluster, type TortureCluster } from "./cluster.ts";
import { faultOf } from "./faults.ts";
import { Ledger } from "./ledger.ts";
import { playSeeds, type Seeds } from "./seeds.ts";
import { lastOf, sampleOf, slopeOf, type Sample } from "./slopes.ts";

export interface SoakOptions {
  readonly faultsPerRound: number;
  readonly faultEveryMs: number;
  readonly clients?: Pick<ClientsOptions, "thinkMs">;
}

export interface SoakFigures {
  rounds: number;
  faults: number;
  acknowledged: number;
  readonly samples: Sample[];
  broken: string[];
}

const SAMPLE_EVERY_MS = 1_000;
const MIB = 1024 * 1024;
/** The number of connections varies, but more descriptors than this indicate a leak. */
const DESCRIPTORS_MAX = 200;
/** A round writes a few hundred kilobytes, and an emptied store reuses its pages. */
const FILE_BYTES_MAX = 64 * MIB;
/** Several times the memory of a small Node.js server under load. */
const MEMORY_BYTES_MAX = 512 * MIB;

/** By default a round takes a minute. */
export async function run(seeds: Seeds, options: SoakOptions = { faultsPerRound: 2, faultEveryMs: 30_000 }): Promise<SoakFigures> {
  const { from, log } = seeds;
  const figures: SoakFigures = { rounds: 0, faults: 0, acknowledged: 0, samples: [], broken: [] };
  await withTeardown(async (t) => {
    const cluster = await startTortureCluster(t);
    const [watched] = cluster.nodes;
    const sampling = setInterval(() => {
      void sampleOf(watched!.pid, watched!.options.folder!).then((sample) => sample !== undefined && figures.samples.push(sample));
    }, SAMPLE_EVERY_MS);
    t.teardown(() => clearInterval(sampling));
    figures.broken = await playSeeds(seeds, (round) => playRound(cluster, options, round, figures));
  });
  const { samples, faults, acknowledged, broken } = figures;
  const limits = { descriptors: DESCRIPTORS_MAX, fileBytes: FILE_BYTES_MAX, memoryBytes: MEMORY_BYTES_MAX } as const;
  for (const [measure, most] of Object.entries(limits) as [keyof typeof limits, number][]) {
    if (lastOf(samples, measure) > most) broken.push(`${measure} reached ${lastOf(samples, measure)}, the limit is ${most}`);
  }
  const mebibytes = (bytes: number): string => (bytes / MIB).toFixed(1);
  log(
    `${figures.rounds} rounds from seed ${from}, ${faults} faults, ${acknowledged} acknowledged writes, ${samples.length} samples of one node: memory ` +
      `${mebibytes(lastOf(samples, "memoryBytes"))} MiB (${mebibytes(slopeOf(samples, "memoryBytes"))} MiB an hour), ` +
      `file ${mebibytes(lastOf(samples, "fileBytes"))} MiB (${mebibytes(slopeOf(samples, "fileBytes"))} MiB an hour), ` +
      `descriptors ${lastOf(samples, "descriptors")} (${slopeOf(samples, "descriptors").toFixed(1)} an hour); ${broken.length} violations`,
  );
  return figures;
}

async function playRound(
  cluster: TortureCluster,
  { faultsPerRound, faultEveryMs, clients: clientOptions }: SoakOptions,
  round: number,
  figures: SoakFigures,
): Promise<string[]> {
  const ledger = new Ledger();
  const clients = startClients({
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
    }
  } finally {
    await clients.stop();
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
