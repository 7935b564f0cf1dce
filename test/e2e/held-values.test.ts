/** Expired strings wait for a dead member, but not at the price of a full disk. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { testWithSmallDisk, withSmallDisk } from "../support/conditions.ts";
import { send } from "../support/http.ts";
import { freePorts } from "../support/ports.ts";
import { allUp } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";

const DISK_BYTES = 48 * 1024 * 1024;
const PAGE = "x".repeat(3_000);

testWithSmallDisk("a cache and a rate limiter beside a dead member write more than the disk holds, and none is refused", async (t) => {
  const [ports, disk, folder] = await Promise.all([freePorts(2), temporaryFolder(t), temporaryFolder(t)]);
  const peers = ports.map((port) => `http://localhost:${port}`);
  const [node, dead] = await Promise.all([
    new NodeProcess(t, ports[0]!, { name: "a", folder: join(disk, "data"), peers }).start({ wrap: withSmallDisk(disk, DISK_BYTES) }),
    new NodeProcess(t, ports[1]!, { name: "b", folder, peers }).start(),
  ]);
  await allUp([node, dead]);
  const redis = new Redis({ port: node.port, host: "localhost", enableAutoPipelining: true });
  t.teardown(() => redis.disconnect());
  await dead.end("SIGKILL");

  await redis.set("session", "1", "PX", 100);
  const isHeld = async () => /^concord_expired_collections_held\{/m.test((await send(node.url, "GET", "/metrics")).text);
  await waitFor("the session to wait for the dead member", isHeld, { nodes: [node] });
  t.is(await redis.dbsize(), 0);

  for (let round = 0; round * 30 * PAGE.length < DISK_BYTES; round++) {
    const pages = Array.from({ length: 30 }, (_, at) => redis.set(`page:${round}:${at}`, PAGE, "PX", 500));
    const limit = redis.incr("limit").then((count) => (count === 1 ? redis.pexpire("limit", 300) : 1));
    await Promise.all([...pages, limit, sleep(80)]);
  }
  await waitFor("the counts to leave out what has expired", async () => (await redis.dbsize()) === 0, { nodes: [node] });
});
