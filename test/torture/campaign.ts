/**
 * Injects a sequence of faults into three real nodes under load. A killed node is checked for its acknowledged writes after the restart.
 * After each round the cluster converges and is checked against the ledger (ledger.ts).
 */
import { writeFile } from "node:fs/promises";
import { withTeardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { BackupChecks, witnessOwnWrites } from "./backup-checks.ts";
import { agreedContents, contentsAt, startTortureCluster, type TortureCluster } from "./cluster.ts";
import { startClients, type ClientsOptions } from "./clients.ts";
import { faultOf, type FaultKind } from "./faults.ts";
import type { Ledger } from "./ledger.ts";
import { playSeeds, type Log, type Seeds } from "./seeds.ts";
import { RecordingLedger } from "./recorded.ts";

/** The faults of each campaign. Its name and the seed initialise the random generators. */
const FAULTS = {
  kill: ["kill"],
  partition: ["network", "network", "pause"],
  history: ["kill", "network", "pause"],
} as const satisfies Record<string, readonly FaultKind[]>;

interface Round {
  readonly name: keyof typeof FAULTS;
  readonly first: number;
  readonly end: number;
  readonly pace: Pick<ClientsOptions, "thinkMs">;
}

export interface CampaignFigures {
  faults: number;
  writes: number;
  acknowledged: number;
  unknown: number;
  reads: number;
  /** Simulated losses that test the checker: values removed from the final contents. */
  planted: number;
  noticed: number;
  broken: string[];
}

/** Small enough to keep key histories short, large enough for a fault to hit the effects of earlier ones. */
const FAULTS_PER_ROUND = 10;

export async function runCampaign(name: Round["name"], seeds: Seeds, pace: Round["pace"] = {}): Promise<CampaignFigures> {
  const { from, count, log } = seeds;
  const figures: CampaignFigures = { faults: 0, writes: 0, acknowledged: 0, unknown: 0, reads: 0, planted: 0, noticed: 0, broken: [] };
  await withTeardown(async (t) => {
    const cluster = await startTortureCluster(t);
    const play = (first: number) =>
      playRound(cluster, { name, first, end: Math.min(first + FAULTS_PER_ROUND, from + count), pace }, figures, log);
    figures.broken = await playSeeds(seeds, play, { step: FAULTS_PER_ROUND });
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
  { name, first, end, pace }: Round,
  figures: CampaignFigures,
  log: Log,
): Promise<string[]> {
  const ledger = new RecordingLedger();
  const clients = startClients({ urls: cluster.urls, ledger, seed: `${name} ${first}`, prefix: `${name}${first}/`, ...pace });
  const witness = witnessOwnWrites(cluster.urls, `witness-${name}${first}-`);
  const backups = new BackupChecks(() => cluster.urls, `${name} ${first}`, witness.expect);
  const played: string[] = [];
  try {
    for (let seed = first; seed < end && ledger.broken.length === 0; seed++) {
      await waitForProgress(ledger);
      const fault = faultOf(name, seed, FAULTS[name]);
      played.push(`seed ${seed}: ${fault.what}`);
      const killed = await fault.inject(cluster, (node) => ledger.died(node));
      if (killed !== undefined) await readAll(cluster, ledger, killed);
      figures.faults++;
    }
  } finally {
    await Promise.all([clients.stop(), witness.stop(), backups.stop().then(log)]);
  }
  ledger.broken.push(...backups.broken);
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
  if (ledger.broken.length > 0) log([...played, `to reproduce: npm run torture -- ${name} ${end - first} ${first}`].join("\n"));
  return [...new Set(ledger.broken)].slice(0, 20);
}

/** A fault lasts a fixed time, so on a busy machine it could otherwise meet no data. */
async function waitForProgress(ledger: Ledger): Promise<void> {
  const before = ledger.counts();
  await waitFor("the clients to write and read", () => {
    const { acknowledged, reads } = ledger.counts();
    return acknowledged > before.acknowledged + 10 && reads > before.reads + 10;
  });
}

/** Checks that a restarted node has every write that it acknowledged before. */
async function readAll({ urls }: TortureCluster, ledger: Ledger, node: number): Promise<void> {
  const begun = ledger.now();
  const keys = ledger.keys();
  const contents = await contentsAt(urls[node]!, keys);
  if (contents === undefined) throw new Error(`node ${node} does not respond after its restart`);
  for (const [key, values] of contents) ledger.read(node, key, values, begun);
}
