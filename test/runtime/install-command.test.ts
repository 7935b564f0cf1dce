/** The suggested install command works unchanged, wherever this package is installed. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import test from "ava";
import { installCommand } from "../../lib/runtime/install-command.ts";

test("the command fits a project, a global installation and a clone", (t) => {
  const home = mkdtempSync(join(tmpdir(), "concord-install-"));
  t.teardown(() => rmSync(home, { recursive: true }));
  for (const folder of ["project", "prefix/lib"]) mkdirSync(join(home, folder), { recursive: true });
  writeFileSync(join(home, "project/package.json"), "{}");
  const file = "node_modules/concord/dist/lib/runtime/install-command.js";
  t.is(installCommand("redis", join(home, "project", file)), "npm install redis");
  t.is(installCommand("mqtt aedes", join(home, "prefix/lib", file)), "npm install --global mqtt aedes");
  t.is(installCommand("redis"), "npm install redis");
});
