/** A queue or a stream that has filled the disk is worked off by its usual consumers, from a reserve that stays bounded. */
import { appendFile } from "node:fs/promises";
import { join } from "node:path";
import type { ExecutionContext } from "ava";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { testWithSmallDisk, withSmallDisk } from "../support/conditions.ts";
import { freePorts } from "../support/ports.ts";
import { NodeProcess } from "../support/processes.ts";
import { temporaryFolder } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { compared } from "../support/explained.ts";

const DISK_BYTES = 16 * 1024 * 1024;
const PAYLOAD = "x".repeat(10_000);

/** Each node has a disk of its own. Several nodes are voters. */
async function start(t: ExecutionContext, count: number) {
  const ports = await freePorts(count);
  const [peers, names] = [ports.map((port) => `http://localhost:${port}`), ports.map((_, at) => `n${at}`)];
  const disks = await Promise.all(ports.map(() => temporaryFolder(t)));
  const nodes = await Promise.all(
    ports.map((port, at) =>
      new NodeProcess(t, port, { name: names[at]!, folder: join(disks[at]!, "data"), peers }).start({
        wrap: withSmallDisk(disks[at]!, DISK_BYTES),
        extra: count > 1 ? [`--voters=${names.join()}`] : [],
      }),
    ),
  );
  const connection = { port: ports[0]!, host: "localhost" };
  const redis = new Redis(connection);
  t.teardown(() => redis.disconnect());
  await waitFor("the first write", () => redis.xadd("probe", "*", "f", "v").catch(() => undefined), { nodes });
  return { nodes, connection, redis, otherFile: `/proc/${nodes[0]!.pid}/root${disks[0]}/other` };
}

/** Resolves with the number of writes before the first that is refused. */
async function untilRefused(t: ExecutionContext, write: (at: number) => Promise<unknown>): Promise<number> {
  let count = 0;
  const fill = async (): Promise<void> => {
    for (; count * PAYLOAD.length < DISK_BYTES; count++) await write(count);
  };
  await t.throwsAsync(fill, { message: /MISCONF/ });
  return count;
}

for (const [mode, count] of Object.entries({ "one node": 1, "three voters": 3 })) {
  testWithSmallDisk(`a BullMQ worker empties a queue that has filled the disk of ${mode}`, async (t) => {
    const { nodes, connection } = await start(t, count);
    const queue = new Queue("q", { connection, defaultJobOptions: { removeOnComplete: true } });
    t.teardown(() => queue.close());
    const jobs = await untilRefused(t, () => queue.add("job", PAYLOAD));
    let completed = 0;
    const worker = new Worker("q", () => Promise.resolve("done"), { connection, concurrency: 10 });
    t.teardown(() => worker.close(true));
    // The first check for stalled jobs is refused, because it creates a key.
    worker.on("error", () => undefined).on("completed", () => completed++);
    await waitFor("all jobs are done", () => completed === jobs, { nodes });
    await waitFor("a new job fits", () => queue.add("job", PAYLOAD).catch(() => undefined), { nodes });
  });

  testWithSmallDisk(`a consumer group works off a stream that has filled the disk of ${mode}`, async (t) => {
    const { nodes, redis } = await start(t, count);
    await redis.xgroup("CREATE", "s", "g", "0", "MKSTREAM");
    const records = await untilRefused(t, () => redis.xadd("s", "*", "f", PAYLOAD));
    const read = async (): Promise<string[]> => {
      const reply = (await redis.xreadgroup("GROUP", "g", "ann", "STREAMS", "s", ">")) as [string, [string][]][] | null;
      return reply?.[0]![1].map(([id]) => id) ?? [];
    };
    let delivered = 0;
    for (let ids = await read(); ids.length > 0; ids = await read()) {
      // The delivery may have used the last free space. A claim then takes 250 records at a time, and its cursor names the next one.
      for (let at = 0; at < ids.length;) {
        const reply = (await redis.xautoclaim("s", "g", "bob", 0, at === 0 ? "0" : ids[at]!, "COUNT", 10_000, "JUSTID")) as [string];
        const end = reply[0] === "0-0" ? ids.length : at + 250;
        t.deepEqual(reply, [ids[end] ?? "0-0", ids.slice(at, end), []]);
        at = end;
      }
      t.deepEqual([await redis.expire("s", 3_600), await redis.xack("s", "g", ...ids)], [1, ids.length]);
      delivered += ids.length;
      if (delivered === records) t.is(await redis.xdel("s", ids[0]!), 1);
    }
    t.is(await redis.xtrim("s", "MAXLEN", 0), records - 1);
    await waitFor("a new record fits", () => redis.xadd("s", "*", "f", PAYLOAD).catch(() => undefined), { nodes });
  });
}

testWithSmallDisk("jobs move after another program has filled the disk, until the reserve is used up; deletions go on", async (t) => {
  const { nodes, redis, otherFile } = await start(t, 1);
  await redis.rpush("waiting", ...Array.from({ length: 2_000 }, (_, at) => at));
  await redis.xadd("probe", "*", "f", "v");
  await t.throwsAsync(appendFile(otherFile, Buffer.alloc(DISK_BYTES)), { code: "ENOSPC" });
  await untilRefused(t, () => redis.rpush("waiting", PAYLOAD));
  t.is(await redis.lmove("waiting", "active", "LEFT", "RIGHT"), "0");
  const finish = "redis.call('RPUSH', KEYS[2], ARGV[1]) return redis.call('LPOP', KEYS[1])";
  t.true(...compared(await untilRefused(t, () => redis.eval(finish, 2, "waiting", "results", PAYLOAD)), ">", 0));
  t.deepEqual([await redis.xtrim("probe", "MAXLEN", 0), await redis.del("results")], [2, 1]);
  t.truthy(await redis.lmove("waiting", "active", "LEFT", "RIGHT"));
  t.is((await nodes[0]!.end("SIGTERM")).code, 0);
});
