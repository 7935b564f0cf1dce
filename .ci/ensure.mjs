/**
 * Prepares a clone: installs missing packages, and bundles changed sources. `--bench` also installs the benchmarks' packages.
 * Plain JavaScript, because it runs before node_modules exists.
 */
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const ROOT = join(import.meta.dirname, "..");
const STAMP = join(ROOT, "dist/cmd/.sources");
const INPUT_FILES = ["package.json", "package-lock.json", "tsconfig.json"];
/** The development packages that running needs: the bundler, what it bundles, and the loader for the lessons' programs. */
const TOOLS = ["esbuild", "lua-redis-wasm", "preact", "tsx"];

if (process.argv[1].endsWith("ensure.mjs")) ensure({ isForRunning: false });

export function ensure({ isForRunning }) {
  install(ROOT, isForRunning);
  if (!isForRunning && process.argv.includes("--bench")) install(join(ROOT, "test/bench"), false);
  const stamp = stampOf();
  if (existsSync(STAMP) && readFileSync(STAMP, "utf8") === stamp) return;
  // In its own process, so that a node does not keep the bundler in memory.
  run("bundling the sources", process.execPath, [".ci/build.mjs", "--running"], ROOT);
  writeFileSync(STAMP, stamp);
}

/** Changes with the build's inputs, and with these further folders. */
export function stampOf(...more) {
  const filesIn = (folder) => (existsSync(folder) ? readdirSync(folder, { recursive: true }).map((name) => join(folder, name)) : []);
  const [files, folders] = [INPUT_FILES, ["cmd", "lib", ".ci", ...more]].map((names) => names.map((name) => join(ROOT, name)));
  const times = [...files, ...folders.flatMap(filesIn)].map((path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs);
  return hash("sha256", times.join());
}

/** Compares versions, not file times: git and npm write the two lock files in either order. */
function install(folder, isForRunning) {
  const packagesIn = (lockFile) => (existsSync(lockFile) ? JSON.parse(readFileSync(lockFile, "utf8")).packages : {});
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
