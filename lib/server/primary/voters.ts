/** Decides at a start which voters a node works with, from its option and its folder, and keeps its record on disk. */
import { META, RESTORED } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import { FAILOVER_MS } from "../../core/interface/primary.ts";
import { blankRecord, LEASES_PER_FAILOVER, listOf, type VoterOptions, type VoterRecord } from "../../core/interface/voters.ts";
import { isPartitioned } from "../../core/partitions/detect.ts";
import type { Log, Storage } from "../../core/ports.ts";
import { valueAt } from "../../core/rows/walk.ts";
import { restoreMark } from "../../core/history/lineage.ts";
import type { StoreOptions } from "../../core/store/store.ts";
import { createSystemRandom } from "../../runtime/random.ts";
import { featuresOf } from "../../storage/folder.ts";
import { readVoterRecord, removeVoterRecord, VOTERS_FILE, writeVoterRecord } from "../../storage/voter-record.ts";
import { readMembersFile } from "../members-file.ts";
import type { NodeOptions } from "../options.ts";
import type { DroppedRecord } from "./dropped-voters.ts";

export class StoredVoters implements VoterOptions {
  readonly names: readonly string[];
  record: VoterRecord | undefined;
  readonly #folder: string;
  #saved = Promise.resolve();

  constructor(folder: string, names: readonly string[], record: VoterRecord | undefined) {
    this.#folder = folder;
    this.names = names;
    this.record = record;
  }

  readonly save = (record: VoterRecord): Promise<void> => {
    this.record = record;
    return (this.#saved = this.#saved.then(() => writeVoterRecord(this.#folder, record)));
  };

  /** A folder that has lost its record, or was restored, stays a copy of the same history, so it can still be rewound. */
  async storeOptions(storage: Storage): Promise<Pick<StoreOptions, "history" | "beforeCorrection">> {
    const keepsId = (await featuresOf(this.#folder)).hasOneHistory || valueAt(storage, RESTORED) !== undefined;
    const outside = keepsId ? "keep-id" : undefined;
    return { history: this.record?.list.hasOneHistory === true ? "keep" : outside, beforeCorrection: this.#suspend };
  }

  /** Call before damage is corrected. Afterwards nothing shows that the folder may lack writes which this voter has confirmed. */
  readonly #suspend = async (): Promise<void> => {
    if (this.record?.admittedAs !== undefined) await this.save({ ...this.record, admittedAs: undefined });
  };
}

/** Call while the folder is locked, before its data is opened. Undefined for a node without voters. Rejects with ConcordError. */
export async function openVoters(folder: string, storage: Storage, options: NodeOptions, log: Log): Promise<StoredVoters | undefined> {
  const stored = await readVoterRecord(folder);
  const names = options.voters?.toSorted() ?? storedNames(folder, stored, log);
  if (names === undefined) return undefined;
  if (isPartitioned(storage))
    throw invalid(
      `${folder} is partitioned, and voters need all keys on each node: remove --voters, or import the data into a new cluster`,
    );
  if (options.copies !== undefined)
    throw invalid(`${folder} has voters, which need all keys on each node: remove --copies, or drop the voters with --voters=none`);
  if (names.length % 2 === 0) log.write("warn", evenNumberWarning(names.length));
  if (stored === "lost") log.write("warn", `${VOTERS_FILE} is missing or damaged. This node does not count until it has caught up`);

  const voters = new StoredVoters(folder, names, typeof stored === "string" ? undefined : stored);
  const promisedMs = voters.record?.leaseMs ?? 0;
  if (promisedMs > (options.failoverMs ?? FAILOVER_MS) / LEASES_PER_FAILOVER)
    log.write("info", `This node ran with a longer --failover, so it votes for no new primary for up to ${Math.ceil(promisedMs / 1000)} s`);
  // A folder without members is new or restored, and may replace the disk of a voter.
  const isNew = stored === "none" && readMembersFile(folder) === undefined;
  if (isNew && valueAt(storage, META) !== undefined) await storage.write([restoreMark(createSystemRandom())]);
  if (stored === "lost" || isNew) await voters.save(blankRecord(names));
  // A list that never took effect binds nobody, so a misspelt name can be corrected.
  else if (stored !== "none") await voters.save(stored.list.term === 0 ? { ...stored, list: listOf(names, 0) } : stored);
  return voters;
}

function storedNames(folder: string, stored: VoterRecord | "lost" | "none", log: Log): string[] | undefined {
  if (stored === "none") return undefined;
  if (stored === "lost")
    throw invalid(`${folder} had voters, and its ${VOTERS_FILE} is missing or damaged: start the node with the cluster's --voters=NAMES`);
  const names = stored.list.seats.map(({ name }) => name);
  log.write("info", `This node was started without --voters, and keeps the list in its folder: ${names.join(", ")}`);
  return names;
}

/** Replaces `openVoters` if the list is empty. Rejects with ConcordError. */
export async function dropVoters(folder: string, log: Log): Promise<DroppedRecord | undefined> {
  const record = await readVoterRecord(folder);
  if (record === "none") return undefined;
  await removeVoterRecord(folder);
  log.write(
    "warn",
    "This node has dropped its voters, and serves without a majority. It may lack acknowledged writes. Keep all nodes that still have the list stopped",
  );
  return record === "lost" ? undefined : { folder, record };
}

function evenNumberWarning(count: number): string {
  if (count === 2) return "With 2 voters, the cluster stops when either fails. Add a third, or use --primary without --voters";
  return `${count} voters survive no more failures than ${count - 1}. List an odd number of nodes in --voters`;
}

function invalid(message: string): ConcordError {
  return new ConcordError("invalid", message);
}
