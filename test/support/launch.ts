/** How tests start Node. `npm test` runs the compiled files in dist/, and `npx ava FILE` runs the sources through tsx. */
import { createRequire } from "node:module";
import { dirname } from "node:path";

/** The folder of package.json, from the sources and from dist/ alike. */
export const ROOT = dirname(createRequire(import.meta.url).resolve("concord/package.json"));

export const IS_COMPILED = import.meta.url.endsWith(".js");

/** Node's flags for running this project's modules. */
export const LOADER: readonly string[] = IS_COMPILED ? [] : [`--import=${import.meta.resolve("tsx")}`];

/** The URL of a module of this project, such as "lib/index.ts", in the form that is being tested. */
export function moduleUrl(path: string): string {
  return new URL(`../../${IS_COMPILED ? path.replace(/\.ts$/, ".js") : path}`, import.meta.url).href;
}

/** Node's arguments for running a script. `path` is resolved against the calling module and ends in ".ts". */
export function scriptOf(path: string): string[] {
  return [...LOADER, IS_COMPILED ? path.replace(/\.ts$/, ".js") : path];
}

/** Node's arguments for running `concord` in the folder ROOT. */
export const MAIN: readonly string[] = IS_COMPILED ? ["dist/cmd/main.js"] : ["--import=tsx", "cmd/main.ts"];
