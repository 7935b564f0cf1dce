/** How tests start Node. `npm test` runs the bundles in dist/ (.ci/bundle.mjs), and `npx ava FILE` runs the sources. */
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";

/** The folder of package.json, from the sources and from dist/ alike. */
export const ROOT = dirname(createRequire(import.meta.url).resolve("concord/package.json"));

export const IS_COMPILED = import.meta.url.endsWith(".js");

/** Node's arguments for running `concord` in the folder ROOT. */
export const MAIN: readonly string[] = [IS_COMPILED ? "dist/cmd/main.js" : "cmd/main.ts"];

/** The URL of a module for another process, such as "lib/index.ts". TEST_SCRIPTS in .ci/bundle.mjs must match its path. */
export function moduleUrl(path: string): string {
  return pathToFileURL(fileOf(path)).href;
}

/** Node's arguments for running a script, such as "test/storage/engine-child.ts". */
export function scriptOf(path: string): string[] {
  return [fileOf(path)];
}

function fileOf(path: string): string {
  return join(ROOT, IS_COMPILED ? `dist/scripts/${path.replace(/\.ts$/, ".js")}` : path);
}

/** An argument for Node.js under which `performance.now()` runs this many times slower. */
export function slowTimer(factor: number): string {
  return `--import=data:text/javascript,const now = performance.now.bind(performance); performance.now = () => now() / ${factor};`;
}
