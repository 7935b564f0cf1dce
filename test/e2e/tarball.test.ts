/** A tarball has no lock file, so its users get the newest libraries that the ranges allow. This test needs the registry. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { MAIN_JOB } from "../interop/package.ts";
import { freePorts } from "../support/ports.ts";
import { packCheckout, runWithRegistry } from "../support/tarballs.ts";
import { temporaryFolder } from "../support/teardown.ts";

test("the tarball works with the newest versions that its ranges allow", async (t) => {
  const home = await temporaryFolder(t);
  const project = join(home, "project");
  const run = (program: string, args: readonly string[]) => runWithRegistry(program, args, project);

  const tarball = await packCheckout(join(home, "source"));
  mkdirSync(project);
  writeFileSync(join(project, "package.json"), '{ "private": true }\n');
  writeFileSync(join(project, "job.mjs"), MAIN_JOB);
  await run("npm", ["install", "--no-audit", "--no-fund", tarball]);
  t.log(await run("npm", ["ls", "@hono/node-server", "hono", "undici"]));
  await t.notThrowsAsync(run(process.execPath, ["job.mjs", ...(await freePorts(2)).map(String)]));
});
