/** A tarball has no lock file, so its users get the newest libraries that the ranges allow. This test needs the registry. */
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";
import test from "ava";
import { MAIN_JOB } from "../interop/package.ts";
import { ROOT } from "../support/launch.ts";
import { freePorts } from "../support/ports.ts";
import { plainEnvironment } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { needTool } from "../torture/tools.ts";

test("the tarball works with the newest versions that its ranges allow", async (t) => {
  const home = await temporaryFolder(t);
  const [source, project] = [join(home, "source"), join(home, "project")];
  // npm passes over the versions that need a newer Node.js than its own.
  const node = needTool("node24");
  const inherited = Object.entries(plainEnvironment()).filter(([name]) => !/^npm_(?:package|lifecycle|config_local_prefix)/.test(name));
  const own = { PATH: dirname(node) + delimiter + process.env["PATH"], NODE_EXTRA_CA_CERTS: process.env["INSTALL_CA_CERTS"] };
  const run = (program: string, args: readonly string[], cwd: string) =>
    promisify(execFile)(program, args, { cwd, env: { ...Object.fromEntries(inherited), ...own } });

  for (const name of [".ci", "cmd", "lib", "LICENSE", "package.json", "package-lock.json", "tsconfig.json"])
    cpSync(join(ROOT, name), join(source, name), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(source, "node_modules"), "junction");
  const tarball = (await run("npm", ["pack", "--silent"], source)).stdout.trim();
  mkdirSync(project);
  writeFileSync(join(project, "package.json"), '{ "private": true }\n');
  writeFileSync(join(project, "job.mjs"), MAIN_JOB);
  await run("npm", ["install", "--no-audit", "--no-fund", join(source, tarball)], project);
  t.log((await run("npm", ["ls", "@hono/node-server", "hono", "undici"], project)).stdout);
  await t.notThrowsAsync(run(node, ["job.mjs", ...(await freePorts(2)).map(String)], project));
});
