/**
 * Each seed corrupts a copy of the same data folder and starts a node on it, first alone and then with a peer that has the same data.
 *
 * The node may refuse to start, with recovery advice. If it starts, no key may appear wrong or missing, and the peer must repair it without
 * losing data. A corrupt LMDB file may crash the process, but a few restarts must lead to one of these two outcomes.
 *
 * Each folder is also rescued. The new folder must start, and pass the same checks. The rescue must name the keys that it has lost, or warn.
 */
import { cp, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startNode, type RunningNode } from "../../lib/server/serve.ts";
import { rescueFolder } from "../../lib/storage/backup/rescue.ts";
import { until } from "../support/nodes.ts";
import { LineChild } from "./child.ts";
import type { DamageReport, DamageTask } from "./damage-child.ts";
import { contentsOf, fill } from "./damage-data.ts";
import { damageFile, type DamageKind } from "./damage-plan.ts";
import { playSeeds, type Seeds } from "./seeds.ts";

type DamageChild = LineChild<DamageTask, DamageReport>;

const CHILD = "test/torture/damage-child.ts";
const LOG = { write: () => undefined };
/** Restarts after a crash, as a supervisor would do. */
const STARTS_MAX = 5;
/** A wrong pointer in a branch may cost the keys of one leaf. */
const LEAF_KEYS_MAX = 40;

export interface DamageFigures {
  /** The damage hit no live data. */
  unaffected: number;
  /** Values were quarantined and then repaired. */
  healed: number;
  refused: number;
  /** Crashes of the process, before a later start rejected or repaired the folder. */
  crashes: number;
  /** Rescues that named every lost key, and those that warned of more. */
  rescued: number;
  warned: number;
  broken: string[];
}

export async function run(seeds: Seeds): Promise<DamageFigures> {
  const { from, count, log } = seeds;
  const home = await mkdtemp(join(tmpdir(), "concord-damage-"));
  const figures: DamageFigures = { unaffected: 0, healed: 0, refused: 0, crashes: 0, rescued: 0, warned: 0, broken: [] };
  let peer: RunningNode | undefined;
  // Hide LMDB's messages about a corrupt free list.
  const child: DamageChild = new LineChild(CHILD, "ignore");
  try {
    peer = await startPeer(join(home, "original"));
    const expected = [...(await contentsOf(peer))];
    const hash = peer.kv.hash();
    const original = await readFile(join(home, "original", "data.mdb"));
    const { address, kv } = peer;
    figures.broken = await playSeeds(seeds, async (seed) => {
      const folder = join(home, `seed-${seed}`);
      const { kind, file } = damageFile(seed, original);
      await cp(join(home, "original"), folder, { recursive: true });
      await writeFile(join(folder, "data.mdb"), file);
      const task = { folder, peer: address, expected };
      const problem = (await checkRescue(child, task, kind, figures)) ?? (await checkFolder(child, task, figures));
      await rm(folder, { recursive: true, force: true });
      if (kv.hash() !== hash) return `${kind}: the peer's data has changed`;
      return problem && `${kind}: ${problem}`;
    });
  } finally {
    child.end();
    await peer?.stop();
    await rm(home, { recursive: true, force: true });
  }
  const { unaffected, healed, refused, crashes, rescued, warned, broken } = figures;
  log(
    `${count} damaged files from seed ${from}: ${unaffected} intact, ${healed} repaired from the peer, ${refused} rejected with advice; ` +
      `${rescued} rescued, ${warned} more with a warning; ${crashes} crashes; ${broken.length} violations`,
  );
  return figures;
}

/** Fills two nodes with the same data and stops one. Its folder is the original for the damaged copies. */
async function startPeer(folder: string): Promise<RunningNode> {
  const common = { port: 0, log: LOG, pingEveryMs: 50, timeoutMs: 2_000, tuning: { jitterMs: 0 } };
  const peer = await startNode({ ...common, name: "b", memory: true, peers: [] });
  const node = await startNode({ ...common, name: "a", folder, peers: [peer.address] });
  await fill(node);
  await until("the two nodes to converge", () => peer.kv.hash() === node.kv.hash(), [node]);
  await node.stop();
  return peer;
}

/** Returns the violation, if any. */
async function checkRescue(child: DamageChild, task: DamageTask, kind: DamageKind, figures: DamageFigures): Promise<string | undefined> {
  const folder = `${task.folder}-rescued`;
  const rescued = await rescueFolder({ from: task.folder, folder, stopping: new AbortController().signal }).catch((error: Error) => error);
  if (rescued instanceof Error) return /the header of data.mdb is damaged/.test(rescued.message) ? undefined : `rescue: ${rescued.stack}`;
  const mayLackKeys = rescued.warnings.size > 0;
  const report = await child.request({ ...task, folder, mayLackKeys });
  await rm(folder, { recursive: true, force: true });
  figures[mayLackKeys ? "warned" : "rescued"]++;
  if (report === undefined) return "the rescued folder crashed its node";
  const problem = report.refused ?? report.stopped ?? report.wrong[0];
  if (problem !== undefined) return `after the rescue: ${problem}`;
  if (kind === "a bit of a branch" && rescued.lost.size > LEAF_KEYS_MAX) return `the rescue lost ${rescued.lost.size} intact keys`;
  const [named, refused] = [[...rescued.lost].sort().join(), [...report.quarantined].sort().join()];
  return named === refused ? undefined : `the rescue named ${named} as lost, and the node refuses ${refused}`;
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
    else if (quarantined.length > 0) figures.healed++;
    else figures.unaffected++;
    return undefined;
  }
  return `it crashed at ${STARTS_MAX} starts in a row`;
}
