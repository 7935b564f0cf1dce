/**
 * Prepares a clone: installs missing packages, and bundles changed sources. `--bench` also installs the benchmarks' packages.
 * Plain JavaScript, because it runs before node_modules exists.
 */
import "../cmd/node-version.js";
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { takeLock } from "./lock.mjs";

const ROOT = join(import.meta.dirname, "..");
const STAMP = join(ROOT, "dist/cmd/.sources");
const INPUT_FILES = ["package.json", "package-lock.json", "tsconfig.json"];
/** The development packages that running needs: the bundler, and what it bundles. */
const TOOLS = ["esbuild", "preact"];
/** To npm these are optional. A clone that was copied from another kind of machine has the wrong ones. */
const NATIVE = ["@lmdb/lmdb-", "@esbuild/"].map((start) => `node_modules/${start}${process.platform}-${process.arch}`);
/** Exists while npm runs. */
const UNFINISHED = "node_modules/.concord-unfinished";
const BUNDLE = [".ci/build.mjs", "--running"];
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"];

if (process.argv[1].endsWith("ensure.mjs")) await ensure({ isForRunning: false });

export async function ensure({ isForRunning }) {
  const folders = !isForRunning && process.argv.includes("--bench") ? [ROOT, join(ROOT, "test/bench")] : [ROOT];
  const isBundled = (stamp) => existsSync(STAMP) && readFileSync(STAMP, "utf8") === stamp;
  if (folders.every((folder) => installFlags(folder, isForRunning) === undefined) && isBundled(stampOf())) return;
  try {
    const lock = await takeLock(join(ROOT, "dist/.lock"));
    // The process that held the lock may have done all this.
    for (const folder of folders) await install(folder, isForRunning, lock);
    const stamp = stampOf();
    // In its own process, so that a node does not keep the bundler in memory.
    const problem = isBundled(stamp) ? undefined : await run("bundling the sources", process.execPath, BUNDLE, ROOT, lock);
    if (problem !== undefined) fail(problem, "Correct the error above. If you have changed nothing, delete node_modules and try again.");
    writeFileSync(STAMP, stamp);
    lock.release();
  } catch (error) {
    if (!["EACCES", "EPERM", "EROFS"].includes(error.code)) throw error;
    fail(
      `The first start writes into ${ROOT}, which is read-only for this user.`,
      "Copy the clone to a folder of your own, and start there.",
    );
  }
}

/** Changes with the build's inputs, and with these further folders. */
export function stampOf(...more) {
  const filesIn = (folder) => (existsSync(folder) ? readdirSync(folder, { recursive: true }).map((name) => join(folder, name)) : []);
  const [files, folders] = [INPUT_FILES, ["cmd", "lib", ".ci", ...more]].map((names) => names.map((name) => join(ROOT, name)));
  const times = [...files, ...folders.flatMap(filesIn)].map((path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs);
  return createHash("sha256").update(times.join()).digest("hex");
}

/** Returns the flags for `npm install`, or undefined if nothing is missing. */
function installFlags(folder, isForRunning) {
  const packagesIn = (lockFile) => (existsSync(lockFile) ? JSON.parse(readFileSync(lockFile, "utf8")).packages : {});
  const locked = packagesIn(join(folder, "package-lock.json"));
  const installed = existsSync(join(folder, UNFINISHED)) ? {} : packagesIn(join(folder, "node_modules/.package-lock.json"));
  const isTool = (path) => TOOLS.includes(path.replace("node_modules/", "")) || NATIVE.includes(path);
  // Compares versions, not file times: git and npm write the two lock files in either order.
  const isMissing = ([path, { version, optional, devOptional, peer }]) =>
    installed[path] === undefined
      ? !(optional || devOptional || peer) || NATIVE.includes(path)
      : installed[path].version !== version || !existsSync(join(folder, path));
  const needed = Object.entries(locked).filter(([path, { dev }]) => path !== "" && (!isForRunning || !dev || isTool(path)));
  if (!needed.some(isMissing)) return undefined;
  // --omit=dev would remove the packages of an earlier full installation. NODE_ENV=production makes it the default.
  if (!isForRunning || installed["node_modules/ava"] !== undefined) return ["--include=dev"];
  // --save-prod exempts the tools from --omit=dev.
  return ["--omit=dev", "--save-prod", ...TOOLS.map((name) => `${name}@${locked[`node_modules/${name}`].version}`)];
}

async function install(folder, isForRunning, lock) {
  const flags = installFlags(folder, isForRunning);
  if (flags === undefined) return;
  const [modules, mark] = [join(folder, "node_modules"), join(folder, UNFINISHED)];
  mkdirSync(modules, { recursive: true });
  // npm cannot continue in the folders that it left half renamed.
  const isBroken = existsSync(mark);
  for (const name of readdirSync(modules)) if (isBroken && join(modules, name) !== mark) rmSync(join(modules, name), { recursive: true });
  writeFileSync(mark, "");
  // No install scripts: lmdb and esbuild ship prebuilt binaries, and our own `prepare` would compile the whole package.
  const args = ["install", "--no-save", "--ignore-scripts", "--include=optional", "--loglevel=error", ...flags];
  const problem = await run("installing the packages", "npm", args, folder, lock);
  // After an ordinary failure npm has put everything back.
  rmSync(mark);
  if (problem?.includes("ENOENT")) fail("npm is not installed, and the first start needs it.", "Install the package npm, and try again.");
  if (problem !== undefined) fail(problem, "Check npm's message above, such as for the network, and run the command again.");
}

/** Resolves with the problem, if there is one. A signal ends the child and this process. */
async function run(what, command, args, cwd, lock) {
  if (process.stderr.isTTY || command === "npm") console.error(`${what} …`);
  const shell = command === "npm" && process.platform === "win32";
  const child = spawn(command, args, { cwd, stdio: ["ignore", 2, 2], timeout: 30 * 60_000, shell });
  // After a gentler signal npm would go on for many seconds, behind the user's prompt.
  const kill = () => child.kill("SIGKILL");
  for (const signal of SIGNALS) process.on(signal, kill);
  if (child.pid !== undefined) lock.share(child.pid);
  const [status, signal, error] = await once(child, "exit").catch((cause) => [undefined, null, cause]);
  for (const name of SIGNALS) process.off(name, kill);
  if (child.pid !== undefined) lock.release(child.pid);
  if (signal !== null) fail(`${what} was stopped.`, "Run the command again to start over.", 130);
  return status === 0 ? undefined : `${what} failed: ${error?.message ?? `exit code ${status}`}`;
}

function fail(problem, cure, exitCode = 1) {
  console.error(`${problem}\n${cure}`);
  process.exit(exitCode);
}
