/**
 * `npm run release:record` (record.ts) records these files for each release, in a folder named after its commit:
 *
 *   program.br        the program in one file, so that it can run alongside the current version
 *   flags.json        its commands and flags (flags.ts)
 *   answers.json      its response to each kind of HTTP request (answers.ts)
 *   data.json         the data read from these two folders (data.ts):
 *   stopped.br          after a clean stop
 *   killed.br           after SIGKILL
 *
 * Since 0.2.0 also:
 *
 *   collections.json  its replies to Redis commands on hashes, sets and counters (collections.ts); the folders hold those keys too
 *   files.br          a backup and an export of the data in stopped.br
 *   burst.br          a folder with a long WAL, left by SIGKILL during a burst of writes; burst.json has its key count and hash
 *
 * Since 0.3.0 also, for each mode (modes.ts). modes.test.ts says which of them an older release keeps:
 *
 *   MODE.br           the folders and a backup of a cluster with lists, sorted sets, databases and locks (kinds.ts)
 *   modes.json        the data read from those clusters, and their ports
 *
 * Since 0.4.0 the ring has zones, a primary is a fourth mode, and kinds.ts also writes streams, HyperLogLogs and bits. There is also:
 *
 *   kinds.json        the replies to the reads of kinds.ts; stopped.br, killed.br and files.br hold those keys too
 *
 * Of 0.5.0 only the program is kept. Its flags, replies and storage format are those of 0.4.0.
 *
 * Since 0.6.0 voters are a mode, and kinds.ts also writes consumer groups and binary keys. burst.br has storage format 5, plain-voters.br
 * has 6, voters.br has 8, and the other folders have 7. The WAL is that of 0.4.0, so killed.br and burst.br of 0.4.0 are not kept.
 *
 * Of 0.7.0 the program, its flags and responses, and the folders of voters are kept: plain-voters.br has format 10, and voters.br has 12.
 * Its other files are those of 0.6.0.
 *
 * Of 0.8.0 the program, its flags and responses are kept. Its folders have the formats of 0.7.0.
 *
 * Of 0.9.0 the program, its flags and responses are kept, and the only files with a new format:
 *
 *   gaps.br           a folder of format 13, whose context has many gaps, and its backup; gaps.json has the data read from it
 *
 * Of 0.10.0 the program, its flags and responses are kept. Its folders have the formats of 0.9.0.
 *
 * Of 0.11.0 to 0.13.0 the same files are kept, and their formats are also those of 0.9.0.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { symlink } from "node:fs/promises";
import { join } from "node:path";
import { MARKER_FILE } from "../../lib/storage/folder.ts";
import { ROOT } from "../support/launch.ts";
import { temporaryFolder, type Teardown } from "../support/teardown.ts";
import { unpack, writeFiles } from "./pack.ts";

export const RELEASED = join(ROOT, "test/released");

export const THIRD = "6f2023e";
export const FOURTH = "c86a3e5";

/** 0.5.0. It differs from 0.4.0 in its pings and in what it saves about members and the primary, so the tests upgrade running clusters. */
export const FIFTH = "63f7825";

/** 0.6.0. Its voters merge their writes. */
export const SIXTH = "6f281db";

/** 0.7.0. Its voters keep one history. */
export const SEVENTH = "ab0de46";

/** 0.8.0. Its context has at most 2^20 ranges. */
export const EIGHTH = "a51ea94";

/** 0.9.0. Its context may have any number of gaps, and its version tokens have hashes. */
export const NINTH = "b69144e";

/** 0.10.0. It proves that a collection has expired before it removes it, and relays between sites. */
export const TENTH = "feb5f43";

/** 0.11.0. Its backups name the members, and a folder that starts under another name joins as a new member. */
export const ELEVENTH = "41a290a";

/** 0.12.0. Its nodes share one time after a power cut, also if that is a guess. */
export const TWELFTH = "f8436dc";

/** 0.13.0. */
export const NEWEST = "bcc098a";

/** For a release without a recorded plain folder, the release that writes the same one. */
const SAME_FOLDER_AS: Readonly<Record<string, string>> = {
  [FIFTH]: FOURTH,
  [SEVENTH]: SIXTH,
  [EIGHTH]: SIXTH,
  [NINTH]: SIXTH,
  [TENTH]: SIXTH,
  [ELEVENTH]: SIXTH,
  [TWELFTH]: SIXTH,
  [NEWEST]: SIXTH,
};

/** The commits of the releases whose flags and responses are recorded. */
export const releases: readonly string[] = readdirSync(RELEASED, { withFileTypes: true })
  .filter((entry) => entry.isDirectory() && entry.name !== FIFTH)
  .map((entry) => entry.name)
  .sort();

/** 0.1.0 and 0.2.0. They also have no ring, and give no receipt to a node that leaves. */
export const BEFORE_COLLECTIONS = ["17e3524", "6da7df4"] as const;

/**
 * The releases that run beside today's nodes in the default mode. Only the first two differ from the newest in how they join, and in how
 * they replicate values, counters and TTLs. Those in between differ in other modes, and run there (rolling-older.test.ts).
 */
export const PEER_RELEASES: readonly string[] = [...BEFORE_COLLECTIONS, NEWEST];

/** Releases since 0.4.0 have streams, HyperLogLogs, bit commands, types in /v1, zones and a primary. */
export function isSinceFourth(commit: string): boolean {
  return ![...BEFORE_COLLECTIONS, THIRD].includes(commit);
}

/** Releases since 0.6.0 have voters, consumer groups and binary keys. */
export function isSinceSixth(commit: string): boolean {
  return isSinceFourth(commit) && commit !== FOURTH && commit !== FIFTH;
}

/** The storage format of the release's recorded folder. */
export function storageFormatOf(commit: string): number {
  const marker = unpack(readFileSync(join(RELEASED, SAME_FOLDER_AS[commit] ?? commit, "stopped.br"))).get(MARKER_FILE)!;
  return (JSON.parse(Buffer.from(marker).toString()) as { format: number }).format;
}

/** The releases for which these files are kept. */
export function releasesWith(...names: readonly string[]): readonly string[] {
  return releases.filter((commit) => names.every((name) => existsSync(join(RELEASED, commit, name))));
}

export function readRecorded<T>(commit: string, name: string): T {
  return JSON.parse(readFileSync(join(RELEASED, commit, name), "utf8")) as T;
}

/** A new folder with the recorded files. */
export async function unpacked(t: Teardown, commit: string, name: string): Promise<string> {
  const folder = await temporaryFolder(t);
  await writeFiles(folder, unpack(readFileSync(join(RELEASED, commit, name))));
  return folder;
}

/** Node's arguments for running that release with the current dependencies. */
export async function releasedProgram(t: Teardown, commit: string): Promise<readonly string[]> {
  return asProgram(await unpacked(t, commit, "program.br"));
}

/** Links node_modules into the folder, so that the program finds its dependencies. */
export async function asProgram(folder: string): Promise<readonly string[]> {
  await symlink(join(ROOT, "node_modules"), join(folder, "node_modules"), "junction");
  return [join(folder, "main.js")];
}
