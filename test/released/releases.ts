/**
 * `npm run release:record` (record.ts) records these files for each release, in a folder named after its commit:
 *
 *   program.br        the program in one file, so that it can run beside the current version. README.md says which are kept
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
 * Of 0.5.0 nothing is kept. Its flags, replies and storage format are those of 0.4.0.
 *
 * Since 0.6.0 voters are a mode, and kinds.ts also writes consumer groups and binary keys. burst.br has storage format 5, plain-voters.br
 * has 6, voters.br has 8, and the other folders have 7. The WAL is that of 0.4.0, so killed.br and burst.br of 0.4.0 are not kept.
 *
 * Of 0.7.0 the flags and responses, and the folders of voters are kept: plain-voters.br has format 10, and voters.br has 12.
 * Its other files are those of 0.6.0.
 *
 * Of 0.8.0 the flags and responses are kept. Its folders have the formats of 0.7.0. Its gaps.br (see below) has format 5,
 * and all gaps of a writer in one row.
 *
 * Of 0.9.0 the flags and responses are kept, and the only files with a new format:
 *
 *   gaps.br           a folder of format 13, whose context has many gaps, and its backup; gaps.json has the data read from it
 *
 * Of 0.10.0 the flags and responses are kept. Its folders have the formats of 0.9.0.
 *
 * Of 0.11.0 to 0.13.0 the same files are kept, and their formats are also those of 0.9.0.
 *
 * Of 0.14.0 all files are kept but burst.br, gaps.br and plain-voters.br. zones.br has format 31 and voters.br 36. The other folders are of
 * single nodes, which never raised their cluster level: they have format 15, and copies of the values whose TTL was changed.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { symlink } from "node:fs/promises";
import { join } from "node:path";
import { ROOT } from "../support/launch.ts";
import { temporaryFolder, type Teardown } from "../support/teardown.ts";
import { unpack, writeFiles } from "./pack.ts";

export const RELEASED = join(ROOT, "test/released");

export const FOURTH = "c86a3e5";

/** 0.6.0. Its voters merge their writes. */
export const SIXTH = "6f281db";

/** 0.7.0. Its voters keep one history. */
export const SEVENTH = "ab0de46";

/** The program of 0.13.0 is kept to test that it is refused, and to hold the cluster level of 0.14.0 back. */
export const THIRTEENTH = "bcc098a";

export const FOURTEENTH = "298c57b";

export const NEWEST = FOURTEENTH;

/** The commits of the releases whose flags and responses are recorded. */
export const releases: readonly string[] = readdirSync(RELEASED, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map((entry) => entry.name)
  .sort();

/** Releases since 0.4.0 have streams, HyperLogLogs, bit commands, types in /v1, zones and a primary. */
export function isSinceFourth(commit: string): boolean {
  return !["17e3524", "6da7df4", "6f2023e"].includes(commit);
}

/** Releases since 0.6.0 have voters, consumer groups and binary keys. */
export function isSinceSixth(commit: string): boolean {
  return isSinceFourth(commit) && commit !== FOURTH;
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
  // The recorded programs expect a version of @peculiar/x509 that loads this polyfill itself.
  return [`--import=${import.meta.resolve("reflect-metadata")}`, join(folder, "main.js")];
}
