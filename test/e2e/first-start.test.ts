/** The first start of a clone on a machine that is not as it should be. A stand-in for npm keeps the registry out of these tests. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { text } from "node:stream/consumers";
import test, { type ExecutionContext } from "ava";
import { MAIN, ROOT } from "../support/launch.ts";
import { keepLines, plainEnvironment } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { needTool } from "../torture/tools.ts";

const NATIVE = `node_modules/@lmdb/lmdb-${process.platform}-${process.arch}`;

/** Logs its flags, fails on the remains of another run, waits while the file `hold` exists, and then installs the lock file. */
const NPM = `#!/bin/sh
echo "$@" >> npm.log
mkdir node_modules/half || exit 217
while [ -e hold ]; do sleep 0.1; done
mkdir -p ${NATIVE} node_modules/esbuild node_modules/preact
cp package-lock.json node_modules/.package-lock.json
rmdir node_modules/half`;

/** The real start-up scripts around a project that only says that it runs. */
async function createClone(t: ExecutionContext) {
  const home = await temporaryFolder(t);
  const path = (name: string): string => join(home, name);
  for (const name of ["package.json", ".ci/ensure.mjs", ".ci/lock.mjs", "cmd/concord.js", "cmd/node-version.js"])
    cpSync(join(ROOT, name), path(name));
  const tools = ["esbuild", "preact"].map((name) => [`node_modules/${name}`, { version: "1", dev: true }] as const);
  const lockOf = (more: object): string => JSON.stringify({ packages: { ...Object.fromEntries(tools), ...more } });
  writeFileSync(path("package-lock.json"), lockOf({ [NATIVE]: { version: "1", optional: true } }));
  const build = 'fs.mkdirSync("dist/cmd", { recursive: true }); fs.writeFileSync("dist/cmd/main.js", "console.log(`runs`)");';
  writeFileSync(path(".ci/build.mjs"), `import fs from "node:fs"; ${build}`);
  mkdirSync(path("bin"));
  writeFileSync(path("bin/npm"), NPM, { mode: 0o755 });
  const env = { ...plainEnvironment(), PATH: path("bin") + delimiter + process.env["PATH"] };
  const start = (script = "cmd/concord", options: object = {}) => run(t, process.execPath, [script], { cwd: home, env, ...options });
  const installs = (): string[] => readFileSync(path("npm.log"), { encoding: "utf8", flag: "a+" }).split("\n").slice(0, -1);
  return { home, path, start, installs, lockOf };
}

function run(t: ExecutionContext, program: string, args: readonly string[], options: object) {
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"], ...options });
  t.teardown(() => child.kill("SIGKILL"));
  let errors = "";
  child.stderr.on("data", (chunk: Buffer) => (errors += chunk.toString()));
  const ended = Promise.all([text(child.stdout), once(child, "close")]).then(([output, [code]]) => ({
    code: code as number,
    output,
    errors,
  }));
  return { child, ended, errors: () => errors };
}

const RUNS = { code: 0, output: "runs\n" };

test("two first starts at once install once, and both run", async (t) => {
  const { path, start, installs } = await createClone(t);
  writeFileSync(path("hold"), "");
  const starts = [start(), start()];
  await waitFor("one to wait for the other", () => starts.some(({ errors }) => errors().includes("waiting for process")));
  await rm(path("hold"));
  for (const { ended } of starts) t.like(await ended, RUNS);
  t.is(installs().length, 1);
});

test("Ctrl-C ends the installation, and the next start begins it again", async (t) => {
  const { path, start } = await createClone(t);
  writeFileSync(path("hold"), "");
  const first = start();
  await waitFor("npm to run", () => existsSync(path("node_modules/half")));
  first.child.kill("SIGINT");
  t.like(await first.ended, { code: 130, output: "" });
  await rm(path("hold"));
  t.like(await start().ended, RUNS);
});

test("a clone from another kind of machine gets its native package", async (t) => {
  const { path, start, installs, lockOf } = await createClone(t);
  await start().ended;
  await start().ended;
  t.is(installs().length, 1);
  writeFileSync(path("node_modules/.package-lock.json"), lockOf({}));
  t.like(await start().ended, RUNS);
  t.regex(installs()[1] ?? "", /--include=optional/);
});

test("the tests get their packages whatever NODE_ENV says", async (t) => {
  const { start, installs } = await createClone(t);
  await start(".ci/ensure.mjs").ended;
  t.regex(installs().join(), /--include=dev/);
});

test("a read-only clone and a missing npm get two lines of advice", async (t) => {
  const { home, start } = await createClone(t);
  t.regex((await start("cmd/concord", { env: { PATH: home } }).ended).errors, /\nnpm is not installed.*\n.*\n$/);
  const readOnly = await createClone(t);
  chmodSync(readOnly.home, 0o555);
  // Root may write anywhere.
  const { errors } = await readOnly.start("cmd/concord", process.getuid?.() === 0 ? { uid: 65_534 } : {}).ended;
  chmodSync(readOnly.home, 0o755);
  t.regex(errors, /^.* is read-only for this user\.\nCopy the clone .*\n$/);
});

for (const [major, node] of [
  [18, needTool("node18")],
  [24, needTool("node24")],
] as const)
  test(`Node.js ${major} is told which version is needed, and where to get it`, async (t) => {
    for (const script of ["cmd/concord", ".ci/ensure.mjs", "dist/cmd/main.js"]) {
      const { code, errors } = await run(t, node, [script], { cwd: ROOT }).ended;
      t.is(code, 2);
      t.regex(errors, new RegExp(`^Concord needs Node\\.js 26 or newer, and this is v${major}\\..*\n.*nodejs\\.org.*\n$`));
    }
  });

test("a storage engine that cannot be loaded names the cause and the cure", async (t) => {
  const failureWith = async (message: string): Promise<string> => {
    const broken = `--import=data:text/javascript,process.dlopen = (_, file) => { throw new Error(file + ${JSON.stringify(message)}); };`;
    return (await run(t, process.execPath, [broken, ...MAIN, "serve", "--port=0", "--peers=", "--memory"], { cwd: ROOT }).ended).errors;
  };
  t.regex(await failureWith(": version `GLIBC_2.34' not found"), /^concord serve: .* needs glibc 2\.34.*\nUse a newer system.*\n$/);
  t.regex(await failureWith(": invalid ELF header"), /^concord serve: .* no usable native package .*\nDelete node_modules.*\n$/);
});

test("a node waits for an address that its interface gets later", async (t) => {
  const serve = [process.execPath, ...MAIN, "serve", "--host=10.9.8.7", "--port=8001", "--peers=", "--memory", "--insecure"];
  // Without any address, Linux lets a program bind to all.
  const inside = ["sh", "-c", 'ip link set lo up && exec "$@"', "sh", ...serve];
  const node = spawn("unshare", ["--map-root-user", "--net", ...inside], { cwd: ROOT, env: plainEnvironment() });
  t.teardown(() => node.kill("SIGKILL"));
  const lines: string[] = [];
  for (const stream of [node.stdout, node.stderr]) keepLines(stream, lines);
  await waitFor("the node to wait", () => lines.join().includes("10.9.8.7 is not an address of this machine; waiting"));
  const add = [needTool("ip"), "address", "add", "10.9.8.7/32", "dev", "lo"];
  t.is((await run(t, "nsenter", [`--target=${node.pid}`, "--user", "--net", "--preserve-credentials", ...add], {}).ended).code, 0);
  await waitFor("the node to listen", () => lines.join().includes("listens on http://10.9.8.7:8001"));
});
