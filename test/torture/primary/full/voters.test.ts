/** One round of `npm run torture -- voters`, as a process of its own because it enters new namespaces. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { testWithNamespaces } from "../../../support/conditions.ts";
import { ROOT, scriptOf } from "../../../support/launch.ts";
import { needTool } from "../../tools.ts";

needTool("ip");

testWithNamespaces("three voters contradict no reply through cuts and overlapping faults, and --primary does", async (t) => {
  const run = promisify(execFile)(process.execPath, [...scriptOf("test/torture/main.ts"), "voters", "1"], { cwd: ROOT });
  const { stdout } = await run.catch((error: { stdout: string; stderr: string }) => t.fail(error.stdout + error.stderr));
  t.regex(stdout, /^with --primary: \d+ contradictions/m);
  t.regex(stdout, /^1 rounds: \d{3,} replies, .*; 0 violations$/m);
  t.log(stdout.trim().split("\n").at(-1));
});
