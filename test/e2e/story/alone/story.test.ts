/** Prepares what the story needs from the registry, and runs story-child.ts in namespaces without a way out. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, copyFileSync, mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { NEWEST, unpacked } from "../../../released/releases.ts";
import { testAsRoot } from "../../../support/conditions.ts";
import { ROOT, scriptOf } from "../../../support/launch.ts";
import { packCheckout, packRecorded, runWithRegistry } from "../../../support/tarballs.ts";
import { temporaryFolder } from "../../../support/teardown.ts";
import { needTool } from "../../../torture/tools.ts";

needTool("curl");
needTool("ip");
needTool("redis-server");

/** The end of the namespace's first process ends all others. */
const NAMESPACES = ["--net", "--mount", "--pid", "--mount-proc", "--kill-child"];

testAsRoot("the guide's cluster accounts for every job, from its installation to a restore", async (t) => {
  // On a busy machine this one test outlasts the usual limit.
  t.timeout(30 * 60_000);
  const home = await temporaryFolder(t);
  // The nodes run as the user `concord`.
  chmodSync(home, 0o755);
  const [current, older] = [await packCheckout(join(home, "source")), await packRecorded(await unpacked(t, NEWEST, "program.br"))];
  const desk = join(home, "desk");
  mkdirSync(desk);
  for (const tarball of [current, older]) copyFileSync(tarball, join(desk, basename(tarball)));
  // The machines install from this cache.
  const places = [`--cache=${join(home, "cache")}`, `--prefix=${join(home, "unused")}`];
  for (const name of [older, current, "redis"]) await runWithRegistry("npm", ["install", "--global", ...places, name], home);

  const story = [process.execPath, ...scriptOf("test/e2e/story/story-child.ts"), home, basename(older)];
  const child = spawn("unshare", [...NAMESPACES, ...story], { cwd: ROOT, stdio: ["ignore", "inherit", "inherit"] });
  t.teardown(() => void child.kill("SIGKILL"));
  t.deepEqual(await once(child, "close"), [0, null]);
});
