/** `npm run torture -- members`, as a process of its own because it enters new namespaces. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { testWithNamespaces } from "../../support/conditions.ts";
import { ROOT, scriptOf } from "../../support/launch.ts";
import { needTool } from "../tools.ts";

needTool("ip");

testWithNamespaces("nine nodes in network namespaces agree on their members through a cut, a move, a leave and a power-off", async (t) => {
  const run = promisify(execFile)(process.execPath, [...scriptOf("test/torture/main.ts"), "members"], { cwd: ROOT });
  const { stdout } = await run.catch((error: { stdout: string; stderr: string }) => t.fail(error.stdout + error.stderr));
  t.regex(stdout, /^waited .* for nine nodes with one seed to know each other$/m);
});
