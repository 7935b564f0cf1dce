/**
 * Reads one task per line, starts a node on the damaged folder, and reports the result as a line of JSON. This is a separate process
 * because a corrupt LMDB file can crash its reader.
 */
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { ConcordError } from "../../lib/core/errors.ts";
import { startNode, type RunningNode } from "../../lib/server/serve.ts";
import { contentsOf, DAMAGED } from "./damage-data.ts";

export interface DamageTask {
  readonly folder: string;
  /** The URL of a node with an undamaged copy of the data. */
  readonly peer: string;
  readonly expected: readonly (readonly [key: string, values: string])[];
  /** The rescue has warned that keys may be missing without a name. */
  readonly mayLackKeys?: boolean;
}

export interface DamageReport {
  /** The startup error, if any. */
  readonly refused: string | undefined;
  /** The keys reported as damaged while the node had no peer. */
  readonly quarantined: readonly string[];
  /** Reads that returned wrong data. */
  readonly wrong: readonly string[];
  /** The reason, if the node stopped by itself. */
  readonly stopped: string | undefined;
}

const REPAIR_WITHIN_MS = 10_000;
const LOG = { write: () => undefined };

for await (const line of createInterface({ input: process.stdin })) {
  const report = await check(JSON.parse(line) as DamageTask);
  process.stdout.write(`${JSON.stringify(report)}\n`);
}
process.exit(0);

async function check(task: DamageTask): Promise<DamageReport> {
  const { folder, peer, expected } = task;
  try {
    const alone = await start(folder, []);
    const wrong: string[] = [];
    const quarantined = await checkKeys(alone, task, wrong);
    await alone.stop();
    const node = await start(folder, [peer]);
    await checkRepaired(node, expected, wrong);
    const { stopped } = node.kv.status();
    await node.stop();
    return { refused: undefined, quarantined, wrong, stopped };
  } catch (error) {
    if (!(error instanceof ConcordError)) throw error;
    return { refused: `${error.code}: ${error.message}`, quarantined: [], wrong: [], stopped: undefined };
  }
}

function start(folder: string, peers: readonly string[]): Promise<RunningNode> {
  return startNode({ port: 0, name: "a", folder, peers, log: LOG, pingEveryMs: 50, timeoutMs: 2_000, tuning: { jitterMs: 0 } });
}

/** Each key must have its original values or be reported as damaged. Returns the damaged keys. */
async function checkKeys(node: RunningNode, { expected, mayLackKeys }: DamageTask, wrong: string[]): Promise<string[]> {
  const contents = await contentsOf(node);
  for (const [key, values] of expected) {
    const shown = contents.get(key)!;
    const isExcused = mayLackKeys === true && (key.startsWith("key ") ? shown === "" : shown.length < values.length);
    if (shown !== values && shown !== DAMAGED && !isExcused)
      wrong.push(`alone: ${key} shows ${shown.slice(0, 80)}, not ${values.slice(0, 80)}`);
  }
  return [...contents.keys()].filter((key) => contents.get(key) === DAMAGED);
}

async function checkRepaired(node: RunningNode, expected: DamageTask["expected"], wrong: string[]): Promise<void> {
  const wanted = new Map(expected);
  let differing: string | undefined = "not checked yet";
  for (const endMs = performance.now() + REPAIR_WITHIN_MS; performance.now() < endMs && differing !== undefined;) {
    node.tick();
    await sleep(20);
    differing = await difference(node, wanted);
  }
  if (differing !== undefined) wrong.push(`with its peer: ${differing}`);
}

async function difference(node: RunningNode, wanted: ReadonlyMap<string, string>): Promise<string | undefined> {
  const { stopped, scrub } = node.kv.status();
  if (stopped !== undefined) return `it stopped: ${stopped}`;
  if (scrub.waiting > 0) return `${scrub.waiting} keys await repair`;
  for (const [key, values] of await contentsOf(node)) if (values !== wanted.get(key)) return `${key} shows ${values.slice(0, 80)}`;
  return undefined;
}
