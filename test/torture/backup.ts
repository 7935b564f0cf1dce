/**
 * Backups of a node under full write load. Each backup is restored and must contain every write acknowledged before it started, and no
 * write sent after it ended.
 *
 * Some rounds also compact the data file or kill the node. A failed backup must leave no file, and the node must keep all its data.
 */
import { readdir, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { DEFAULT_DIGEST_KEY } from "../../lib/core/data/digest.ts";
import { keyToBytes } from "../../lib/core/data/layout.ts";
import { Policies } from "../../lib/core/policy/names.ts";
import { openStore } from "../../lib/core/store/store-open.ts";
import { createSystemRandom } from "../../lib/runtime/random.ts";
import { Prng } from "../../lib/sim/prng.ts";
import { piecesIn } from "../../lib/storage/backup/backup-format.ts";
import { openDiskStorage } from "../../lib/storage/disk.ts";
import { restoreBackup } from "../../lib/storage/backup/restore.ts";
import { writeWholeFile } from "../../lib/storage/atomic-file.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder, withTeardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { tryRequest } from "./clients.ts";
import { playSeeds, type Seeds } from "./seeds.ts";

export interface BackupFigures {
  backups: number;
  kills: number;
  compactions: number;
  acknowledged: number;
  /** The number of keys checked in all restored folders. */
  checked: number;
  broken: string[];
}

const WRITERS = 6;
const KEYS_PER_WRITER = 60;
const VALUE_BYTES_MAX = 60_000;
const MS_PER_S = 1_000;
const MIB = 2 ** 20;

/** The sequence of operations on one key. */
interface History {
  /** For each operation, true for a put and false for a delete. Index 0 is the initial state: no value. */
  readonly puts: boolean[];
  /** The index of the last acknowledged operation. */
  acknowledged: number;
}

export async function run(seeds: Seeds, { thinkMs = 0 } = {}): Promise<BackupFigures> {
  const { from, log } = seeds;
  const figures: BackupFigures = { backups: 0, kills: 0, compactions: 0, acknowledged: 0, checked: 0, broken: [] };
  let [bytes, ms, largest] = [0, 0, 0];
  await withTeardown(async (t) => {
    const port = await freePort();
    const home = await temporaryFolder(t);
    const node = new NodeProcess(t, port, { name: "node1", folder: join(home, "data") });
    await node.start();
    const histories = new Map<string, History>();
    const state = { stopped: false, bytes: 0 };
    const beganMs = performance.now();
    const writers = Array.from({ length: WRITERS }, (_, i) => write({ node, histories, state, thinkMs, seed: from, name: `w${i}` }));
    figures.broken = await playSeeds(seeds, async (seed) => {
      const problem = await playRound({ node, home, histories, seed, figures });
      largest = Math.max(largest, (await stat(join(home, "data", "data.mdb"))).size);
      return problem;
    });
    state.stopped = true;
    await Promise.all(writers);
    [bytes, ms] = [state.bytes, performance.now() - beganMs];
    figures.acknowledged = [...histories.values()].reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  });
  const { backups, kills, compactions, acknowledged, checked, broken } = figures;
  log(
    `${backups} backups from seed ${from} of a node that accepted ${(bytes / MIB / (ms / MS_PER_S)).toFixed(1)} MiB/s, ${acknowledged} acknowledged writes: ` +
      `${checked} restored keys checked; ${compactions} compactions, largest data file ${(largest / MIB).toFixed(0)} MiB; ` +
      `${kills} kills during a backup; ${broken.length} violations`,
  );
  return figures;
}

interface Round {
  readonly node: NodeProcess;
  readonly home: string;
  readonly histories: ReadonlyMap<string, History>;
  readonly seed: number;
  readonly figures: BackupFigures;
}

/** Returns the violation, if any. */
async function playRound({ node, home, histories, seed, figures }: Round): Promise<string | undefined> {
  const prng = new Prng(`backup ${seed}`);
  const [isKilled, isCompacted] = [seed % 4 === 0, prng.chance(0.5)];
  await sleep(prng.below(300));
  const before = new Map([...histories].map(([key, { acknowledged }]) => [key, acknowledged]));
  const [file, folder] = [join(home, "a.backup"), join(home, "restored")];
  const backup = takeBackup(node, file).then(
    () => undefined,
    (error: unknown) => String(error),
  );
  const compaction = isCompacted || isKilled ? node.client.compact().catch(() => 0) : undefined;
  if (isKilled) {
    await sleep(prng.below(400));
    await node.end("SIGKILL");
    figures.kills++;
  }
  const failure = await backup;
  const last = new Map([...histories].map(([key, { puts }]) => [key, puts.length - 1]));
  if (isKilled) await node.start();
  if (failure !== undefined) {
    const left = (await readdir(home)).filter((name) => name !== "data");
    if (left.length > 0) return `a backup failed and left ${left.join(", ")}`;
    return isKilled ? checkAfterKill(node, histories, before) : failure;
  }
  if (compaction !== undefined && !isKilled) {
    const number = await compaction;
    const ended = await waitFor("the compaction", async () => {
      const { compaction: now } = await node.client.status();
      return now?.last !== undefined && now.last.number >= number && now.last;
    });
    if (ended.why !== undefined) return `the data file was not compacted: ${ended.why}`;
    figures.compactions++;
  }
  await restoreBackup({ file, folder, stopping: new AbortController().signal });
  const problem = await checkRestored(folder, histories, { before, last, figures });
  figures.backups++;
  for (const path of [file, folder]) await rm(path, { recursive: true });
  return problem;
}

/** Does the same as `concord backup`. */
async function takeBackup(node: NodeProcess, file: string): Promise<void> {
  const pieces = async function* (): AsyncGenerator<Uint8Array> {
    for await (const { bytes } of piecesIn(node.client.backup({ signal: new AbortController().signal }))) yield bytes;
  };
  await writeWholeFile(file, pieces());
}

interface Bounds {
  /** For each key, the last operation acknowledged before the backup started. */
  readonly before: ReadonlyMap<string, number>;
  /** For each key, the last operation sent before the backup ended. */
  readonly last: ReadonlyMap<string, number>;
  readonly figures: BackupFigures;
}

async function checkRestored(
  folder: string,
  histories: ReadonlyMap<string, History>,
  { before, last, figures }: Bounds,
): Promise<string | undefined> {
  const storage = await openDiskStorage({ folder });
  try {
    const options = {
      name: "judge",
      digestKey: DEFAULT_DIGEST_KEY,
      random: createSystemRandom(),
      recentDeletionsMax: 1,
      policies: new Policies([]),
    };
    const { store, rebuilt, healed } = await openStore(storage, options);
    if (rebuilt !== undefined || healed !== undefined) return `the restored store is inconsistent: ${rebuilt ?? healed}`;
    for (const [key, { puts }] of histories) {
      const values = store.read(keyToBytes(key));
      if (values.length > 1) return `${key} has ${values.length} values`;
      const shown = values[0] && (JSON.parse(Buffer.from(values[0].value).toString()) as { n: number }).n;
      const [first, end] = [before.get(key) ?? 0, last.get(key) ?? 0];
      const isPossible = shown === undefined ? puts.slice(first, end + 1).includes(false) : shown >= first && shown <= end;
      if (!isPossible) return `${key} has write ${shown ?? "none"}, and should have one of ${first} to ${end}`;
      figures.checked++;
    }
    return undefined;
  } finally {
    await storage.close();
  }
}

/** Checks that a killed node still has every acknowledged write. */
async function checkAfterKill(
  node: NodeProcess,
  histories: ReadonlyMap<string, History>,
  before: ReadonlyMap<string, number>,
): Promise<string | undefined> {
  for (const [key, first] of before) {
    const shown = (await node.client.get(key)) as { readonly n: number } | undefined;
    if (shown === undefined ? !histories.get(key)!.puts.slice(first).includes(false) : shown.n < first)
      return `after a kill ${key} has write ${shown?.n ?? "none"}, and ${first} was acknowledged`;
  }
  return undefined;
}

interface Writing {
  readonly node: NodeProcess;
  readonly histories: Map<string, History>;
  readonly state: { readonly stopped: boolean; bytes: number };
  readonly thinkMs: number;
  readonly seed: number;
  readonly name: string;
}

/** Each writer has its own keys and sends one request at a time. */
async function write({ node, histories, state, thinkMs, seed, name }: Writing): Promise<void> {
  const prng = new Prng(`${seed} ${name}`);
  while (!state.stopped) {
    const key = `${name}/${prng.below(KEYS_PER_WRITER)}`;
    const history = histories.get(key) ?? { puts: [false], acknowledged: 0 };
    histories.set(key, history);
    const n = history.puts.length;
    const isPut = prng.chance(0.8);
    history.puts.push(isPut);
    const body = isPut ? JSON.stringify({ n, text: String.fromCharCode(97 + (n % 26)).repeat(prng.below(VALUE_BYTES_MAX)) }) : undefined;
    const response = await tryRequest(`${node.url}/v1/kv/${encodeURIComponent(key)}`, isPut ? "PUT" : "DELETE", {}, body);
    if (response?.status === 200 || (response?.status === 404 && !isPut)) history.acknowledged = n;
    state.bytes += body?.length ?? 0;
    if (response === undefined || thinkMs > 0) await sleep(thinkMs + prng.below(20));
  }
}
