/** Debian's Firefox, which opens the page at a port of this machine. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { needTool } from "../torture/tools.ts";
import { temporaryFolder, type Teardown } from "./teardown.ts";

/** Playwright drives only its own build of Firefox, so the page reports to its server. */
export async function openFirefox(t: Teardown, port: number): Promise<void> {
  const profile = await temporaryFolder(t);
  // Background requests go to the test's server as their proxy, and end there.
  const proxy = {
    type: 1,
    http: "127.0.0.1",
    http_port: port,
    ssl: "127.0.0.1",
    ssl_port: port,
    allow_bypass: false,
    failover_direct: false,
  };
  const preferences = {
    ...Object.fromEntries(Object.entries(proxy).map(([name, value]) => [`network.proxy.${name}`, value])),
    "network.dns.disabled": true,
    "network.trr.mode": 5,
    "network.captive-portal-service.enabled": false,
    "network.connectivity-service.enabled": false,
  };
  const lines = Object.entries(preferences).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`);
  await writeFile(join(profile, "user.js"), lines.join(""));
  const args = ["--headless", "--no-remote", "--profile", profile, `http://127.0.0.1:${port}/`];
  const firefox = spawn(needTool("firefox-esr"), args, { env: { ...process.env, HOME: profile }, stdio: "ignore", detached: true });
  t.teardown(async () => {
    process.kill(-firefox.pid!, "SIGKILL");
    await once(firefox, "exit");
  });
}
