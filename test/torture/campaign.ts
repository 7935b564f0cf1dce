/**
 * Injects a sequence of faults into three real nodes under load. A killed node is checked for its acknowledged writes after the restart.
 * After each round the cluster converges and is checked against the ledger (ledger.ts).
 */
import { writeFile } from "node:fs/promises";
import { withTeardown } from "../support/teardown.ts";
import { agreedContents, contentsAt, startTortureCluster, type TortureCluster } from "./cluster.ts";
import { startClients, type ClientsOptions } from "./clients.ts";
import { faultOf, type FaultKind } from "./faults.ts";
import type { Ledger } from "./ledger.ts";
import { progressOf } from "./progress.ts";
import { RecordingLedger } from "./recorded.ts";

export interface CampaignOptions {
  /** Combined with the seed to initialise the random generators. */
  readonly name: string;
  readonly faults: readonly FaultKind[];
  readonly from: number;
  readonly count: number;
  readonly log: (line: string) => void;
  readonly clients?: Pick<ClientsOptions, "clients" | "deletes" | "thinkMs">;
}

export interface CampaignFigures {
  kept: boolean;
  faults: number;
  writes: number;
  acknowledged: number;
  unknown: number;
  reads: number;
  /** Simulated losses that test the checker: values removed from the final contents. */
  planted: number;
  noticed: number;
  readonly broken: string[];
}

/** Small enough to keep key histories short, large enough for a fault to hit the effects of earlier ones. */
const FAULTS_PER_ROUND = 10;

export async function runCampaign(options: CampaignOptions): Promise<CampaignFigures> {
  const { name, from, count, log } = options;
  const figures: CampaignFigures = {
    kept: true,
    faults: 0,
    writes: 0,
    acknowledged: 0,
    unknown: 0,
    reads: 0,
    planted: 0,
    noticed: 0,
    broken: [],
  };
  await withTeardown(async (t) => {
    const cluster = await startTortureCluster(t);
    const progress = progressOf(count, log);
    for (let first = from; first < from + count && figures.kept; first += FAULTS_PER_ROUND) {
      const end = Math.min(first + FAULTS_PER_ROUND, from + count);
      await playRound(cluster, options, figures, { first, end });
      progress(figures.faults);
    }
  });
  const { faults, writes, acknowledged, unknown, reads, planted, noticed, broken } = figures;
  log(
    `${faults} faults (${name}, from seed ${from}) on three nodes: ${writes} writes, ${acknowledged} of them acknowledged and ` +
      `${unknown} without a response, ${reads} reads; ${broken.length} violations; ${noticed} of ${planted} simulated losses detected`,
  );
  return figures;
}

/** Starts the clients, injects the faults, waits for convergence and checks the result. */
async function playRound(
  cluster: TortureCluster,
  { name, faults, log, clients: clientOptions }: CampaignOptions,
  figures: CampaignFigures,
  { first, end }: { readonly first: number; readonly end: number },
): Promise<void> {
  const ledger = new RecordingLedger();
  const clients = startClients({ urls: cluster.urls, ledger, seed: `${name} ${first}`, prefix: `${name}${first}/`, ...clientOptions });
  const played: string[] = [];
  try {
    for (let seed = first; seed < end && ledger.broken.length === 0; seed++) {
      const fault = faultOf(name, seed, faults);
      played.push(`seed ${seed}: ${fault.what}`);
      const killed = await fault.inject(cluster, (node) => ledger.died(node));
      if (killed !== undefined) await readAll(cluster, ledger, killed);
      figures.faults++;
    }
  } finally {
    await clients.stop();
  }
  if (ledger.broken.length === 0) {
    for (const proxy of cluster.proxies) proxy.end();
    const contents = await agreedContents(cluster, ledger.keys());
    ledger.settle(contents);
    const { planted, noticed } = ledger.plantLosses(contents);
    figures.planted += planted;
    figures.noticed += noticed;
    const { TORTURE_RECORD: file } = process.env;
    if (file !== undefined) await writeFile(file, ledger.packed());
  }
  const { writes, acknowledged, unknown, reads } = ledger.counts();
  figures.writes += writes;
  figures.acknowledged += acknowledged;
  figures.unknown += unknown;
  figures.reads += reads;
  if (ledger.broken.length === 0) return;
  figures.kept = false;
  const unique = [...new Set(ledger.broken)];
  figures.broken.push(...unique);
  for (const line of [...played, ...unique.slice(0, 20), `to reproduce: npm run torture -- ${name} ${end - first} ${first}`]) log(line);
}

/** Checks that a restarted node has every write that it acknowledged before. */
async function readAll({ urls }: TortureCluster, ledger: Ledger, node: number): Promise<void> {
  const begun = ledger.now();
  const keys = ledger.keys();
  const contents = await contentsAt(urls[node]!, keys);
  if (contents === undefined) throw new Error(`node ${node} does not respond after its restart`);
  for (const [key, values] of contents) ledger.read(node, key, values, begun);
}
