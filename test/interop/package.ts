/**
 * Installs the last commit as a user would, in folders outside the checkout: from a git URL, and from the tarball of `npm pack`. Each
 * installation then runs two nodes and the client library.
 */
import { ok, strictEqual } from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { plainEnvironment } from "../support/processes.ts";
import { ROOT } from "../support/launch.ts";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder, type Teardown } from "../support/teardown.ts";
import { runChecks, type Check, type Section } from "./section.ts";

/** npm 12 refuses git URLs without it. As a variable, because older versions do not know the flag. */
const WITH_GIT = { npm_config_allow_git: "all" };

/** Writes at one node, and reads at a second one that starts later. Then it tries the parts that load further files of the package. */
export const MAIN_JOB = `
import { deepStrictEqual as equal, ok } from "node:assert";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { get } from "node:http";
import { connect } from "concord/client";

const BIN = "node_modules/.bin/concord";
const [a, b] = process.argv.slice(2);
const url = (port) => "http://localhost:" + port;
const children = [];
async function start(port, peer) {
  const child = spawn(BIN, ["--port=" + port, "--peers=" + url(peer), "--pingfreq=1"], { stdio: ["ignore", "pipe", "inherit"] });
  children.push(child);
  await new Promise((resolve, reject) => {
    child.stdout.on("data", (text) => String(text).includes("listens on") && resolve());
    child.on("exit", (code) => reject(new Error("the node exited with " + code)));
  });
  return connect(url(port));
}
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));
process.on("SIGTERM", () => process.exit(1));

await (await start(a, b)).put("user/ada", { name: "Ada" });
const second = await start(b, a);
while ((await second.get("user/ada")) === undefined) await new Promise((resolve) => setTimeout(resolve, 100));
equal(JSON.parse(execFileSync(BIN, ["get", "user/ada", "--node=" + url(b)])), { name: "Ada" });
for (const key of ["..", "a/./b"]) {
  execFileSync(BIN, ["put", key, "dots", "--node=" + url(b)]);
  equal(await (await fetch(url(b) + "/store/key?key=" + key)).json(), { value: "dots" });
}
const [escaped] = await once(get(url(b), { path: "/v1/kv/%2E%2E" }), "response");
equal(escaped.resume().statusCode, 200);
equal(String(execFileSync(BIN, ["console", "--node=" + url(b)], { input: 'eval "return 6*7" 0' })), "(integer) 42\\n");
ok((await (await fetch(url(b), { headers: { accept: "text/html" } })).text()).includes("<script"));
for (const child of children) {
  child.kill("SIGTERM");
  equal(await once(child, "exit"), [0, null]);
}
`;

export const section: Section = {
  what: "the package, installed from a git URL and from a tarball",
  debian: { git: ["git", "--version"] },
  npm: {},
  async run(print) {
    const ends: (() => unknown)[] = [];
    const t: Teardown = { teardown: (end: () => unknown) => void ends.push(end) };
    try {
      return await runChecks(await checksIn(await temporaryFolder(t)), print);
    } finally {
      for (const end of ends) await end();
    }
  },
};

async function checksIn(home: string): Promise<Check[]> {
  const url = `git+${pathToFileURL(ROOT).href}#${(await run("git", ["rev-parse", "HEAD"], ROOT)).trim()}`;
  // Counts the compiler's runs, which npm hides for a git dependency. A build runs it once.
  const [counter, builds] = [join(home, "counter.cjs"), join(home, "builds")];
  const count = `require("node:fs").appendFileSync(${JSON.stringify(builds)}, ".")`;
  writeFileSync(counter, `if (process.argv.includes(".ci/tsconfig.build.json")) ${count};\n`);
  const install = async (name: string, what: string): Promise<void> => {
    mkdirSync(join(home, name));
    writeFileSync(join(home, name, "package.json"), '{ "private": true }\n');
    writeFileSync(join(home, name, "job.mjs"), MAIN_JOB);
    await run("npm", ["install", "--no-audit", "--no-fund", what], join(home, name), { NODE_OPTIONS: `--require=${counter}`, ...WITH_GIT });
  };
  const fromGit = async (): Promise<void> => {
    await install("git", url);
    strictEqual(readFileSync(builds, "utf8"), ".", "the package was built more than once");
  };
  // Packing builds too, so it runs beside the first installation. Its failure is reported by the check that awaits it.
  const packed = run("npm", ["pack", url], home, WITH_GIT);
  packed.catch(() => undefined);
  const fromTarball = async (): Promise<void> => {
    await packed;
    await install(
      "tarball",
      join(
        home,
        readdirSync(home).find((name) => name.endsWith(".tgz"))!,
      ),
    );
    ok(!existsSync(join(home, "tarball/node_modules/concord/dist/test")), "the package holds compiled tests");
  };
  const job = (name: string): Check => ({
    name: "the main job runs there",
    async run() {
      const PATH = dirname(process.execPath) + delimiter + process.env["PATH"];
      await run(process.execPath, ["job.mjs", ...(await freePorts(2)).map(String)], join(home, name), { PATH }, JOB_MS_MAX);
    },
  });
  return [
    { name: "npm installs from a git URL, and builds once", run: fromGit },
    job("git"),
    { name: "npm installs the tarball of npm pack", run: fromTarball },
    job("tarball"),
  ];
}

const JOB_MS_MAX = 180_000;

async function run(program: string, args: readonly string[], cwd: string, env: object = {}, timeout = 0): Promise<string> {
  // `npm run` sets variables that would point a nested npm at this checkout.
  const inherited = Object.entries(plainEnvironment()).filter(([name]) => !/^npm_(?:package|lifecycle|config_local_prefix)/.test(name));
  return (await promisify(execFile)(program, args, { cwd, env: { ...Object.fromEntries(inherited), ...env }, timeout })).stdout;
}
