/**
 * Each seed corrupts a copy of the same data folder and starts a node on it, first alone and then with a peer that has the same data.
 *
 * The node may refuse to start, with recovery advice. If it starts, no key may appear wrong or missing, and the peer must repair it without
 * losing data. A corrupt LMDB file may crash the process, but a few restarts must lead to one of these two outcomes.
 */
import { cp, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startNode, type RunningNode } from "../../lib/server/serve.ts";
import { until } from "../support/nodes.ts";
import { LineChild } from "./child.ts";
import type { DamageReport, DamageTask } from "./damage-child.ts";
import { contentsOf, fill } from "./damage-data.ts";
import { damageFile } from "./damage-plan.ts";
import { playSeeds, type Seeds } from "./seeds.ts";

type DamageChild = LineChild<DamageTask, DamageReport>;

const CHILD = "test/torture/damage-child.ts";
const LOG = { write: () => undefined };
/** Restarts after a crash, as a supervisor would do. */
const STARTS_MAX = 5;

export interface DamageFigures {
  /** The damage hit no live data. */
  unaffected: number;
  /** Values were quarantined and then repaired. */
  healed: number;
  refused: number;
  /** Crashes of the process, before a later start rejected or repaired the folder. */
  crashes: number;
  broken: string[];
}

export async function run(seeds: Seeds): Promise<DamageFigures> {
  const { from, count, log } = seeds;
  const home = await mkdtemp(join(tmpdir(), "concord-damage-"));
  const figures: DamageFigures = { unaffected: 0, healed: 0, refused: 0, crashes: 0, broken: [] };
  let peer: RunningNode | undefined;
  // Hide LMDB's messages about a corrupt free list.
  const child: DamageChild = new LineChild(CHILD, "ignore");
  try {
    peer = await startPeer(join(home, "original"));
    const expected = [...contentsOf(peer.kv)];
    const hash = peer.kv.hash();
    const original = await readFile(join(home, "original", "data.mdb"));
    const { address, kv } = peer;
    figures.broken = await playSeeds(seeds, async (seed) => {
      const folder = join(home, `seed-${seed}`);
      const { kind, file } = damageFile(seed, original);
      await cp(join(home, "original"), folder, { recursive: true });
      await writeFile(join(folder, "data.mdb"), file);
      const problem = await checkFolder(child, { folder, peer: address, expected }, figures);
      await rm(folder, { recursive: true, force: true });
      if (kv.hash() !== hash) return `${kind}: the peer's data has changed`;
      return problem && `${kind}: ${problem}`;
    });
  } finally {
    child.end();
    await peer?.stop();
    await rm(home, { recursive: true, force: true });
  }
  const { unaffected, healed, refused, crashes, broken } = figures;
  log(
    `${count} damaged files from seed ${from}: ${unaffected} intact, ${healed} repaired from the peer, ${refused} rejected with advice; ` +
      `${crashes} crashes; ${broken.length} violations`,
  );
  return figures;
}

/** Fills two nodes with the same data and stops one. Its folder is the original for the damaged copies. */
async function startPeer(folder: string): Promise<RunningNode> {
  const common = { port: 0, log: LOG, pingEveryMs: 50, timeoutMs: 2_000, tuning: { jitterMs: 0 } };
  const peer = await startNode({ ...common, name: "b", peers: [] });
  const node = await startNode({ ...common, name: "a", folder, peers: [peer.address] });
  await fill(node.kv);
  await until("the two nodes to converge", () => peer.kv.hash() === node.kv.hash(), [node]);
  await node.stop();
  return peer;
}

/** Returns the violation, if any. */
async function checkFolder(child: DamageChild, task: DamageTask, figures: DamageFigures): Promise<string | undefined> {
  for (let start = 1; start <= STARTS_MAX; start++) {
    const report = await child.request(task);
    if (report === undefined) {
      figures.crashes++;
      continue;
    }
    const { refused, quarantined, wrong, stopped } = report;
    if (wrong.length > 0) return `${wrong.length} wrong reads, such as ${wrong[0]}`;
    if (stopped !== undefined) return `the node stopped: ${stopped}`;
    if (refused !== undefined && !/^damaged: [^]*move the folder away; then restore a backup/.test(refused))
      return `rejected without recovery advice: ${refused}`;
    if (refused !== undefined) figures.refused++;
    else if (quarantined > 0) figures.healed++;
    else figures.unaffected++;
    return undefined;
  }
  return `it crashed at ${STARTS_MAX} starts in a row`;
}
