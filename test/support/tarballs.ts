/** Makes tarballs as `npm pack` does, and runs npm as a user would. */
import { execFile } from "node:child_process";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "./launch.ts";
import { plainEnvironment } from "./processes.ts";

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>;
}

const manifestIn = (folder: string) => JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as Manifest;

/** Resolves with the output. */
export async function runWithRegistry(program: string, args: readonly string[], cwd: string): Promise<string> {
  const inherited = Object.entries(plainEnvironment()).filter(([name]) => !/^npm_(?:package|lifecycle|config_local_prefix)/.test(name));
  const own = { PATH: dirname(process.execPath) + delimiter + process.env["PATH"], NODE_EXTRA_CA_CERTS: process.env["INSTALL_CA_CERTS"] };
  return (await promisify(execFile)(program, args, { cwd, env: { ...Object.fromEntries(inherited), ...own } })).stdout;
}

async function pack(folder: string): Promise<string> {
  return join(folder, (await runWithRegistry("npm", ["pack", "--silent"], folder)).trim());
}

/** Builds in a new folder, because a build replaces dist/. Resolves with the tarball's path. */
export function packCheckout(folder: string): Promise<string> {
  for (const name of [".ci", "cmd", "lib", "LICENSE", "package.json", "package-lock.json", "tsconfig.json"])
    cpSync(join(ROOT, name), join(folder, name), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"), "junction");
  return pack(folder);
}

/** `folder` has the recorded program of a release (test/released). It gets today's dependencies. */
export function packRecorded(folder: string): Promise<string> {
  const { dependencies } = manifestIn(ROOT);
  writeFileSync(join(folder, "bin.js"), '#!/usr/bin/env node\nimport "reflect-metadata";\nimport "./main.js";\n');
  writeFileSync(join(folder, "package.json"), JSON.stringify({ ...manifestIn(folder), bin: { concord: "bin.js" }, dependencies }));
  return pack(folder);
}
