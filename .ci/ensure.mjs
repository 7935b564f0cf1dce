/**
 * Prepares a clone: installs missing dependencies and builds outdated browser files. `--bench` also installs the benchmarks' packages.
 * Plain JavaScript, because it runs before node_modules exists.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

install(".");
if (process.argv.includes("--bench")) install("test/bench");
if (lastChangeIn(["lib/web", "lib/client/sdk", "lib/core"]) > modifiedMs("dist/page/index.html")) {
  console.error("building the page …");
  (await import("./browser-files.mjs")).buildBrowserFiles();
}

/** Compares versions, not file times: git and npm write the two lock files in either order. */
function install(folder) {
  const installed = packagesIn(join(folder, "node_modules/.package-lock.json"));
  const isMissing = ([path, { version, optional, devOptional, peer }]) =>
    installed[path] === undefined
      ? !(optional || devOptional || peer)
      : installed[path].version !== version || !existsSync(join(folder, path));
  const locked = Object.entries(packagesIn(join(folder, "package-lock.json"))).filter(([path]) => path !== "");
  const missing = locked.filter(isMissing);
  if (missing.length === 0) return;
  console.error(`installing ${missing.length} ${missing.length === 1 ? "package" : "packages"}, which can take a minute …`);
  // No install scripts: lmdb and esbuild ship prebuilt binaries, and our own `prepare` would compile the whole package.
  const args = [existsSync(join(folder, "node_modules")) ? "install" : "ci", "--ignore-scripts", "--loglevel=error"];
  const { status, error } = spawnSync("npm", args, {
    cwd: folder,
    stdio: ["ignore", 2, 2],
    timeout: 30 * 60_000,
    shell: process.platform === "win32",
  });
  if (status === 0) return;
  console.error(`npm ${args[0]} failed: ${error?.message ?? `exit code ${status}`}`);
  process.exit(1);
}

function packagesIn(lockFile) {
  return existsSync(lockFile) ? JSON.parse(readFileSync(lockFile, "utf8")).packages : {};
}

function lastChangeIn(folders) {
  return Math.max(...folders.flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => modifiedMs(join(folder, name)))));
}

function modifiedMs(path) {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
}
