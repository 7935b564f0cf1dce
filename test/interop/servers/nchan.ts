/** Two nginx servers share Nchan's channels through the store. One publishes, and a client of the other polls. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort } from "../../support/ports.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import type { PrimaryCluster } from "../failover/cluster.ts";
import { startHaproxy } from "../failover/haproxy.ts";
import { startProgram } from "../failover/programs.ts";
import { keepDoing, keepSending, Ledger } from "../failover/scenario.ts";

export const NCHAN_MODULE = "/usr/lib/nginx/modules/ngx_nchan_module.so";

const MESSAGES = 30;

/** Resolves with its URL. Nchan would connect to each follower that INFO lists, and refuse a second master, so discovery is off. */
async function startNchan(t: Teardown, ledger: Ledger, storePort: number): Promise<string> {
  const [folder, port] = await Promise.all([temporaryFolder(t), freePort()]);
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${folder}/${name};`);
  const config = `
    load_module ${NCHAN_MODULE};
    daemon off; master_process off; pid ${folder}/pid; error_log stderr notice;
    events {}
    http {
      access_log off; ${paths.join(" ")}
      upstream concord {
        nchan_redis_server 127.0.0.1:${storePort};
        nchan_redis_discovered_ip_range_blacklist 127.0.0.0/8;
      }
      server {
        listen 127.0.0.1:${port};
        location / { nchan_pubsub; nchan_channel_id news; nchan_redis_pass concord; nchan_message_buffer_length 10000; }
      }
    }`;
  await writeFile(join(folder, "nginx.conf"), config);
  startProgram(t, ledger, [needTool("nginx"), "-e", "stderr", "-c", join(folder, "nginx.conf")]);
  return `http://127.0.0.1:${port}/`;
}

/** Each long poll names the last message that it has got. */
function keepPolling(t: Teardown, ledger: Ledger, url: string, received: Set<number>): void {
  let headers = {};
  keepDoing(t, ledger, async () => {
    const response = await fetch(url, { headers, signal: AbortSignal.timeout(5_000) });
    const text = await response.text();
    assert.equal(response.status, 200, `a poll got ${response.status}`);
    received.add(Number(text));
    headers = { "if-modified-since": response.headers.get("last-modified"), "if-none-match": response.headers.get("etag") };
  });
}

export async function playNchan(t: Teardown, cluster: PrimaryCluster): Promise<void> {
  const ledger = new Ledger();
  const { acknowledged, done, lines } = ledger;
  // Nchan looks for missed messages only after it has lost its connection, and a follower would keep that open.
  const storePort = cluster.sentinels.length === 1 ? cluster.sentinels[0]!.port : await startHaproxy(t, cluster, ledger, "/primary");
  const [publisher, subscriber] = [await startNchan(t, ledger, storePort), await startNchan(t, ledger, storePort)];
  keepPolling(t, ledger, subscriber, done);
  keepSending(t, ledger, async (message) => {
    const response = await fetch(publisher, { method: "POST", body: String(message), signal: AbortSignal.timeout(5_000) });
    await response.text();
    assert.ok(response.ok, `a message got ${response.status}`);
  });
  const options = { nodes: [{ name: "nginx", port: 0, lines }] };
  const expectMore = async (when: string, received: ReadonlySet<number>): Promise<void> => {
    const enough = acknowledged.length + MESSAGES;
    await waitFor(`messages to be accepted ${when}`, () => acknowledged.length >= enough, options);
    await waitFor(`all accepted messages ${when}`, () => acknowledged.slice(0, enough).every((one) => received.has(one)), options);
  };
  await expectMore("before the fault", done);
  await cluster.fail();
  await expectMore("after the fault", done);
  // A new server has no messages in its own memory.
  const stored = new Set<number>();
  keepPolling(t, ledger, await startNchan(t, ledger, storePort), stored);
  await expectMore("at a new server", stored);
}
