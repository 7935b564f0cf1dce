/** Runs proxies-child.ts and unready-child.ts, which enter new namespaces. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import type { ExecutionContext } from "ava";
import { fillCertificateFolder, OWN_NAMES } from "../../../lib/net/auth/certificate-folder.ts";
import { testWithNamespaces } from "../../support/conditions.ts";
import { ROOT, scriptOf } from "../../support/launch.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { NET } from "../../torture/site.ts";
import { needTool } from "../../torture/tools.ts";

needTool("ip");
needTool("nginx");
needTool("haproxy");

async function outputOf(t: ExecutionContext, child: string, proxy: string): Promise<string> {
  const folder = await temporaryFolder(t);
  await fillCertificateFolder(folder, [["store", ...OWN_NAMES, ...[1, 2, 3].map((n) => `${NET}.${n}`)]], 1, Date.now());
  const options = { cwd: ROOT, env: { ...process.env, NODE_EXTRA_CA_CERTS: join(folder, "ca.crt") } };
  const run = promisify(execFile)(process.execPath, [...scriptOf(child), proxy, folder], options);
  const { stdout } = await run.catch((error: { stdout: string; stderr: string }) => t.fail(error.stdout + error.stderr));
  t.log(stdout);
  return stdout;
}

for (const proxy of ["nginx", "haproxy"]) {
  testWithNamespaces(
    `behind the shipped ${proxy}, clients are told the truth, and leave a stopped, killed, frozen or cut-off voter`,
    async (t) => {
      t.regex(await outputOf(t, "test/e2e/retries/proxies-child.ts", proxy), /no write counted twice/);
    },
  );

  testWithNamespaces(`behind the shipped ${proxy}, clients of the default mode leave a dead, lagging or full node`, async (t) => {
    t.regex(await outputOf(t, "test/e2e/retries/unready-child.ts", proxy), /every client was served/);
  });
}
