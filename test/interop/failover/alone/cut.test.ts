/** Runs cut-child.ts, which enters new namespaces. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { testWithNamespaces } from "../../../support/conditions.ts";
import { ROOT, scriptOf } from "../../../support/launch.ts";
import { needTool } from "../../../torture/tools.ts";

needTool("ip");
needTool("python3-celery");
needTool("sidekiq");

for (const role of ["primary", "follower"])
  testWithNamespaces(`BullMQ, Celery and Sidekiq run every acknowledged job when a voter is cut from its peers: the ${role}`, async (t) => {
    const run = promisify(execFile)(process.execPath, [...scriptOf("test/interop/failover/cut-child.ts"), role], { cwd: ROOT });
    const { stdout } = await run.catch((error: { stdout: string; stderr: string }) => t.fail(error.stdout + error.stderr));
    t.regex(stdout, /ran every acknowledged job/);
  });
