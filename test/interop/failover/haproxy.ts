/** A load balancer in front of the nodes, for clients that know no Sentinel. */
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { freePort } from "../../support/ports.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import type { PrimaryCluster } from "./cluster.ts";
import { startProgram } from "./programs.ts";
import type { Ledger } from "./scenario.ts";

/** Resolves with its port. `check`: the route that a node must answer to get connections. */
export async function startHaproxy(t: Teardown, { sentinels }: PrimaryCluster, ledger: Ledger, check = "/livez"): Promise<number> {
  const [folder, port] = await Promise.all([temporaryFolder(t), freePort()]);
  const config = `
    listen concord
      bind 127.0.0.1:${port}
      mode tcp
      balance roundrobin
      option httpchk GET ${check}
      option redispatch
      timeout connect 1s
      timeout client 1h
      timeout server 1h
      log stdout format raw daemon
      log-format "connected to %s"
      option logasap
      ${sentinels.map((node, at) => `server node${at + 1} ${node.host}:${node.port} check inter 1s on-marked-down shutdown-sessions`).join("\n")}
`;
  await writeFile(join(folder, "haproxy.cfg"), config);
  startProgram(t, ledger, [needTool("haproxy"), "-db", "-f", join(folder, "haproxy.cfg")]);
  await waitFor("HAProxy to listen", () => accepts(port));
  return port;
}

function accepts(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  return once(socket, "connect")
    .then(Boolean, () => false)
    .finally(() => socket.destroy());
}
