/** Checks the installed size, and that require() works where it cannot load ES modules, as in Jest. */
import { execFile } from "node:child_process";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import test from "ava";
import { temporaryFolder } from "./support/teardown.ts";

interface Manifest {
  readonly exports: Readonly<Record<string, { readonly require?: { readonly types: string; readonly default: string } }>>;
  readonly typesVersions: { readonly "*": Readonly<Record<string, readonly string[]>> };
}

const run = promisify(execFile);
const manifest = JSON.parse(readFileSync("package.json", "utf8")) as Manifest;

test("the client and the adapters load with require() and have types", async (t) => {
  const folder = await temporaryFolder(t);
  const built = join(folder, "dist/commonjs");
  await run(process.execPath, [
    "node_modules/typescript/bin/tsc",
    "-p",
    ".ci/tsconfig.commonjs.json",
    "--noCheck",
    "false",
    "--outDir",
    built,
  ]);
  writeFileSync(join(built, "package.json"), '{"type":"commonjs"}');
  writeFileSync(join(folder, "package.json"), readFileSync("package.json"));
  const program = `
    const { connect, ClientError } = require("concord/client");
    const names = [require("concord/keyv").KeyvConcord, require("concord/unstorage").concordDriver].map(({ name }) => name);
    const fetch = async () => new Response("[1]", { headers: { "content-type": "application/json", "concord-token": "t" } });
    try { connect("nonsense"); } catch (error) { names.push(error instanceof ClientError); }
    connect({ nodes: ["http://node"], fetch }).get("k").then((value) => console.log(JSON.stringify([...names, value])));`;
  const { stdout, stderr } = await run(process.execPath, ["--no-experimental-require-module", "-e", program], { cwd: folder });
  t.deepEqual([JSON.parse(stdout), stderr], [["KeyvConcord", "concordDriver", true, [1]], ""]);
  for (const name of ["client", "keyv", "unstorage"]) {
    const { types } = manifest.exports[`./${name}`]!.require!;
    t.deepEqual(manifest.typesVersions["*"][name], [types], "older module resolution ignores exports");
    t.regex(readFileSync(join(folder, types), "utf8"), /^export /m);
  }
});

test("the shipped notices cover the Lua engine's modules, interpreter and runtime", (t) => {
  const notices = readFileSync("dist/cmd/redis_lua.THIRD_PARTY_NOTICES.md", "utf8");
  for (const name of ["lua_cjson.c", "Lua 5.1", "Emscripten", "musl libc"])
    t.regex(notices.split(`\n## ${name}\n`)[1] ?? "", /^[^#]*Copyright[^#]*Permission is hereby granted/, name);
});

interface LockedPackage {
  readonly dev?: boolean;
  readonly devOptional?: boolean;
  readonly peer?: boolean;
  readonly engines?: { readonly node?: string };
}

const locked = (JSON.parse(readFileSync("package-lock.json", "utf8")) as { packages: Readonly<Record<string, LockedPackage>> }).packages;

test("every package that is installed with this one accepts its oldest version of Node", (t) => {
  const semver = createRequire(resolve("package.json"))("semver") as {
    minVersion(range: string): object;
    satisfies(version: object, range: string): boolean;
  };
  const oldest = semver.minVersion(locked[""]!.engines!.node!);
  const excluding = Object.keys(locked).filter((path) => !semver.satisfies(oldest, locked[path]!.engines?.node ?? "*"));
  t.deepEqual(
    excluding.filter((path) => locked[path]!.dev !== true),
    [],
  );
});

/** An installation may take 50 MB, of which the package's own files take 9. */
const LIBRARIES_MB_MAX = 41;

test("the installed dependencies fit the size limit", (t) => {
  const folders = Object.entries(locked).flatMap(([path, { dev, devOptional, peer }]) =>
    path === "" || dev === true || devOptional === true || peer === true || !existsSync(path) ? [] : [path],
  );
  const bytesIn = (folder: string): number =>
    readdirSync(folder, { withFileTypes: true })
      .filter(({ name }) => name !== "node_modules")
      .map((entry) => (entry.isDirectory() ? bytesIn(join(folder, entry.name)) : statSync(join(folder, entry.name)).size))
      .reduce((sum, bytes) => sum + bytes, 0);
  const megabytes = folders.reduce((sum, folder) => sum + bytesIn(folder), 0) / 1e6;
  t.true(folders.length > 20);
  t.true(megabytes < LIBRARIES_MB_MAX, `${megabytes.toFixed(1)} MB, the largest being ${largest(folders, bytesIn)}`);
});

function largest(folders: readonly string[], bytesIn: (folder: string) => number): string {
  return folders
    .toSorted((a, b) => bytesIn(b) - bytesIn(a))
    .slice(0, 5)
    .join(", ");
}
