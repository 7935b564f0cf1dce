/**
 * Restores keys from a backup into a running cluster, for example after an accidental deletion.
 *
 * The backup is opened as a temporary in-process node without a port, and its export is imported into the cluster. The keys must be written
 * as new writes: the cluster has already seen the original dots and would treat them as deleted.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { KeyPattern } from "../../lib/api/commands/key-patterns.ts";
import type { Client } from "../../lib/client/sdk/client.ts";
import type { Counted } from "../../lib/client/sdk/types.ts";
import { aged } from "../../lib/client/formats/ageing.ts";
import { decode } from "../../lib/client/formats/encoding.ts";
import { linesOf } from "../../lib/client/formats/lines.ts";
import { parseLine } from "../../lib/client/formats/pairs.ts";
import { EXPORTED_CHARS_MAX, isRecord } from "../../lib/client/formats/records.ts";
import { keyToBytes } from "../../lib/core/data/layout.ts";
import { databasePrefix, OTHER_DATABASES, splitDatabase } from "../../lib/core/data/reserved-keys.ts";
import { ConcordError } from "../../lib/core/errors.ts";
import type { RingReport } from "../../lib/core/interface/ring-status.ts";
import { partitionOf } from "../../lib/core/partitions/slots.ts";
import { parsePolicyRule } from "../../lib/core/policy/names.ts";
import { createNodeAt, type EmbeddedNode } from "../../lib/server/embedded.ts";
import type { BackupReport } from "../../lib/storage/backup/contents.ts";
import { restoreBackup, type RestoreOptions } from "../../lib/storage/backup/restore.ts";
import { filesFailure, usageFailure } from "../cli/exit.ts";
import type { Progress } from "./files/progress.ts";
import { exportedLines, splitLines, WAITING } from "./files/export-lines.ts";
import { createLoader, type Tally } from "./files/load.ts";
import { Deadlines } from "./restore-deadlines.ts";

export type KeyOutcome = "new" | "changed" | "kept" | "expired";

export interface RestoreInto extends Pick<RestoreOptions, "file" | "input" | "stopping"> {
  readonly prefix: string;
  readonly match?: KeyPattern | undefined;
  /** By default 0 with a prefix or a pattern, and otherwise all. */
  readonly database?: number | undefined;
  /** Only the keys that the node reports as lost. */
  readonly onlyLost?: boolean;
  /** Only the keys of these partitions. */
  readonly partitions?: readonly number[] | undefined;
  /** Also restore keys that have a different value now. */
  readonly overwrites: boolean;
  /** Also restore what has expired since the backup, with the time that it had left. */
  readonly revives?: boolean;
  /** Only counts what would be written. */
  readonly dryRun?: boolean;
  readonly onKeys?: (outcome: KeyOutcome, keys: readonly string[]) => Promise<void>;
  readonly onProgress?: Progress["show"];
  /** Called with the reason when the restore has to wait for the node. */
  readonly onWait: (why: string) => void;
}

export interface RestoredKeys extends Tally {
  readonly expired: number;
  /** Set if no key matched: the backup's number of keys, by database. */
  readonly held?: Readonly<Record<string, number>>;
}

export async function restoreInto(client: Client, options: RestoreInto): Promise<RestoredKeys & { readonly backup: BackupReport }> {
  const { file, input, stopping, onProgress } = options;
  const { merge = [] } = await client.store.status();
  const aheadMs = ((await client.status()).clock?.nowMs ?? Date.now()) - Date.now();
  const rules = merge.map((rule) => parsePolicyRule(`${rule.prefix}=${rule.policy}`)).filter((rule) => typeof rule !== "string");
  const home = await mkdtemp(join(tmpdir(), "concord-restore-"));
  try {
    const folder = join(home, "data");
    const backup = await restoreBackup({ file, input, folder, stopping, onProgress }).catch((error: unknown) => {
      if (!(error instanceof ConcordError) || error.code !== "disk-full") throw filesFailure(error);
      throw filesFailure(new ConcordError(error.code, `${error.message}. The variable TMPDIR names the temporary folder`));
    });
    // At the backup's time, the node still shows the keys that have expired since.
    const begunMs = Date.parse(backup.begun);
    const node = await createNodeAt(begunMs, { folder, merge: rules, log: { silent: true } });
    try {
      await node.ready;
      return { ...(await copyKeys({ node, keys: backup.keys, ageMs: () => Date.now() + aheadMs - begunMs }, client, options)), backup };
    } finally {
      await node.stop();
    }
  } finally {
    await rm(home, { recursive: true, force: true });
  }
}

