/**
 * Shared code for `npm run clients`. Each protocol has a file that exports a `section`, which tests third-party programs against real
 * nodes.
 */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { startNode, type RunningNode, type ServeOptions } from "../../lib/server/serve.ts";
import { FETCHED, needPackage } from "../torture/tools.ts";

export interface Section {
  readonly what: string;
  /** Debian packages, each with a command that succeeds if it is installed. */
  readonly debian: Readonly<Record<string, readonly [program: string, ...args: string[]]>>;
  /** npm packages, with versions, that only this section needs. They are installed into a temporary folder. */
  readonly npm: Readonly<Record<string, string>>;
  /** Fetches anything that is not a package. */
  readonly prepare?: () => Promise<void>;
  /** Resolves with true if all checks passed. */
  readonly run: (print: (line: string) => void) => Promise<boolean>;
}

/** Throws, or rejects, when something is missing and cannot be installed. */
export async function prepare({ debian, npm, prepare: more }: Pick<Section, "debian" | "npm" | "prepare">): Promise<void> {
  for (const [name, [program, ...args]] of Object.entries(debian)) needPackage(name, () => spawnSync(program, args).status === 0);
  const missing = Object.entries(npm).filter(([name]) => !existsSync(join(FETCHED, "node_modules", name)));
  if (missing.length > 0) await installFromNpm(missing.map(([name, version]) => `${name}@${version}`));
  await more?.();
}

async function installFromNpm(packages: readonly string[]): Promise<void> {
  await mkdir(FETCHED, { recursive: true });
  if (!existsSync(join(FETCHED, "package.json"))) await writeFile(join(FETCHED, "package.json"), '{ "private": true, "type": "module" }\n');
  const { status, stderr } = spawnSync("npm", ["install", "--ignore-scripts", "--no-audit", "--no-fund", ...packages], {
    cwd: FETCHED,
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(`npm could not install ${packages.join(" ")}: ${stderr.trim().split("\n").at(-1)}`);
}

/** A library that `prepare` has installed. */
export async function load<T>(name: string): Promise<T> {
  const require = createRequire(join(FETCHED, "package.json"));
  return (await import(pathToFileURL(require.resolve(name)).href)) as T;
}

/** By default a single in-memory node on a free port. */
export function startServer(options: Partial<ServeOptions> = {}): Promise<RunningNode> {
  return startNode({ port: 0, peers: [], log: { silent: true }, memory: (options.folder ?? options.storage) === undefined, ...options });
}

/** Only catches a hang: a busy machine is many times slower than an idle one. */
const HANG_MS = 180_000;

/** Asynchronous, because the node runs in this process. On failure, rejects with the end of the program's stderr. */
export async function runProgram(program: string, args: readonly string[], { input = "", env = process.env } = {}): Promise<string> {
  const child = spawn(program, args, { timeout: HANG_MS, env });
  const text = async (stream: AsyncIterable<Buffer>): Promise<string> => {
    const parts: Buffer[] = [];
    for await (const part of stream) parts.push(part);
    return Buffer.concat(parts).toString("utf8");
  };
  const ended = new Promise<number | null>((resolve) => child.on("close", resolve));
  child.stdin.end(input);
  const [stdout, stderr, code] = await Promise.all([text(child.stdout), text(child.stderr), ended]);
  assert.equal(code, 0, stderr.trim().split("\n").slice(-3).join(" "));
  return stdout;
}

export interface Check {
  readonly name: string;
  readonly run: () => Promise<void>;
}

/** Runs the checks in order, and continues after a failure. */
export async function runChecks(checks: readonly Check[], print: (line: string) => void): Promise<boolean> {
  let isFine = true;
  for (const { name, run } of checks) {
    try {
      await run();
      print(`  ✔ ${name}`);
    } catch (error) {
      isFine = false;
      print(`  ✘ ${name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  return isFine;
}
