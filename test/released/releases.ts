/**
 * What is kept of each released version, in a folder named after its commit, made by `npm run release:record` (record.ts):
 *
 *   program.br   the program itself in one file, so that it can run beside today's
 *   answers.json what it answered to each kind of request (answers.ts)
 *   data.json    what it answered about its data, of which these are the folders:
 *   stopped.br     after an orderly end
 *   killed.br      after SIGKILL
 */
import { readdirSync, readFileSync } from "node:fs";
import { symlink } from "node:fs/promises";
import { join } from "node:path";
import { temporaryFolder, type Teardown } from "../e2e/support.ts";
import { ROOT } from "../support/launch.ts";
import { unpack, writeFiles } from "./pack.ts";

export const RELEASED = join(ROOT, "test/released");

/** Their commits. */
export const releases: readonly string[] = readdirSync(RELEASED, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map((entry) => entry.name)
  .sort();

export function readRecorded<T>(commit: string, name: string): T {
  return JSON.parse(readFileSync(join(RELEASED, commit, name), "utf8")) as T;
}

/** A new folder with the recorded files. */
export async function unpacked(t: Teardown, commit: string, name: string): Promise<string> {
  const folder = await temporaryFolder(t);
  await writeFiles(folder, unpack(readFileSync(join(RELEASED, commit, name))));
  return folder;
}

/** What node is given to run that version, with the libraries of today. */
export async function releasedProgram(t: Teardown, commit: string): Promise<readonly string[]> {
  return asProgram(await unpacked(t, commit, "program.br"));
}

/** The program finds its libraries where an installed package has them. */
export async function asProgram(folder: string): Promise<readonly string[]> {
  await symlink(join(ROOT, "node_modules"), join(folder, "node_modules"), "junction");
  return [join(folder, "main.js")];
}