interface OpenBackup {
  readonly node: EmbeddedNode;
  readonly keys: number;
  readonly ageMs: () => number;
}

/** Any other missing key may have been deleted since the backup. `starts`: the prefixes that are restored. */
async function filterOf(client: Client, options: RestoreInto, starts: readonly string[]): Promise<(key: string) => boolean> {
  const { match, onlyLost, partitions, onWait } = options;
  const lost = new Set<string>();
  for (const start of onlyLost === true ? starts : [])
    for await (const { bytes } of exportedLines(client, start, true, onWait))
      for (const line of splitLines(bytes)) if (WAITING.test(line)) lost.add((JSON.parse(line) as { readonly key: string }).key);
  const count = partitions === undefined ? 0 : await partitionCount(client, partitions);
  return (key) =>
    match?.matches(splitDatabase(key).key) !== false &&
    (onlyLost !== true || lost.has(key)) &&
    partitions?.includes(partitionOf(keyToBytes(key), count)) !== false;
}

async function partitionCount(client: Client, wanted: readonly number[]): Promise<number> {
  if ((await client.status()).partitions === undefined) throw usageFailure("--partitions needs a ring, and this node is in none");
  const { length } = (JSON.parse((await client.request("GET", "/v1/ring")).text) as RingReport).partitions;
  if (wanted.some((one) => one >= length)) throw usageFailure(`--partitions must be from 0 to ${length - 1} on this ring`);
  return length;
}

async function copyKeys({ node, keys, ageMs }: OpenBackup, client: Client, options: RestoreInto): Promise<RestoredKeys> {
  const { prefix, match, database, overwrites, revives, onlyLost = false, dryRun = false, stopping, onKeys, onWait, onProgress } = options;
  const deadlines = overwrites ? new Deadlines(client, dryRun) : undefined;
  const listeners = { onKeys, onWait, onEqual: deadlines?.restore.bind(deadlines) };
  const loader = createLoader({
    client,
    hasFailover: false,
    dryRun,
    onlyNew: !overwrites,
    onlyLost,
    keys: undefined,
    list: true,
    ...listeners,
  });
  const get = async (path: string): Promise<Response> => {
    const response = await node.fetch(new Request(`http://localhost/v1/${path}`));
    if (response.status !== 200) throw new Error(`the restored node failed to export: ${await response.text()}`);
    return response;
  };
  const starts = (prefix === "" && match ? match.prefixes : [prefix]).map((start) => databasePrefix(database ?? 0) + start);
  // The empty prefix covers only database 0.
  if (prefix === "" && match === undefined && database === undefined) starts.push(OTHER_DATABASES);
  const isWanted = await filterOf(client, options, starts);
  let number = 0;
  let matched = 0;
  let expired = 0;
  for (const start of starts) {
    const { body } = await get(`export?prefix=${encodeURIComponent(start)}`);
    for await (const { lines } of linesOf(decode(body!, "utf-8"), EXPORTED_CHARS_MAX)) {
      stopping.throwIfAborted();
      // Skip values that were already lost to disk damage when the backup was made.
      const intact = lines.filter((line) => !WAITING.test(line)).map((line) => parseLine(line, ++number));
      const chosen = intact.filter(({ key = "" }) => isWanted(key));
      const left = chosen.map((record) => aged(record, ageMs(), revives));
      for (const record of left) if (record !== undefined && isRecord(record)) deadlines?.note(record);
      const gone = chosen.filter((_, at) => left[at] === undefined).map(({ key }) => key!);
      matched += chosen.length;
      expired += gone.length;
      await onKeys?.("expired", gone);
      await loader.add(left.filter((record) => record !== undefined));
      onProgress?.("importing", number, keys);
    }
  }
  const tally = { ...(await loader.end()), expired };
  if (matched > 0 || onlyLost || options.partitions !== undefined) return tally;
  const { databases } = (await (await get("count?db=all")).json()) as Counted;
  return { ...tally, held: databases };
}
