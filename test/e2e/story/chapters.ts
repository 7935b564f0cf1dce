/** What the reader of the guide does, and what happens to the cluster meanwhile. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { waitFor } from "../../support/wait.ts";
import type { Application } from "./application.ts";
import { NAMES, TARBALL, type Cluster } from "./cluster.ts";
import { exampleIn, follow, spanIn } from "./guide.ts";
import { copy, type Server } from "./hosts.ts";

/** The primary keeps the results for a silent node for 10 s after its last poll, and then discards them. */
const FROZEN_MS = 16_000;

/** Each node goes back to the last release before the next one starts. Once all had this version, there would be no way back. */
export async function deploy(cluster: Cluster, olderTarball: string): Promise<void> {
  const { desk, servers } = cluster;
  await desk.run(`npm install --global ./${TARBALL}`);
  for (const piece of ["keygen cluster.key", "keygen --tokens tokens", "concord certs"]) await follow(desk, "security", piece);
  for (const [at, name] of NAMES.entries()) {
    await cluster.install(name);
    await installVersion(cluster, servers[at]!, olderTarball);
  }
  cluster.setVariables();
  await cluster.untilHealthy();
  await follow(desk, "deploying", "oauth2-bearer");
  for (const server of servers) {
    await waitFor("a scheduled backup", async () => /\.backup$/m.test(await server.run("ls /var/lib/concord-backups")));
    assert.doesNotMatch(server.journal, /failed/);
  }
}

export async function importFromRedis({ desk }: Cluster): Promise<void> {
  await desk.run("redis-server --bind 127.0.0.1 --save '' --daemonize yes --pidfile redis.pid");
  await waitFor("Redis", () => desk.run("env -u REDISCLI_AUTH redis-cli -e RPUSH jobs imported").catch(() => false));
  await follow(desk, "from-redis", "npm install");
  await follow(desk, "from-redis", "concord import");
}

export async function backUp({ desk }: Cluster): Promise<void> {
  await follow(desk, "backups", "concord backup");
  await follow(desk, "backups", "--dry-run");
}

export async function handOver(cluster: Cluster, application: Application): Promise<void> {
  const { primary } = await cluster.roles();
  assert.equal(await follow(cluster.desk, "from-redis", "SENTINEL failover"), "OK\n");
  assert.notEqual((await cluster.roles()).primary, primary);
  await application.moreJobs();
  await follow(cluster.desk, "from-redis", "concord primary");
  assert.equal((await cluster.roles()).primary.name, "n1");
}

export async function restartAll(cluster: Cluster, application: Application): Promise<void> {
  await assert.rejects(application.redis.bgsave());
  assert.match(await cluster.desk.run("concord doctor || true"), /refused BGSAVE/);
  await cluster.rollingRestart((server) => server.run(spanIn("restarting", "systemctl restart")));
}

async function installVersion({ desk }: Cluster, server: Server, tarball: string): Promise<void> {
  copy(desk, server, tarball);
  await server.run(spanIn("upgrading", "npm install").replace(TARBALL, tarball));
  assert.equal(`concord-${(await server.run("concord --version")).trim()}.tgz`, tarball);
}

export async function upgradeOneAndGoBack(cluster: Cluster, olderTarball: string): Promise<void> {
  for (const tarball of [TARBALL, olderTarball])
    await cluster.rollingRestart((server) => installVersion(cluster, server, tarball), cluster.servers.slice(0, 1));
}

export async function upgrade(cluster: Cluster): Promise<void> {
  await cluster.desk.run("concord backup before-upgrade.backup");
  await cluster.rollingRestart((server) => installVersion(cluster, server, TARBALL));
}

export async function freezeFollower(cluster: Cluster, application: Application): Promise<void> {
  const { follower } = await cluster.roles();
  await follower.run("systemctl kill --signal=STOP concord");
  await sleep(FROZEN_MS);
  await application.moreJobs();
  await follower.run("systemctl kill --signal=CONT concord");
}

/** The unit starts it again. */
export async function killPrimary(cluster: Cluster): Promise<void> {
  const { primary } = await cluster.roles();
  await primary.run("systemctl kill --signal=KILL concord");
  await cluster.untilReady(primary);
}

export async function replaceMachine(cluster: Cluster): Promise<void> {
  const { follower } = await cluster.roles();
  await follower.die();
  await cluster.install(follower.name);
  await cluster.untilReady(follower);
}

/** n3 is off while all keys are deleted. The page says to pause the programs that write the lost keys. */
export function undoMistake(cluster: Cluster, application: Application): Promise<void> {
  const { desk, servers } = cluster;
  const { redis } = application;
  const off = servers[2]!;
  return application.whileIdle(async () => {
    await redis.multi().hset("user:1", "name", "Ann").set("user:2", "Bob").select(3).set("job:1", "a").select(0).exec();
    await off.run("systemctl stop concord");
    await redis.flushall();
    await redis.hset("user:1", "seen", "now");
    await Promise.any(
      servers.slice(0, 2).map(async (server) => assert.match(await server.run(exampleIn("mistakes", "journalctl").text), /FLUSHALL/)),
    );
    await follow(off, "mistakes", "concord backup");
    copy(off, desk, "before.backup");
    await off.run("systemctl start concord");
    await cluster.untilReady(off);
    for (const piece of ["--list", "user:2", "job:"]) await follow(desk, "mistakes", piece);
    await follow(desk, "mistakes", "backup --node=$CONCORD_NODE\n");
    assert.match(await lookAtBackup(cluster), /"name":"Ann"/);
    for (const piece of ["--overwrite", "--expired"]) await follow(desk, "mistakes", piece);
    assert.deepEqual([await redis.hgetall("user:1"), await redis.get("user:2")], [{ name: "Ann" }, "Bob"]);
  });
}

async function lookAtBackup({ desk }: Cluster): Promise<string> {
  const { profile } = desk;
  desk.profile = "";
  await follow(desk, "mistakes", "--data=data/before");
  await desk.run(`exec >before.log 2>&1\n${exampleIn("mistakes", "concord serve").text}`);
  const value = await waitFor("the backup's node", () => follow(desk, "mistakes", "concord get").catch(() => false as const));
  await desk.run("kill $(cat data/before/concord-pid)");
  desk.profile = profile;
  return value;
}

/** `counted`: the counter before and after the backup. */
export function restore(cluster: Cluster, application: Application, counted: readonly [number, number]): Promise<void> {
  const { desk, servers } = cluster;
  return application.whileIdle(async () => {
    for (const server of servers) await follow(server, "backups", "systemctl stop");
    copy(desk, servers[0]!, "monday.backup");
    await follow(servers[0]!, "backups", "--data=");
    for (const server of servers) await server.run(spanIn("backups", "systemctl start"));
    await cluster.untilHealthy();
    const counter = Number(await desk.run("concord get counter"));
    assert.ok(
      counter >= counted[0] && counter <= counted[1],
      `the counter ${counter} is not from the time of the backup: ${counted.join()}`,
    );
    assert.equal(await application.redis.exists("user:2"), 0);
    await assert.rejects(desk.run("env -u CONCORD_TOKEN_FILE concord get counter"), /token/);
    application.rewind(counter);
  });
}
