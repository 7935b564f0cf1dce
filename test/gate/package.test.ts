/** Builds the package. Checks its types, the installed size, and that require() works where it cannot load ES modules, as in Jest. */
import { execFile, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { promisify } from "node:util";
import test from "ava";
import { compared } from "../support/explained.ts";

interface Manifest {
  readonly exports: Readonly<Record<string, { readonly require?: { readonly types: string; readonly default: string } }>>;
  readonly typesVersions: { readonly "*": Readonly<Record<string, readonly string[]>> };
}

const run = promisify(execFile);
const manifest = JSON.parse(readFileSync("package.json", "utf8")) as Manifest;

const copy = mkdtempSync(join(tmpdir(), "concord-package-"));

// In a copy, because a build empties dist/, from which other tests run.
test.before("build", async () => {
  for (const name of [".ci", "cmd", "lib", "LICENSE", "package.json", "package-lock.json", "tsconfig.json"])
    cpSync(name, join(copy, name), { recursive: true });
  symlinkSync(resolve("node_modules"), join(copy, "node_modules"), "junction");
  await run(process.execPath, [".ci/build.mjs"], { cwd: copy });
});

test.after.always(() => rmSync(copy, { recursive: true }));

/** The compiler's messages about a file in the package's folder. */
function problemsOf(name: string, text: string, module: "preserve" | "node16"): string {
  writeFileSync(join(copy, name), text);
  const compilerOptions = { strict: true, noEmit: true, target: "es2022", lib: ["es2022", "dom"], types: [], module };
  const project = join(copy, `${name}.json`);
  writeFileSync(project, JSON.stringify({ compilerOptions, files: [name] }));
  const { stdout, stderr } = spawnSync(process.execPath, ["node_modules/typescript/bin/tsc", "-p", project], { encoding: "utf8" });
  return stdout + stderr;
}

const PROGRAM = `
import { connect, type Connection, type Mirror } from "./client.js";
const store: Connection = connect(location.origin);
const flags: Mirror<boolean> = store.mirror<boolean>({ prefix: "flag/" });
export const isOn: boolean | undefined = flags.get("flag/a");
// @ts-expect-error -- read-only
flags.set("flag/a", true);
const typed = connect<{ list: string[]; user: { name: string; age?: number } }>("http://localhost:8001");
await typed.add("list", ["tea"]);
await typed.patch("user", { age: undefined });
// @ts-expect-error -- not an element of the set
await typed.add("list", [1]);
// @ts-expect-error -- not a property of the object
await typed.patch("user", { town: "London" });
`;

test("a node of the package runs scripts, and serves a /client.d.ts that compiles on its own", async (t) => {
  const program = `
    const node = await (await import("concord")).createNode({ memory: true });
    console.log("//", String(await node.command("EVAL 'return 6 * 7' 0")));
    console.log(await (await node.fetch(new Request("http://localhost/client.d.ts"))).text());
    await node.stop();`;
  writeFileSync(join(copy, "node.js"), program);
  const { stdout } = await run(process.execPath, ["node.js"], { cwd: copy });
  t.regex(stdout, /^\/\/ .*42\n/);
  writeFileSync(join(copy, "client.d.ts"), stdout);
  t.is(problemsOf("page.ts", PROGRAM, "preserve"), "");
});

test("the client and the adapters load with require() and have types", async (t) => {
  const typed = 'import { connect } from "concord/client"; export const value: Promise<string | undefined> = connect("").get<string>("k");';
  t.is(problemsOf("program.cts", typed, "node16"), "");
  const program = `
    const { connect, ClientError } = require("concord/client");
    const names = [require("concord/keyv").KeyvConcord, require("concord/unstorage").concordDriver, require("concord/unstorage").default].map(({ name }) => name);
    const fetch = async () => new Response("[1]", { headers: { "content-type": "application/json", "concord-token": "t" } });
    try { connect("nonsense"); } catch (error) { names.push(error instanceof ClientError); }
    connect({ nodes: ["http://node"], fetch }).get("k").then((value) => console.log(JSON.stringify([...names, value])));`;
  const { stdout, stderr } = await run(process.execPath, ["--no-experimental-require-module", "-e", program], { cwd: copy });
  t.deepEqual([JSON.parse(stdout), stderr], [["KeyvConcord", "concordDriver", "concordDriver", true, [1]], ""]);
  for (const name of ["client", "keyv", "unstorage"]) {
    const { types } = manifest.exports[`./${name}`]!.require!;
    t.deepEqual(manifest.typesVersions["*"][name], [types], "older module resolution ignores exports");
    t.regex(readFileSync(join(copy, types), "utf8"), /^export /m);
  }
});

test("a clone's command bundles the sources again after an edit, and only then", async (t) => {
  const help = async (): Promise<string> => (await run(process.execPath, [join(copy, "cmd/concord"), "--help"])).stdout;
  const bundledMs = (): number => statSync(join(copy, "dist/cmd/main.js")).mtimeMs;
  t.notRegex(await help(), /an edited line/);
  const before = bundledMs();
  await help();
  t.is(bundledMs(), before);
  const source = join(copy, "cmd/main.ts");
  writeFileSync(source, readFileSync(source, "utf8").replace("print the version", "an edited line"));
  t.regex(await help(), /an edited line/);
});

interface LockedPackage {
  readonly dev?: boolean;
  readonly dependencies?: object;
  readonly optionalDependencies?: object;
  readonly peerDependencies?: object;
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>;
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

/** The lock file's flags cannot tell this: they count the native compiler, because TypeScript is an optional peer of valibot. */
function installedWithPackage(): string[] {
  const reached = new Set([""]);
  for (const path of reached) {
    const { dependencies, optionalDependencies, peerDependencies = {}, peerDependenciesMeta = {} } = locked[path]!;
    const peers = Object.keys(peerDependencies).filter((name) => peerDependenciesMeta[name]?.optional !== true);
    for (const name of [...Object.keys({ ...dependencies, ...optionalDependencies }), ...peers]) reached.add(resolveLocked(path, name));
  }
  return [...reached].slice(1);
}

function resolveLocked(from: string, name: string): string {
  const path = join(from, "node_modules", name);
  return path in locked || from === "." ? path : resolveLocked(dirname(from), name);
}

/** An installation may take 50 MB, of which the package's own files take 9. */
const LIBRARIES_MB_MAX = 41;

test("the installed dependencies fit the size limit", (t) => {
  const folders = installedWithPackage().filter((path) => existsSync(path));
  const bytesIn = (folder: string): number =>
    readdirSync(folder, { withFileTypes: true })
      .filter(({ name }) => name !== "node_modules")
      .map((entry) => (entry.isDirectory() ? bytesIn(join(folder, entry.name)) : statSync(join(folder, entry.name)).size))
      .reduce((sum, bytes) => sum + bytes, 0);
  const megabytes = folders.reduce((sum, folder) => sum + bytesIn(folder), 0) / 1e6;
  t.true(...compared(folders.length, ">", 20));
  t.true(megabytes < LIBRARIES_MB_MAX, `${megabytes.toFixed(1)} MB, the largest being ${largest(folders, bytesIn)}`);
});

function largest(folders: readonly string[], bytesIn: (folder: string) => number): string {
  return folders
    .toSorted((a, b) => bytesIn(b) - bytesIn(a))
    .slice(0, 5)
    .join(", ");
}
