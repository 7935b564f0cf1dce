/**
 * Says which test files share a process in `npm test`, and writes that down for ava: a folder from which ava is started, with one file for each process. In it
 * is all that the tests import of our own, compiled: to load a thousand modules takes longer than most tests. `npx ava FILE` does without.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build, transform } from "esbuild";
import shortLived from "./short-lived.cjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const together = new URL("together.mjs", import.meta.url).href;

/** The files of a folder share one process, one after the other. These have more of them, because their tests start others and wait. */
const PROCESSES = { cluster: 3, examples: 3, storage: 2, torture: 2 };

/** These share one with others that run the same code: it is then loaded and optimised once. Each names folders or files of test/. */
const SHARED = {
  logic: ["core", "node", "peers", "portable", "repair", "replica", "sim"],
  programs: ["adapters", "connect", "embedded", "grpc", "mqtt", "redis"],
  nodes: [
    "auth",
    "cluster/expiry",
    "cluster/merging",
    "cluster/one-side",
    "cluster/wire",
    "cmd",
    "runtime",
    "serve",
    "support",
    "transport",
  ],
  sources: ["api/client-file", "api/folders", "connect/graph", "links", "package", "tidy"],
};

/** Files that change their process for good. */
const APART = ["api/globals"];

/** What tests start by scriptOf (test/support/launch.ts). */
const CHILDREN = ["storage/engine-child", "torture/damage-child", "torture/power-child"];

/** Programs that the lessons start (test/examples/clone.ts). */
const EXAMPLES = [
  ...["3-written-apart/draw", "7-watch/copy", "8-embedding/shop", "9-one-key-in-a-hundred-thousand/wire"],
  ...["queue/worker", "sessions/server", "shopping-list/laptop"],
];

/** They begin first, so that none of them is left alone at the end. */
const LONGEST = ["logic", "cluster", "nodes", "api", "programs", "sources", "torture", "examples", "page", "released", "storage"];

/** Two cores, and tests that mostly wait. Four of those keep both cores nearly busy; the fifth is one that gives way. */
const TOGETHER = 5;

/** These only compute, and no clock runs for them: they give way to tests whose nodes wait for each other. */
const GIVING_WAY = ["logic", "sources"];

export async function writeTestProcesses(folder) {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "package.json"), '{"type":"module"}');
  writeFileSync(join(folder, "ava.config.mjs"), configuration());
  const processes = sortIntoProcesses(testFiles());
  await build({
    entryPoints: [
      ...[...processes.keys()].map((path) => ({ in: `process:${path}`, out: `${path}.test` })),
      ...CHILDREN.map((path) => ({ in: `test/${path}.ts`, out: `children/${path}` })),
      { in: "lib/index.ts", out: "children/package" },
      ...EXAMPLES.map((path) => ({ in: `examples/${path}.ts`, out: `children/examples/${path}` })),
    ],
    ...{
      absWorkingDir: root,
      outdir: folder,
      outExtension: { ".js": ".mjs" },
      logLevel: "error",
      sourcemap: "linked",
      sourcesContent: false,
    },
    ...{
      bundle: true,
      splitting: true,
      chunkNames: "shared/[hash]",
      packages: "external",
      platform: "node",
      format: "esm",
      target: "es2023",
    },
    plugins: [processesAsModules(processes), avaTogether, requiredCompiler, oneProbeChild, modulesAtHome],
  });
}

function configuration() {
  const settings = {
    files: ["**/*.test.mjs"],
    nodeArguments: ["--enable-source-maps", ...shortLived.ROOMY],
    workerThreads: false,
    concurrency: TOGETHER,
    timeout: "3m",
  };
  return `const last = ${JSON.stringify(LONGEST.toReversed())};
const rank = (path) => last.findIndex((name) => path.includes(\`/processes/\${name}\`));
export default { ...${JSON.stringify(settings)}, sortTestFiles: (a, b) => rank(b) - rank(a) };`;
}

function testFiles() {
  const names = readdirSync(join(root, "test"), { recursive: true }).filter((name) => name.endsWith(".test.ts"));
  return names.map((name) => name.slice(0, -".test.ts".length).replaceAll("\\", "/")).sort();
}

/** By the path that ava shows before each title. `home` is what it says of the files. */
function sortIntoProcesses(files) {
  const processes = new Map();
  const dealt = {};
  for (const file of files) {
    const [folder] = file.split("/");
    const shared = sharedBy(file) ?? sharedBy(folder);
    const home = APART.includes(file) ? file : (shared ?? folder);
    dealt[home] = (dealt[home] ?? 0) + 1;
    const path = home in PROCESSES ? `${home}/${1 + (dealt[home] % PROCESSES[home])}` : home;
    if (!processes.has(path)) processes.set(path, { home: home === shared ? "" : home, files: [] });
    processes.get(path).files.push(`test/${file}.test.ts`);
  }
  return processes;
}

function sharedBy(name) {
  return Object.keys(SHARED).find((process) => SHARED[process].includes(name));
}

/** Each file is announced before what it imports runs. */
function processesAsModules(processes) {
  return {
    name: "processes",
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^process:/ }, ({ path }) => ({ path: path.slice("process:".length), namespace: "process" }));
      onLoad({ filter: /./, namespace: "process" }, ({ path }) => {
        const { home, files } = processes.get(path);
        const imports = files.flatMap((file) => [`import "announce:${file}";`, `import "./${file}";`]);
        if (GIVING_WAY.includes(path)) imports.push(`import { setPriority } from "node:os"; setPriority(6);`);
        const run = `runTogether(${JSON.stringify(path)}, ${JSON.stringify(home)});`;
        return { resolveDir: root, contents: [`import { runTogether } from "ava";`, ...imports, run].join("\n") };
      });
      onResolve({ filter: /^announce:/ }, ({ path }) => ({ path: path.slice("announce:".length), namespace: "announce" }));
      onLoad({ filter: /./, namespace: "announce" }, ({ path }) => ({
        contents: `import { announce } from "ava"; announce(${JSON.stringify(path)});`,
      }));
    },
  };
}

const avaTogether = {
  name: "ava",
  setup: ({ onResolve }) => onResolve({ filter: /^ava$/ }, () => ({ path: together, external: true })),
};

/** To import it, Node first goes through its nine megabytes twice, in search of its exports. */
const requiredCompiler = {
  name: "required compiler",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^typescript$/ }, ({ path }) => ({ path, namespace: "required" }));
    onLoad({ filter: /./, namespace: "required" }, () => ({
      contents: `import { createRequire } from "node:module"; export default createRequire(import.meta.url)("typescript");`,
    }));
  },
};

/** Looks at all data folders that a process opens. */
const oneProbeChild = {
  name: "one probe child",
  setup: ({ onResolve }) =>
    onResolve({ filter: /\/probe-child\.ts$/ }, ({ importer }) =>
      importer.endsWith(join("storage", "probe.ts")) ? { path: join(root, "test/support/probe-child.ts") } : undefined,
    ),
};

/** A module that looks for files beside itself has to find those of its source. */
const modulesAtHome = {
  name: "modules at home",
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.tsx?$/ }, async ({ path }) => {
      const text = readFileSync(path, "utf8");
      if (!text.includes("import.meta.")) return undefined;
      const define = { "import.meta.url": JSON.stringify(pathToFileURL(path).href), "import.meta.filename": JSON.stringify(path) };
      const { code } = await transform(text, { loader: "ts", define, sourcefile: path, sourcemap: "inline", target: "es2023" });
      return { contents: code, loader: "js" };
    }),
};
