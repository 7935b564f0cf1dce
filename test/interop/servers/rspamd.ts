/**
 * rspamd keeps its Bayes tokens in the store, and gives them TTLs in a long scan, whose cursor it stores too. The argument names a fault.
 * rspamd calls outside services by default, so this program moves into a network namespace that has only loopback.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { freePort } from "../../support/ports.ts";
import { temporaryFolder, withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { isInsideNamespace, restartInNamespace } from "../../torture/site.ts";
import type { PrimaryCluster } from "../failover/cluster.ts";
import { startHaproxy } from "../failover/haproxy.ts";
import { startProgram } from "../failover/programs.ts";
import { Ledger } from "../failover/scenario.ts";
import { runProgram } from "../section.ts";
import { FAULTS } from "./faults.ts";

/** The keys of the scan begin with the hash of its pattern. */
const SCAN_STATE = createHash("sha1").update("RS*_*").digest("hex");

/** Resolves with the URL of its controller. */
async function startRspamd(t: Teardown, ledger: Ledger, storePort: number): Promise<string> {
  assert.deepEqual(Object.keys(networkInterfaces()), ["lo"]);
  const [folder, port] = await Promise.all([temporaryFolder(t), freePort()]);
  const config = `
    options { tempdir = "${folder}"; url_tld = "${folder}/tlds"; disable_hyperscan = true; dns { nameserver = ["127.0.0.1"]; } }
    logging { type = "console"; level = "info"; }
    actions { reject = 15; }
    worker "controller" { bind_socket = "127.0.0.1:${port}"; secure_ip = "127.0.0.1"; }
    modules { path = "/usr/share/rspamd/plugins/bayes_expiry.lua"; }
    bayes_expiry { interval = 1; count = 50; }
    classifier "bayes" {
      tokenizer { name = "osb"; }
      cache { backend = "redis"; }
      servers = "127.0.0.1:${storePort}"; timeout = 60s;
      backend = "redis"; new_schema = true; expire = 86400; min_learns = 1;
      statfile { symbol = "BAYES_HAM"; spam = false; }
      statfile { symbol = "BAYES_SPAM"; spam = true; }
    }`;
  await writeFile(join(folder, "rspamd.conf"), config);
  // Compiling the full list of domains takes a minute.
  await writeFile(join(folder, "tlds"), "org\n");
  const folders = ["DBDIR", "RUNDIR", "LOGDIR", "LOCAL_CONFDIR"].map((name) => `--var=${name}=${folder}`);
  // In a PID namespace, its workers end with it.
  const rspamd = ["rspamd", "--no-fork", "--insecure", `--config=${join(folder, "rspamd.conf")}`, ...folders];
  startProgram(t, ledger, ["unshare", "--pid", "--fork", "--kill-child", ...rspamd]);
  return `http://127.0.0.1:${port}`;
}

function mailOf(topic: string, ending = ""): string {
  const words = Array.from({ length: 40 }, (_, at) => topic + String.fromCharCode(97 + (at % 26), 97 + Math.floor(at / 26)));
  return `From: ann@example.org\r\nTo: bob@example.org\r\nSubject: hello\r\n\r\n${words.join(" ")} ${ending}\r\n`;
}

async function play(t: Teardown, cluster: PrimaryCluster): Promise<void> {
  const ledger = new Ledger();
  const options = { nodes: [{ name: "rspamd", port: 0, lines: ledger.lines }] };
  const storePort = cluster.sentinels.length === 1 ? cluster.sentinels[0]!.port : await startHaproxy(t, cluster, ledger);
  const redis = new Redis(storePort, "127.0.0.1", { maxRetriesPerRequest: null }).on("error", ledger.note);
  t.teardown(() => redis.disconnect());
  // A node starts Lua for its first script. If that takes a second, rspamd 3.4 loads its script twice, and then never again.
  for (const { port } of cluster.sentinels) await runProgram("redis-cli", ["-p", String(port), "SCRIPT", "LOAD", "return 1"]);
  const url = await startRspamd(t, ledger, storePort);
  const post = async (path: string, body: string): Promise<string> => {
    const response = await fetch(url + path, { method: "POST", body, headers: { connection: "close" } });
    const text = await response.text();
    assert.ok(response.ok, `${path}: ${text}`);
    return text;
  };
  const until = <T>(what: string, poll: () => Promise<T>) => waitFor(what, () => poll().catch((error) => void ledger.note(error)), options);
  await until("rspamd to listen", () => post("/ping", ""));

  // Tokens that are neither clearly spam nor clearly ham get a TTL.
  for (const [at, path] of ["/learnspam", "/learnspam", "/learnham"].entries()) await post(path, mailOf("mixed", `ending${"xyz"[at]}`));
  const keys = await redis.keys("RS_*");
  const counts = await Promise.all(keys.map((key) => redis.hmget(key, "S", "H")));
  const tokens = keys.filter((_, at) => counts[at]!.join() === "2,1");
  assert.ok(tokens.length > 100, `${tokens.length} tokens`);
  const lasting = async () => (await Promise.all(tokens.map((key) => redis.ttl(key)))).filter((ttl) => ttl === -1).length;
  // rspamd skips its steps while another host holds this lock.
  await until("the scan to stop in its middle", async () => {
    await redis.set(`${SCAN_STATE}_lock`, "another host");
    const isInMiddle = Number(await redis.get(`${SCAN_STATE}_cursor`)) > 0;
    if (!isInMiddle) await redis.del(`${SCAN_STATE}_lock`).then(() => sleep(2_000));
    return isInMiddle;
  });
  await Promise.all(tokens.map((key) => redis.persist(key)));

  await cluster.fail();
  await until("the lock to be released", () => redis.del(`${SCAN_STATE}_lock`));
  await until("every token to have a TTL", async () => (await lasting()) === 0);
  for (const ending of ["endingx", "endingy", "endingz"]) {
    await post("/learnspam", mailOf("prize", ending));
    await post("/learnham", mailOf("meeting", ending));
  }
  assert.match(await post("/checkv2", mailOf("prize", "today")), /BAYES_SPAM/);
  assert.match(await post("/checkv2", mailOf("meeting", "today")), /BAYES_HAM/);
}

if (isInsideNamespace()) {
  execFileSync("ip", ["link", "set", "lo", "up"]);
  await withTeardown(async (t) => play(t, await FAULTS[process.argv[2]!]!(t)));
} else process.exitCode = (await restartInNamespace()).broken.length;
