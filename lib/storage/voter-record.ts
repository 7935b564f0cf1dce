/** The file with a node's record of the voters. A folder that has one, or has lost it, says so in its format number. */
import { createHash } from "node:crypto";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { formatIncarnation, incarnationIn } from "../core/data/dot.ts";
import type { VoterRecord } from "../core/interface/voters.ts";
import type { StorageChange } from "../core/ports.ts";
import { doubtRowsFor } from "../core/history/history.ts";
import { replaceFileDurably } from "./atomic-file.ts";
import { storageError } from "./failure.ts";
import { featuresOf, makeRoomForSmallFile, setFeatures } from "./folder.ts";
import { syncFolder } from "./fsync.ts";

export const VOTERS_FILE = "concord-voters.json";

const DRAFT = `.${VOTERS_FILE}`;

/** `lost`: the folder had a record, which is now missing or damaged. `none`: it has no voters. Rejects with ConcordError. */
export async function readVoterRecord(folder: string): Promise<VoterRecord | "lost" | "none"> {
  try {
    return decode(await readFile(join(folder, VOTERS_FILE), "utf8")) ?? "lost";
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw storageError(folder, error);
    return (await featuresOf(folder)).hasVoters ? "lost" : "none";
  }
}

/** Resolves when the record survives a power loss. Calls must not overlap. Rejects with ConcordError. */
export async function writeVoterRecord(folder: string, record: VoterRecord): Promise<void> {
  try {
    await setFeatures(folder, { hasVoters: true, ...(record.list.hasOneHistory && { hasOneHistory: true }) });
    makeRoomForSmallFile(folder);
    await replaceFileDurably(join(folder, VOTERS_FILE), encode(record), join(folder, DRAFT));
  } catch (error) {
    throw storageError(folder, error);
  }
}

/** Makes the node's vote stop counting, because the folder is about to lose writes. Rejects with ConcordError. */
export async function suspendVoter(folder: string): Promise<void> {
  const record = await readVoterRecord(folder);
  if (typeof record !== "string") await writeVoterRecord(folder, { ...record, admittedAs: undefined });
}

/** The rows that make a voter doubt its last confirmation. Rejects with ConcordError. */
export async function doubtRowsOf(folder: string): Promise<StorageChange[]> {
  const record = await readVoterRecord(folder);
  return typeof record === "string" ? [] : doubtRowsFor(record);
}

/** Rejects with ConcordError. */
export async function removeVoterRecord(folder: string): Promise<void> {
  try {
    await setFeatures(folder, { hasVoters: false, hasOneHistory: false });
    await rm(join(folder, VOTERS_FILE), { force: true });
    await syncFolder(folder);
  } catch (error) {
    throw storageError(folder, error);
  }
}

function encode({ term, primary, list, admittedAs, leaseMs }: VoterRecord): string {
  const content = { term, primary: formatIncarnation(primary), list, admittedAs, leaseMs };
  return `${JSON.stringify({ ...content, checksum: checksumOf(content) }, undefined, 2)}\n`;
}

/** One wrong digit could make a voter accept a claim that it has already refused, so the checksum decides. */
function decode(text: string): VoterRecord | undefined {
  try {
    const { checksum, ...content } = JSON.parse(text) as VoterRecord & { readonly checksum: unknown };
    if (checksum !== checksumOf(content)) return undefined;
    return { ...content, primary: incarnationIn(content.primary), admittedAs: content.admittedAs };
  } catch {
    return undefined;
  }
}

function checksumOf(content: object): string {
  return createHash("sha256").update(JSON.stringify(content)).digest("hex").slice(0, 16);
}
