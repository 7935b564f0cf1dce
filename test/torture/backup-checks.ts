/** Takes backups of random nodes while a campaign runs. Each must fail with a message and leave no file, or restore to what the manual promises. */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { backup } from "../../cmd/commands/backup.ts";
import { DEFAULT_DIGEST_KEY } from "../../lib/core/data/digest.ts";
import { ENTRY } from "../../lib/core/data/layout.ts";
import { isPartitioned } from "../../lib/core/partitions/detect.ts";
import { kindOfKey, prefixBytesOf } from "../../lib/core/partitions/partition-rows.ts";
import { rowsIn } from "../../lib/core/rows/walk.ts";
import { openStore } from "../../lib/core/store/store-open.ts";
import { createSystemRandom } from "../../lib/runtime/random.ts";
import { Prng } from "../../lib/sim/prng.ts";
import { restoreBackup } from "../../lib/storage/backup/restore.ts";
import { openDiskStorage } from "../../lib/storage/disk.ts";
import { runCommand } from "../cmd/terminal.ts";
import { temporaryFolder, withTeardown } from "../support/teardown.ts";
import { tryRequest } from "./clients.ts";

/** Called before a backup of the node at `url`. The result says what is wrong with the restored keys. */
export type Expectation = (url: string) => (keys: ReadonlySet<string>) => string | undefined;

export class BackupChecks {
  readonly broken: string[] = [];
  readonly #expect: Expectation;
  readonly #loop: Promise<void>;
  readonly #stopping = new AbortController();
  #restored = 0;
  #refused = 0;

  /** Starts taking backups. */
  constructor(urls: () => readonly string[], seed: string, expect: Expectation) {
    const prng = new Prng(`backups ${seed}`);
    this.#expect = expect;
    this.#loop = repeat(
      this.#stopping.signal,
      () => this.takeAt(prng.pick(urls())),
      () => prng.between(500, 3_000),
    );
  }

  /** Resolves with a line for the log. */
  async stop(): Promise<string> {
    this.#stopping.abort();
    await this.#loop;
    return `${this.#restored} backups were restored, and ${this.#refused} refused`;
  }

  async takeAt(url: string): Promise<void> {
    const problem = await withTeardown(async (t) => this.#check(url, await temporaryFolder(t))).catch(String);
    if (problem !== undefined) this.broken.push(`the backup of ${url}: ${problem}`);
  }

  async #check(url: string, home: string): Promise<string | undefined> {
    const [file, judge] = [join(home, "backup"), this.#expect(url)];
    const { exitCode, failure } = await runCommand(backup, [file, `--node=${url}`]);
    if (exitCode === 0) {
      this.#restored++;
      return judge(await restoredKeys(file, join(home, "data")));
    }
    this.#refused++;
    return exitCode === 3 && (await readdir(home)).length === 0 ? undefined : `exit code ${exitCode}: ${failure}`;
  }
}

/** Opening the store takes a torn copy back to its point, as the start of a node does. */
export async function restoredKeys(file: string, folder: string): Promise<Set<string>> {
  await restoreBackup({ file, folder, stopping: new AbortController().signal });
  return keysIn(folder).finally(() => rm(folder, { recursive: true }));
}

export async function keysIn(folder: string): Promise<Set<string>> {
  const storage = await openDiskStorage({ folder });
  try {
    const options = { name: "judge", digestKey: DEFAULT_DIGEST_KEY, random: createSystemRandom(), recentDeletionsMax: 1 };
    const rebuilt = isPartitioned(storage) ? undefined : (await openStore(storage, options)).rebuilt;
    if (rebuilt !== undefined) throw new Error(`the store is inconsistent: ${rebuilt}`);
    const rows = Array.from(
      rowsIn(storage, "", "\xff", false, () => 1_024),
      ({ key }) => key,
    );
    return new Set(rows.flatMap((row) => (kindOfKey(row) === ENTRY.charCodeAt(0) ? row.slice(prefixBytesOf(row) + ENTRY.length) : [])));
  } finally {
    await storage.close();
  }
}

export function whatIsMissing(wanted: readonly string[], keys: ReadonlySet<string>): string | undefined {
  const missing = wanted.filter((key) => !keys.has(key));
  return missing.length === 0 ? undefined : `${missing.length} of ${wanted.length} keys are missing, such as ${missing[0]}`;
}

/** A client whose writes show whether a backup keeps its promise. */
export interface Witness {
  readonly expect: Expectation;
  stop(): Promise<void>;
}

/** Writes new keys at each node. A backup has every write that its node had acknowledged. */
export function witnessOwnWrites(urls: readonly string[], prefix: string): Witness {
  const stopping = new AbortController();
  const acknowledged = new Map(urls.map((url): [string, string[]] => [url, []]));
  let count = 0;
  const write = async (url: string): Promise<void> => {
    const key = `${prefix}${count++}`;
    if ((await tryRequest(`${url}/v1/kv/${key}`, "PUT", {}, "1"))?.status === 200) acknowledged.get(url)!.push(key);
  };
  const loops = urls.map((url) =>
    repeat(
      stopping.signal,
      () => write(url),
      () => 100,
    ),
  );
  return {
    expect: (url) => whatIsMissing.bind(undefined, [...acknowledged.get(url)!]),
    async stop() {
      stopping.abort();
      await Promise.all(loops);
    },
  };
}

const QUEUE_LENGTH = 20;
const item = (number: number): string => `item-${number}`;

/** The keys that `witnessOrder` needs on all nodes. */
export const FIRST_ITEMS = Array.from({ length: QUEUE_LENGTH }, (_, at) => item(at));

/** Stores the next item, and only then deletes the oldest. So every state of a primary has the last `QUEUE_LENGTH` items. */
export function witnessOrder(urls: readonly string[]): Witness {
  const stopping = new AbortController();
  let [steps, requests] = [0, 0];
  const step = async (): Promise<void> => {
    const [url, oldest] = [urls[requests++ % urls.length]!, steps >> 1];
    const response = await (steps % 2 === 0
      ? tryRequest(`${url}/v1/kv/${item(oldest + QUEUE_LENGTH)}`, "PUT", {}, JSON.stringify("x".repeat(2_000)))
      : tryRequest(`${url}/v1/kv/${item(oldest)}`, "DELETE", {}));
    if (response?.status === 200 || response?.status === 404) steps++;
  };
  const loop = repeat(stopping.signal, step, () => 50);
  const judge = (keys: ReadonlySet<string>): string | undefined => {
    const last = Math.max(QUEUE_LENGTH - 1, ...Array.from(keys, (key) => Number(/^item-(\d+)$/.exec(key)?.[1] ?? 0)));
    const wanted = FIRST_ITEMS.map((_, at) => item(last - at));
    return whatIsMissing(wanted, keys);
  };
  return {
    expect: () => judge,
    stop() {
      stopping.abort();
      return loop;
    },
  };
}

async function repeat(signal: AbortSignal, work: () => Promise<void>, pauseMs: () => number): Promise<void> {
  while (!signal.aborted) {
    await work();
    await sleep(pauseMs(), undefined, { signal }).catch(() => undefined);
  }
}
