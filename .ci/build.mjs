/**
 * `npm run build`: compiles the package into dist/. Every installation from git waits for it, so the types are checked by `npm run lint`.
 * With --running, it builds only what a node needs.
 */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildBrowserFiles, buildClientTypes } from "./browser-files.mjs";
import { bundleCommand, compileCommonJs, compileLibrary } from "./bundle.mjs";
import { stampOf } from "./ensure.mjs";

const STAMP = "node_modules/.concord-build";
const [LIBRARY, ...CLIENTS] = JSON.parse(readFileSync(".ci/tsconfig.build.json", "utf8")).files.map((path) => join(".ci", path));

if (process.argv.includes("--running")) await Promise.all([bundleCommand(), buildBrowserFiles()]);
// npm runs `prepare` twice for an installation from git: when it installs the clone's dependencies, and when it packs the clone.
else if (existsSync(STAMP) && readFileSync(STAMP, "utf8") === stampOf("dist")) console.error("dist/ is up to date");
else await buildPackage();

async function buildPackage() {
  rmSync("dist", { recursive: true, force: true });
  announce("the command, the page and the library (1/2)");
  await Promise.all([bundleCommand(), buildBrowserFiles(), compileLibrary(), compileCommonJs(CLIENTS)]);
  announce("the type declarations (2/2)");
  execFileSync(process.execPath, ["node_modules/typescript/bin/tsc", "-p", ".ci/tsconfig.build.json"], { stdio: "inherit" });
  // Declarations that no entry point reaches would be a third of the installed files.
  const reachable = declarationsOf([LIBRARY, ...CLIENTS]);
  const files = readdirSync("dist/lib", { recursive: true }).map((name) => join("dist/lib", name));
  for (const path of files) if (path.endsWith(".d.ts") && !reachable.has(path)) rmSync(path);
  for (const path of declarationsOf(CLIENTS)) cpSync(path, path.replace("lib", "commonjs"));
  await buildClientTypes();
  writeFileSync(STAMP, stampOf("dist"));
}

/** npm hides the output of a git dependency's `prepare`, so that script writes to the terminal directly. */
function announce(step) {
  const line = `concord: building ${step}`;
  if (process.stderr.isTTY || process.env.npm_lifecycle_event !== "prepare") return console.error(line);
  try {
    writeFileSync("/dev/tty", `\r${line}\n`, { flag: "r+" });
  } catch {
    console.error(line);
  }
}

/** The files of declarations that these sources reach. */
function declarationsOf(sources) {
  const reachable = new Set(sources.map((path) => join("dist", path.replace(/\.ts$/, ".d.ts"))));
  for (const path of reachable)
    for (const [, imported] of readFileSync(path, "utf8").matchAll(/["'](\.{1,2}\/[^"']+)\.ts["']/g))
      reachable.add(join(dirname(path), `${imported}.d.ts`));
  return reachable;
}
