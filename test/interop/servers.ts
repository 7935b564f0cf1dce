/** Whole servers that keep their state in Redis: nginx with Nchan, and rspamd. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { scriptOf } from "../support/launch.ts";
import { withTeardown } from "../support/teardown.ts";
import { needPackage, needTool } from "../torture/tools.ts";
import { runChecks, runProgram, type Section } from "./section.ts";
import { FAULTS } from "./servers/faults.ts";
import { NCHAN_MODULE, playNchan } from "./servers/nchan.ts";

/** Debian would start rspamd as a service, which calls outside servers. Containers forbid that with this script. */
function needRspamd(): void {
  const isThere = (): boolean => existsSync("/usr/bin/rspamd");
  if (!isThere() && spawnSync("/usr/sbin/policy-rc.d", ["rspamd", "start"]).status !== 101)
    throw new Error("this suite needs rspamd, but not its service: run systemctl mask rspamd, and then apt-get install rspamd");
  needPackage("rspamd", isThere);
}

export const section: Section = {
  what: "servers that use Redis, through a restart and a failover",
  debian: { "redis-tools": ["redis-cli", "--version"], "libnginx-mod-nchan": ["test", "-f", NCHAN_MODULE] },
  npm: {},
  async prepare() {
    needTool("nginx");
    needTool("haproxy");
    needTool("ip");
    needRspamd();
  },
  run: (print) =>
    runChecks(
      Object.entries(FAULTS).flatMap(([fault, start]) => [
        {
          name: `Nchan delivers stored and new messages between two nginx servers: ${fault}`,
          run: () => withTeardown(async (t) => playNchan(t, await start(t))),
        },
        {
          name: `rspamd learns, classifies, and goes on expiring its tokens: ${fault}`,
          run: async () => void (await runProgram(process.execPath, [...scriptOf("test/interop/servers/rspamd.ts"), fault])),
        },
      ]),
      print,
    ),
};
