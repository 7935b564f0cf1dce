/** `npm run build`: compiles the package into dist/. */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildBrowserFiles } from "./browser-files.mjs";

const ENTRY_POINTS = ["lib/index", "lib/client/sdk/connect", "lib/client/adapters/keyv", "lib/client/adapters/unstorage"];

rmSync("dist", { recursive: true, force: true });
tsc(".ci/tsconfig.build.json", "--emitDeclarationOnly");
// The declarations keep their comments for editors. The JavaScript is almost a megabyte smaller without them.
tsc(".ci/tsconfig.build.json", "--declaration", "false", "--removeComments", "--noCheck");
// The client and the adapters also ship as CommonJS, because Jest and older bundlers cannot require() ES modules.
tsc(".ci/tsconfig.commonjs.json");
writeFileSync("dist/commonjs/package.json", '{"type":"commonjs"}\n');
removeUnreachableDeclarations();
buildBrowserFiles();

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
  const files = ["dist/cmd", "dist/lib"].flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)));
  for (const path of files) if (path.endsWith(".d.ts") && !reachable.has(path)) rmSync(path);
}
