/** Bundles the `concord` command and the tests with esbuild. Node loads a few large modules much faster than 600 small ones. */
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";

const OPTIONS = {
  bundle: true,
  splitting: true,
  packages: "external",
  platform: "node",
  format: "esm",
  target: "node26",
  sourcemap: true,
  sourcesContent: false,
  logLevel: "warning",
};

/**
 * esbuild makes a chunk for each set of entries that share code, and has no option to group chunks. If every mode of a node
 * (lib/server/modes.ts) appears to need serve.ts, which is loaded before it anyway, a node starts from a third fewer files.
 */
const FEWER_CHUNKS = {
  name: "fewer-chunks",
  setup(plugin) {
    const load = ({ path }) => ({ contents: `${readFileSync(path, "utf8")}import "../serve.ts";`, loader: "ts" });
    plugin.onLoad({ filter: /lib.server.\w+.mode\.ts$/ }, load);
  },
};

const AVA = resolve("test/support/ava.ts");

/** The modules that tests start or import in another process (`moduleUrl` in test/support/launch.ts). */
const TEST_SCRIPTS = [
  "cmd/main.ts",
  "lib/index.ts",
  "lib/client/sdk/connect.ts",
  "lib/client/adapters/keyv.ts",
  "lib/client/adapters/unstorage.ts",
  "lib/net/mqtt/packages.ts",
  "test/**/*-child.ts",
  "test/torture/agree/plants.ts",
  "test/torture/main.ts",
  "test/torture/tools.ts",
];

/** Replaces the file at once, because other processes may be starting from it. */
export function save(path, contents) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(`${path}.${process.pid}`, contents, { mode: path.endsWith("main.js") ? 0o777 : 0o666 });
  renameSync(`${path}.${process.pid}`, path);
}

/** All files land in one folder, so a module finds the Lua worker and the wire cutter beside itself, as it does in the sources. */
export async function bundleCommand() {
  const options = { ...OPTIONS, outdir: "dist/cmd", minifyWhitespace: true, write: false };
  const entryPoints = {
    main: "cmd/bin.ts",
    "wire-cutter": "cmd/commands/up/wire-cutter.ts",
    "seed-player": "cmd/commands/simulate/seed-player.ts",
  };
  const results = await Promise.all([
    build({ ...options, entryPoints, plugins: [FEWER_CHUNKS] }),
    build({ ...options, entryPoints: ["lib/api/commands/scripting/worker.ts"], splitting: false }),
  ]);
  for (const { path, contents } of results.flatMap(({ outputFiles }) => outputFiles)) save(path, contents);
}

export function compileLibrary() {
  const paths = readdirSync("lib", { recursive: true }).map((name) => join("lib", name));
  const sources = paths.filter((path) => /^lib.(?!web\b).*(?<!\.d)\.ts$/.test(path));
  return compileEach(sources, { outdir: "dist/lib" });
}

/** Jest and older bundlers cannot require() ES modules. */
export async function compileCommonJs(entryPoints) {
  await compileEach(Object.keys(await importsOf(entryPoints)), { outdir: "dist/commonjs", format: "cjs" });
  save("dist/commonjs/package.json", '{"type":"commonjs"}\n');
}

/** One module per source file, so that stack traces are readable without source maps. */
function compileEach(entryPoints, options) {
  const toJavaScript = ({ kind, path }) => (kind === "entry-point" ? undefined : { path: path.replace(/\.ts$/, ".js"), external: true });
  const plugins = [{ name: "keep-imports", setup: (plugin) => plugin.onResolve({ filter: /\.ts$/ }, toJavaScript) }];
  return build({ ...OPTIONS, entryPoints, plugins, outbase: "lib", splitting: false, sourcemap: false, ...options });
}

/** The imports of each module that the files reach. */
export async function importsOf(files) {
  const stdin = { contents: files.map((file) => `import ${JSON.stringify(`./${file}`)};`).join(""), resolveDir: "." };
  const { metafile } = await build({ ...OPTIONS, stdin, splitting: false, sourcemap: false, write: false, metafile: true });
  return Object.fromEntries(Object.entries(metafile.inputs).filter(([path]) => path !== "<stdin>"));
}

/**
 * Each of the `groups` is a list of test files, and becomes one file for ava. Returns their paths. The files get test/support/ava.ts in
 * place of ava. Nodes that run inside a test use the Lua worker of the bundled command.
 */
export async function bundleTests(groups) {
  const paths = groups.map((files, at) => `dist/${files.length > 1 ? `test/${at}.test.js` : files[0].replace(/\.ts$/, ".js")}`);
  // With a suffix, a file that another test imports is still bundled here, and not in a chunk that would load before its name is set.
  const importOf = (file) => `import "data:text/javascript,globalThis.testFile='${file}'"; import "./${file}?";`;
  const setup = (plugin) => {
    plugin.onResolve({ filter: /^\d+$/ }, ({ path }) => ({ path, namespace: "group" }));
    plugin.onLoad({ filter: /./, namespace: "group" }, ({ path }) => ({ contents: groups[path].map(importOf).join(""), resolveDir: "." }));
    plugin.onResolve({ filter: /^ava$/ }, ({ importer }) => (importer === AVA ? undefined : { path: AVA }));
  };
  const define = { "import.meta.url": JSON.stringify(pathToFileURL(resolve("dist/cmd/main.js"))) };
  const options = { ...OPTIONS, define, chunkNames: "test/chunks/[name]-[hash]", outdir: "dist" };
  const entryPoints = paths.map((path, at) => ({ in: String(at), out: path.slice("dist/".length, -".js".length) }));
  await Promise.all([
    build({ ...options, entryPoints, plugins: [{ name: "groups", setup }] }),
    build({ ...options, entryPoints: TEST_SCRIPTS, outbase: ".", outdir: "dist/scripts", plugins: [FEWER_CHUNKS] }),
  ]);
  return paths;
}
