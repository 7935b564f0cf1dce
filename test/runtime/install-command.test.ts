/** The suggested install command works unchanged, wherever this package is installed. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "ava";
import { installCommand } from "../../lib/runtime/install-command.ts";
import { temporaryFolder } from "../support/teardown.ts";

test("the command fits a project, a global installation and a clone", async (t) => {
  const home = await temporaryFolder(t);
  for (const folder of ["project", "prefix/lib"]) mkdirSync(join(home, folder), { recursive: true });
  writeFileSync(join(home, "project/package.json"), "{}");
  const file = "node_modules/concord/dist/lib/runtime/install-command.js";
  t.is(installCommand("redis", join(home, "project", file)), "npm install redis");
  t.is(installCommand("mqtt aedes", join(home, "prefix/lib", file)), "npm install --global mqtt aedes");
  t.is(installCommand("redis"), "npm install redis");
});
