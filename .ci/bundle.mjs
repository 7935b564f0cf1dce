/** Bundles the `concord` command and the tests with esbuild. Node loads a few large modules much faster than 600 small ones. */
import { appendFileSync, copyFileSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";

const OPTIONS = {
  bundle: true,
  splitting: true,
  packages: "external",
  platform: "node",
  format: "esm",
  target: "node20.19",
  sourcemap: true,
  sourcesContent: false,
  logLevel: "warning",
};

/** The modules that tests start or import in another process (`moduleUrl` in test/support/launch.ts). */
const TEST_SCRIPTS = [
  "cmd/main.ts",
  "lib/index.ts",
  "lib/client/sdk/connect.ts",
  "lib/client/adapters/keyv.ts",
  "lib/client/adapters/unstorage.ts",
  "lib/net/mqtt/packages.ts",
  "test/**/*-child.ts",
  "test/sim/mutants.ts",
  "test/torture/agree/plants.ts",
  "test/torture/main.ts",
  "test/torture/tools.ts",
];

/** The Lua engine contains these, but its notices omit them. All have the MIT license. */
const UNLISTED_IN_ENGINE = {
  "Lua 5.1": "Copyright (C) 1994-2012 Lua.org, PUC-Rio.",
  Emscripten: "Copyright (c) 2010-2014 Emscripten authors, see AUTHORS file.",
  "musl libc": "Copyright © 2005-2020 Rich Felker, et al.",
};

/** All files land in one folder, so a module finds the Lua worker and the wire cutter beside itself, as it does in the sources. */
export function bundleCommand() {
  const entryPoints = { main: "cmd/bin.ts", "wire-cutter": "cmd/commands/up/wire-cutter.ts" };
  return Promise.all([build({ ...OPTIONS, entryPoints, outdir: "dist/cmd", minifyWhitespace: true }), bundleLuaWorker("dist/cmd")]);
}

/** One module per source file, so that stack traces are readable without source maps. */
export function compileLibrary() {
  const names = readdirSync("lib", { recursive: true }).filter((name) => /^(?!web\b).*(?<!\.d)\.ts$/.test(name));
  const toJavaScript = ({ kind, path }) => (kind === "entry-point" ? undefined : { path: path.replace(/\.ts$/, ".js"), external: true });
  const plugins = [{ name: "keep-imports", setup: (plugin) => plugin.onResolve({ filter: /\.ts$/ }, toJavaScript) }];
  const entryPoints = names.map((name) => join("lib", name));
  return build({ ...OPTIONS, entryPoints, plugins, outdir: "dist/lib", splitting: false, sourcemap: false });
}

/**
 * The Lua engine runs on Node 20 but declares Node 22, so as a dependency it would fail an installation with --engine-strict. It ships
 * inside the worker instead, and loads its WebAssembly from the worker's folder.
 */
export async function bundleLuaWorker(outdir) {
  const engine = "./node_modules/lua-redis-wasm";
  const alias = { "lua-redis-wasm": `${engine}/dist/index.node.mjs` };
  await build({
    ...OPTIONS,
    entryPoints: ["lib/api/commands/scripting/worker.ts"],
    alias,
    outdir,
    splitting: false,
    minifyWhitespace: true,
  });
  for (const name of ["redis_lua.mjs", "redis_lua.wasm"]) copyFileSync(join(engine, "dist", name), join(outdir, name));
  for (const name of ["LICENSE", "THIRD_PARTY_NOTICES.md"]) copyFileSync(join(engine, name), join(outdir, `redis_lua.${name}`));
  const mit = /Permission is hereby granted[^]*/.exec(readFileSync("LICENSE", "utf8"))[0];
  for (const [name, copyright] of Object.entries(UNLISTED_IN_ENGINE))
    appendFileSync(join(outdir, "redis_lua.THIRD_PARTY_NOTICES.md"), `\n## ${name}\n\n${copyright}\n\n${mit}`);
}

/** Returns the imports of each module. Nodes that run inside a test use the Lua worker of the bundled command. */
export async function bundleTests(files) {
  const define = { "import.meta.url": JSON.stringify(pathToFileURL(resolve("dist/cmd/main.js"))) };
  const options = { ...OPTIONS, define, chunkNames: "chunks/[name]-[hash]" };
  const [{ metafile }] = await Promise.all([
    build({ ...options, entryPoints: files, metafile: true, outbase: "test", outdir: "dist/test" }),
    build({ ...options, entryPoints: TEST_SCRIPTS, outbase: ".", outdir: "dist/scripts" }),
  ]);
  return metafile.inputs;
}
