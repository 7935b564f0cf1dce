/**
 * `npm run build`: compiles the package into dist/.
 *
 * What only talks to a node is there a second time, as CommonJS: Jest, older bundlers and TypeScript's older module resolution cannot load
 * modules with `require()`. A node itself would be too large to be there twice, and needs a Node that can.
 */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const dist = join(root, "dist");
const exported = ["lib/index", "lib/client/sdk/connect", "lib/client/adapters/keyv", "lib/client/adapters/unstorage"];

// What an earlier version had, and this one has not, would be packed as well.
rmSync(dist, { recursive: true, force: true });
compile(".tsconfig.build.json");
compile(".ci/tsconfig.commonjs.json");
writeFileSync(join(dist, "commonjs/package.json"), '{"type":"commonjs"}\n');
keepDeclarations(exported.map((path) => join(dist, `${path}.d.ts`)));
// For pages: GET /client.js (lib/api/http/client-file.ts).
run(".ci/client-file.mjs", "write", join(dist, "client"));
// For people: GET / (lib/api/http/page-route.ts).
run(".ci/page-file.mjs", "write", join(dist, "page/index.html"));

function compile(project) {
  run("node_modules/typescript/bin/tsc", "-p", project);
}

function run(...command) {
  const { status } = spawnSync(process.execPath, command, { cwd: root, stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}

/** Of the types, those that a program can come to see. The others are a third of all files, and of what an installation takes on the disk. */
function keepDeclarations(roots) {
  const kept = new Set(roots);
  for (const path of kept) {
    for (const [, imported] of readFileSync(path, "utf8").matchAll(/["'](\.{1,2}\/[^"']+)\.ts["']/g))
      kept.add(join(dirname(path), `${imported}.d.ts`));
  }
  for (const folder of ["cmd", "lib"]) {
    for (const name of readdirSync(join(dist, folder), { recursive: true })) {
      const path = join(dist, folder, name);
      if (path.endsWith(".d.ts") && !kept.has(path)) rmSync(path);
    }
  }
}
