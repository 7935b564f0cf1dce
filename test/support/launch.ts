/**
 * How a test starts Node: with what it compiled beforehand in `npm test`, which says so in TEST_BUILT (.ci/typescript.mjs), and straight
 * from the sources in `npx ava FILE`.
 */
import { join, relative } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));

export const LOADER_URL = new URL("../../.ci/typescript.mjs", import.meta.url).href;

/** What node needs before a TypeScript file of the tests. */
export const LOADER = `--import=${LOADER_URL}`;

/** Before a program that runs for some seconds only. */
export const SHORT_LIVED = `--require=${join(ROOT, ".ci/short-lived-soon.cjs")}`;

const built = process.env.TEST_BUILT;

/** Where `npm test` has put the program. */
export const BUILT_MAIN: string | undefined = built === undefined ? undefined : `${built}/program/main/program.cjs`;

/** The program, for a process whose folder is ROOT. */
export const MAIN: readonly string[] = BUILT_MAIN === undefined ? ["--import=tsx", "cmd/main.ts"] : [BUILT_MAIN];

/** What a program imports in place of "concord". */
export const PACKAGE_URL = pathToFileURL(join(ROOT, built === undefined ? "lib/index.ts" : `${built}/processes/children/package.mjs`)).href;

/** What node is given to run a file of the tests. `npm test` has compiled, as one, each that .ci/test-processes.mjs lists. */
export function scriptOf(path: string): string[] {
  if (built === undefined) return [LOADER, path];
  return [SHORT_LIVED, join(ROOT, built, "processes/children", relative(join(ROOT, "test"), path).replace(/\.ts$/, ".mjs"))];
}
