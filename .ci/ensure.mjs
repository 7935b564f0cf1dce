/**
 * Prepares a clone: installs missing packages, and bundles changed sources. `--bench` also installs the benchmarks' packages.
 * Plain JavaScript, because it runs before node_modules exists.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const ROOT = join(import.meta.dirname, "..");
const STAMP = join(ROOT, "dist/cmd/.sources");
/** The development packages that running needs: the bundler, what it bundles, and the loader for the lessons' programs. */
const TOOLS = ["esbuild", "lua-redis-wasm", "preact", "tsx"];

if (process.argv[1].endsWith("ensure.mjs")) {
  ensure({ isForRunning: false });
  if (process.argv.includes("--bench")) install(join(ROOT, "test/bench"), false);
}

export function ensure({ isForRunning }) {
  install(ROOT, isForRunning);
  const sources = ["cmd", "lib", ".ci"].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true }).map((name) => join(folder, name)),
  );
  const times = ["package.json", "package-lock.json", ...sources].map(
    (path) => statSync(join(ROOT, path), { throwIfNoEntry: false })?.mtimeMs,
  );
  const stamp = String(times.reduce((sum, ms = 0) => sum + BigInt(Math.round(ms)), 0n));
  if (existsSync(STAMP) && readFileSync(STAMP, "utf8") === stamp) return;
  // In its own process, so that a node does not keep the bundler in memory.
  run("bundling the sources", process.execPath, [".ci/build.mjs", "--running"], ROOT);
  writeFileSync(STAMP, stamp);
}

/** Compares versions, not file times: git and npm write the two lock files in either order. */
function install(folder, isForRunning) {
  const [locked, installed] = ["package-lock.json", "node_modules/.package-lock.json"].map((path) => packagesIn(join(folder, path)));
  const isTool = (path) => TOOLS.includes(path.replace("node_modules/", ""));
  const isMissing = ([path, { version, optional, devOptional, peer }]) =>
    installed[path] === undefined
      ? !(optional || devOptional || peer)
      : installed[path].version !== version || !existsSync(join(folder, path));
  const needed = Object.entries(locked).filter(([path, { dev }]) => path !== "" && (!isForRunning || !dev || isTool(path)));
  if (!needed.some(isMissing)) return;
  // --omit=dev would remove the packages of an earlier full installation. --save-prod exempts the tools from it.
  const tools = () => TOOLS.map((name) => `${name}@${locked[`node_modules/${name}`].version}`);
  const only = isForRunning && installed["node_modules/ava"] === undefined ? ["--omit=dev", "--save-prod", ...tools()] : [];
  // No install scripts: lmdb and esbuild ship prebuilt binaries, and our own `prepare` would compile the whole package.
  run("installing the packages", "npm", ["install", "--no-save", "--ignore-scripts", "--loglevel=error", ...only], folder);
}

function run(what, command, args, cwd) {
  if (process.stderr.isTTY || command === "npm") console.error(`${what} …`);
  const shell = command === "npm" && process.platform === "win32";
  const { status, error } = spawnSync(command, args, { cwd, stdio: ["ignore", 2, 2], timeout: 30 * 60_000, shell });
  if (status === 0) return;
  console.error(`${what} failed: ${error?.message ?? `exit code ${status}`}`);
  process.exit(1);
}

function packagesIn(lockFile) {
  return existsSync(lockFile) ? JSON.parse(readFileSync(lockFile, "utf8")).packages : {};
}
