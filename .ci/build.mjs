/** `npm run build`: compiles the package into dist/. */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildBrowserFiles } from "./browser-files.mjs";
import { bundleCommand, bundleLuaWorker } from "./bundle.mjs";

const ENTRY_POINTS = ["lib/index", "lib/client/sdk/connect", "lib/client/adapters/keyv", "lib/client/adapters/unstorage"];

const STAMP = "node_modules/.concord-build";

// npm runs `prepare` twice for an installation from git: when it installs the clone's dependencies, and when it packs the clone.
if (existsSync(STAMP) && readFileSync(STAMP, "utf8") === fingerprint()) {
  console.error("dist/ is up to date");
  process.exit(0);
}
console.error("building dist/");
rmSync("dist", { recursive: true, force: true });
tsc(".ci/tsconfig.build.json", "--emitDeclarationOnly");
// The declarations keep their comments for editors. The JavaScript is almost a megabyte smaller without them.
tsc(".ci/tsconfig.build.json", "--declaration", "false", "--removeComments", "--noCheck");
await bundleCommand();
await bundleLuaWorker("dist/lib/api/commands/scripting");
// The client and the adapters also ship as CommonJS, because Jest and older bundlers cannot require() ES modules.
tsc(".ci/tsconfig.commonjs.json");
writeFileSync("dist/commonjs/package.json", '{"type":"commonjs"}\n');
removeUnreachableDeclarations();
buildBrowserFiles();
writeFileSync(STAMP, fingerprint());

/** A hash of the build's inputs and of dist/ itself, into which `npm test` also compiles. */
function fingerprint() {
  const folders = [".ci", "cmd", "lib", "dist"].filter((folder) => existsSync(folder));
  const paths = folders.flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)));
  const hash = createHash("sha256");
  for (const path of ["package.json", "package-lock.json", "tsconfig.json", ...paths.sort()])
    if (statSync(path, { throwIfNoEntry: false })?.isFile()) hash.update(`${path}\0`).update(readFileSync(path));
  return hash.digest("hex");
}

function tsc(project, ...flags) {
  const { status } = spawnSync(process.execPath, ["node_modules/typescript/bin/tsc", "-p", project, ...flags], { stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}

/** Declarations that no entry point reaches would be a third of the installed files. */
function removeUnreachableDeclarations() {
  const reachable = new Set(ENTRY_POINTS.map((path) => join("dist", `${path}.d.ts`)));
  for (const path of reachable)
    for (const [, imported] of readFileSync(path, "utf8").matchAll(/["'](\.{1,2}\/[^"']+)\.ts["']/g))
      reachable.add(join(dirname(path), `${imported}.d.ts`));
  const files = readdirSync("dist/lib", { recursive: true }).map((name) => join("dist/lib", name));
  for (const path of files) if (path.endsWith(".d.ts") && !reachable.has(path)) rmSync(path);
}
