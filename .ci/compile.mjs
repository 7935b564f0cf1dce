/**
 * Compiles for `npm test`, in two seconds: every source by itself, for typescript.mjs, and the program in one file, for the tests that start it some hundreds of
 * times: it loads in a quarter of the time that its modules take. Types are checked elsewhere (.oxlintrc.json).
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build, transform } from "esbuild";

const root = fileURLToPath(new URL("..", import.meta.url));
const LMDB = createRequire(import.meta.url).resolve("lmdb");
const target = "es2023";
const tsconfigRaw = { compilerOptions: { target, verbatimModuleSyntax: true } };

/** `program`: a folder of `folder`, as deep as those of the sources: the program finds .ci from there, as in a clone. */
export async function compile(folder, program) {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  // From it the program learns its version, and that its files are modules.
  copyFileSync(join(root, "package.json"), join(folder, "package.json"));
  symlinkSync(join(root, ".ci"), join(folder, ".ci"), "junction");
  const sources = ["cmd", "lib", "test", "examples"].flatMap((part) =>
    readdirSync(join(root, part), { recursive: true }).map((name) => join(part, name)),
  );
  // The tests themselves are compiled with their processes (test-processes.mjs).
  const needed = sources.filter((path) => /(?<!\.test)\.ts$/.test(path));
  await Promise.all([buildProgram(join(folder, program)), ...needed.map((path) => compileFile(path, folder))]);
}

/** The map leads to the source by its whole path, because modules bear the names of their sources. */
async function compileFile(path, folder) {
  const sourcefile = pathToFileURL(join(root, path)).href;
  const { code } = await transform(readFileSync(join(root, path), "utf8"), {
    loader: "ts",
    target,
    tsconfigRaw,
    sourcefile,
    sourcemap: "inline",
    sourcesContent: false,
  });
  const compiled = join(folder, path.replace(/\.ts$/, ".js"));
  mkdirSync(dirname(compiled), { recursive: true });
  writeFileSync(compiled, code);
}

/** One file, because V8 can keep what it has compiled of a script, and then need not compile it in each process (program.cjs). */
async function buildProgram(outdir) {
  const { peerDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  // Some may be missing, and the last is the package itself.
  const external = [...Object.keys(peerDependencies), "concord/package.json"];
  const common = { absWorkingDir: root, outdir, entryNames: "[name]", logLevel: "error", bundle: true, platform: "node", target, external };
  await build({
    ...{ ...common, entryPoints: ["cmd/main.ts"], format: "cjs", outExtension: { ".js": ".cjs" }, plugins: [smallUndici, lmdbAtHome] },
    // It looks for other files beside a module of its own.
    define: { "import.meta.url": "moduleUrl" },
    banner: { js: 'const moduleUrl = require("node:url").pathToFileURL(`${__dirname}/main.js`).href;' },
  });
  // A script that comes from V8's cache cannot import; program.cjs can, and does it for this one.
  const main = join(outdir, "main.cjs");
  const text = readFileSync(main, "utf8").replaceAll(/(?<=await |=> )import\(/g, "importModule(");
  // In the first line, so that the numbers of all lines stay.
  const head = "(function (exports, require, module, __filename, __dirname, importModule) {";
  writeFileSync(join(outdir, "main.function"), `${head} ${text.replace(/^#!.*/, "")}\n})`);
  await build({ ...common, entryPoints: ["cmd/commands/up/wire-cutter.ts"], format: "esm" });
  // The child that looks at a data file finds it there (lib/storage/lmdb/probe-child.ts).
  await build({ ...common, entryPoints: [LMDB], outdir: join(outdir, "node_modules/lmdb"), format: "cjs", plugins: [lmdbAtHome] });
  copyFileSync(new URL("program.cjs", import.meta.url), join(outdir, "program.cjs"));
  await keepCompiled(join(outdir, "program.cjs"));
}

/** Of undici the program uses the pool. All the rest takes a tenth of a node's start. */
const smallUndici = {
  name: "small undici",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^undici$/ }, () => ({ path: "undici", namespace: "small" }));
    onLoad({ filter: /./, namespace: "small" }, () => ({
      resolveDir: root,
      contents: `
        import methods from "undici/lib/api/index.js";
        import Dispatcher from "undici/lib/dispatcher/dispatcher.js";
        Object.assign(Dispatcher.prototype, methods);
        export { default as buildConnector } from "undici/lib/core/connect.js";
        export { default as Pool } from "undici/lib/dispatcher/pool.js";`,
    }));
  },
};

/** lmdb looks for its binary beside its own file. The binary of msgpackr it never needs here, where all is bytes. */
const lmdbAtHome = {
  name: "lmdb at home",
  setup({ onResolve, onLoad, initialOptions }) {
    initialOptions.define = { ...initialOptions.define, "process.env.MSGPACKR_NATIVE_ACCELERATION_DISABLED": '"true"' };
    onResolve({ filter: /^lmdb$/ }, () => ({ path: LMDB }));
    onLoad({ filter: /lmdb.dist.index\.cjs$/ }, () => ({
      contents: readFileSync(LMDB, "utf8").replaceAll("__filename", JSON.stringify(LMDB)),
    }));
  },
};

/** A node that takes writes, and fills a peer, has compiled most of what others will need. */
async function keepCompiled(program) {
  const folder = mkdtempSync(join(tmpdir(), "concord-compile-"));
  const node = spawn(process.execPath, [program, "serve", "--port=0", "--peers=", `--data=${folder}`], {
    env: { ...process.env, KEEP_COMPILED: "yes" },
    stdio: ["ignore", "pipe", "inherit"],
  });
  const ended = once(node, "close");
  let output = "";
  for await (const chunk of node.stdout) {
    output += chunk;
    const [url] = /http:\S+(?=,)/.exec(output) ?? [];
    if (url === undefined) continue;
    await fetch(`${url}/store`, { method: "POST", body: '{"key":"a","value":1}' });
    await exercise(program, url).finally(() => node.kill("SIGTERM"));
    break;
  }
  const [code] = await ended;
  rmSync(folder, { recursive: true, force: true });
  if (code !== 0) throw new Error(`the compiled program does not run: ${output}`);
}

async function exercise(program, url) {
  const peer = spawn(process.execPath, [program.replace(/program\.cjs$/, "main.cjs"), "serve", "--port=0", `--peers=${url}`, "--memory"], {
    stdio: ["ignore", "pipe", "inherit"],
    timeout: 10_000,
  });
  try {
    let output = "";
    for await (const chunk of peer.stdout) if ((output += chunk).includes("All peers are up")) break;
    const [other] = /http:\S+(?=,)/.exec(output) ?? [url];
    for (const at of [other, url]) await fetch(`${at}/v1/kv/b`, { method: "PUT", body: "2" });
    await fetch(`${url}/repair`, { method: "POST" });
    for (const path of ["v1/kv/b", "v1/kv", "store/key?key=a", "store/hash", "status"]) await (await fetch(`${url}/${path}`)).text();
    await fetch(`${url}/v1/kv/b`, { method: "DELETE" });
  } finally {
    peer.kill("SIGKILL");
  }
}
