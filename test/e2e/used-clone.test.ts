/** A user follows one page after another in the same clone. Nothing that they create may reach git, the tarball or the image. */
import { execFile } from "node:child_process";
import { cpSync, existsSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import test from "ava";
import { including, someOf } from "../support/explained.ts";
import { MAIN, ROOT } from "../support/launch.ts";
import { freePort } from "../support/ports.ts";
import { NodeProcess, plainEnvironment } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { pages } from "../tidy/pages.ts";
import { listFiles, readText } from "../tidy/tree.ts";

const CREATES_FILES = /^(?:\$ )?((?:(?:node cmd\/)?concord (?:keygen|certs|backup|export --out)|mkdir -m|cp examples\/)[^#\n]*)/gm;

test("a clone in which the manual's commands have run leaks nothing, and passes the checks of its tree", async (t) => {
  const [clone, port] = [await temporaryFolder(t), await freePort()];
  const inherited = Object.entries(plainEnvironment()).filter(([name]) => !/^(?:npm_(?:package|lifecycle|config_local)|AVA_)/.test(name));
  const env = { ...Object.fromEntries(inherited), CONCORD_NODE: `http://127.0.0.1:${port}` };
  const run = async (line: string, folder = "."): Promise<string[]> => {
    const { stdout } = await promisify(execFile)("sh", ["-c", line], { cwd: join(clone, folder), env });
    return stdout.split("\n").filter(Boolean);
  };
  const top = [...readText(".gitignore").matchAll(/^!\/(.*)/gm)].map(([, name]) => name!);
  const project = top.flatMap((name) => (existsSync(`${ROOT}/${name}/`) ? listFiles(name) : name));
  for (const path of project) cpSync(join(ROOT, path), join(clone, path));
  symlinkSync(join(ROOT, "node_modules"), join(clone, "node_modules"));
  // Without its scripts, npm does not build the package.
  const manifest = { ...(JSON.parse(readText("package.json")) as object), scripts: {} };
  writeFileSync(join(clone, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
  await run("git init --quiet && git add --all && git clean -Xdf --quiet examples");
  const before = await run("git ls-files");

  const node = await new NodeProcess(t, port, {
    folder: join(clone, "data/node"),
    flags: ["--every=1d", `--backups=${clone}/backups`],
  }).start();
  await node.client.put("lock:a", "private");
  const found = pages.flatMap((page) => [...readText(page).matchAll(CREATES_FILES)].map(([, line]) => line!.trim()));
  const commands = [...new Set(found)].filter((line) => !/data[/=]/.test(line));
  for (const kind of ["keygen", "certs", "backup", "export", "mkdir", "cp "]) t.true(...someOf(commands, (line) => line.includes(kind)));
  const concord = `'${process.execPath}' ${MAIN.map((word) => (word.startsWith("-") ? word : join(ROOT, word))).join(" ")}`;
  for (const command of commands) {
    const line = command.replace(/^(?:node cmd\/)?concord/, concord);
    await run(line);
    // A reader may also have changed into the folder of a page.
    if (!command.includes("examples/")) await run(line, "examples/kubernetes");
  }
  await run("cp -R data backups examples/kubernetes");
  const shipped = await run('tar -tzf "$(npm pack --silent --offline)" | sed s,^package/,,');

  t.true(...including(shipped, "examples/containers/compose.yaml"));
  t.deepEqual(
    shipped.filter((path) => !before.includes(path)),
    [],
  );
  t.deepEqual(
    before.filter((path) => path.startsWith("examples/") && !shipped.includes(path)),
    [],
    "package.json's `files` must list each kind of example",
  );
  t.deepEqual(await run("git ls-files --others --exclude-standard"), []);
  t.is(readText(".dockerignore"), readText(".gitignore"));
  await t.notThrowsAsync(run("node_modules/.bin/oxfmt --check && node_modules/.bin/ava test/tidy.test.ts test/gate/links.test.ts"));
});
