/** Runs proxies-child.ts, which enters new namespaces. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { fillCertificateFolder, OWN_NAMES } from "../../../lib/net/auth/certificate-folder.ts";
import { testWithNamespaces } from "../../support/conditions.ts";
import { ROOT, scriptOf } from "../../support/launch.ts";
import { temporaryFolder } from "../../support/teardown.ts";
import { NET } from "../../torture/site.ts";
import { needTool } from "../../torture/tools.ts";

needTool("ip");
needTool("nginx");
needTool("haproxy");

for (const proxy of ["nginx", "haproxy"])
  testWithNamespaces(
    `behind the shipped ${proxy}, clients are told the truth, and leave a stopped, killed, frozen or cut-off voter`,
    async (t) => {
      const folder = await temporaryFolder(t);
      await fillCertificateFolder(folder, [["store", ...OWN_NAMES, ...[1, 2, 3].map((n) => `${NET}.${n}`)]], 1, Date.now());
      const options = { cwd: ROOT, env: { ...process.env, NODE_EXTRA_CA_CERTS: join(folder, "ca.crt") } };
      const run = promisify(execFile)(process.execPath, [...scriptOf("test/e2e/retries/proxies-child.ts"), proxy, folder], options);
      const { stdout } = await run.catch((error: { stdout: string; stderr: string }) => t.fail(error.stdout + error.stderr));
      t.log(stdout);
      t.regex(stdout, /no write counted twice/);
    },
  );
