/** `npm run build`: compiles the package into dist/. Every installation from git waits for it, so the types are checked by `npm run lint`. */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { bundleCommand, bundleLuaWorker, compileLibrary } from "./bundle.mjs";

const STAMP = "node_modules/.concord-build";

// npm runs `prepare` twice for an installation from git: when it installs the clone's dependencies, and when it packs the clone.
if (existsSync(STAMP) && readFileSync(STAMP, "utf8") === fingerprint()) {
  console.error("dist/ is up to date");
  process.exit(0);
}
rmSync("dist", { recursive: true, force: true });
announce("the command and the library (1/4)");
await Promise.all([bundleCommand(), compileLibrary()]);
await bundleLuaWorker("dist/lib/api/commands/scripting");
announce("the type declarations (2/4)");
tsc(".ci/tsconfig.build.json");
removeUnreachableDeclarations();
// Jest and older bundlers cannot require() ES modules.
announce("the client for CommonJS (3/4)");
tsc(".ci/tsconfig.commonjs.json");
writeFileSync("dist/commonjs/package.json", '{"type":"commonjs"}\n');
announce("the page (4/4)");
(await import("./browser-files.mjs")).buildBrowserFiles();
writeFileSync(STAMP, fingerprint());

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

/** A hash of the build's inputs and of dist/ itself, into which `npm test` also compiles. */
function fingerprint() {
  const folders = [".ci", "cmd", "lib", "dist"].filter((folder) => existsSync(folder));
  const paths = folders.flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)));
  const hash = createHash("sha256");
  for (const path of ["package.json", "package-lock.json", "tsconfig.json", ...paths.sort()])
    if (statSync(path, { throwIfNoEntry: false })?.isFile()) hash.update(`${path}\0`).update(readFileSync(path));
  return hash.digest("hex");
}

function tsc(project) {
  const { status } = spawnSync(process.execPath, ["node_modules/typescript/bin/tsc", "-p", project], { stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}

/** Declarations that no entry point reaches would be a third of the installed files. */
function removeUnreachableDeclarations() {
  const { files: entryPoints } = JSON.parse(readFileSync(".ci/tsconfig.build.json", "utf8"));
  const reachable = new Set(entryPoints.map((path) => join("dist", ".ci", path.replace(/\.ts$/, ".d.ts"))));
  for (const path of reachable)
    for (const [, imported] of readFileSync(path, "utf8").matchAll(/["'](\.{1,2}\/[^"']+)\.ts["']/g))
      reachable.add(join(dirname(path), `${imported}.d.ts`));
  const files = readdirSync("dist/lib", { recursive: true }).map((name) => join("dist/lib", name));
  for (const path of files) if (path.endsWith(".d.ts") && !reachable.has(path)) rmSync(path);
}
