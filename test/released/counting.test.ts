/** A cluster of the last release is upgraded while its clients count, and holds deadlines that this version derives in another way. */
import { setTimeout as sleep } from "node:timers/promises";
import test from "ava";
import { Redis } from "ioredis";
import { scrub } from "../../cmd/commands/scrub.ts";
import { featuresOf } from "../../lib/storage/folder.ts";
import { IdiomRuns } from "../cluster/counting/idioms.ts";
import { runCommand } from "../cmd/terminal.ts";
import { someOf } from "../support/explained.ts";
import { allUp, createProcessCluster, sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";
import { NEWEST, releasedProgram } from "./releases.ts";

test("counts stay right through an upgrade, stuck counters end, and no log speaks of damage", async (t) => {
  const [cluster, program] = [await createProcessCluster(t, { count: 2, proxied: true }), await releasedProgram(t, NEWEST)];
  const nodes = cluster.nodes.map(({ port, options }) => new NodeProcess(t, port, { ...options, program }));
  const clients = nodes.map(({ port }) => new Redis(port, "127.0.0.1", { lazyConnect: true }).on("error", () => undefined));
  t.teardown(() => clients.forEach((client) => client.disconnect()));
  const [a, b] = clients as [Redis, Redis];
  await Promise.all(nodes.map((node) => node.start()));
  await allUp(nodes);

  await a.pipeline().incr("stuck").hincrby("hash", "stuck", 1).exec();
  await sameHash(nodes);
  cluster.cut();
  await a.pipeline().pexpire("stuck", 100).call("HPEXPIRE", "hash", 100, "FIELDS", 1, "stuck").exec();
  // The first window of A overlaps that of B, which overlaps the second of A.
  await a.pipeline().incrby("chained", 5).pexpire("chained", 1_000).exec();
  await b.pipeline().incrby("chained", 5).pexpire("chained", 2_000).exec();
  await sleep(1_100);
  await a.pipeline().incrby("chained", 5).pexpire("chained", 3_600_000).exec();
  await b.pipeline().incr("stuck").hincrby("hash", "stuck", 1).exec();
  cluster.heal();
  await sameHash(nodes);
  t.deepEqual([await a.mget("stuck", "chained"), await a.ttl("stuck")], [["2", "15"], -1]);

  const runs = new IdiomRuns();
  const expectRightCounts = async (): Promise<void> => {
    const isRight = async () => (await Promise.all(clients.map((client) => runs.wrongAt(client)))).flat().length === 0;
    await waitFor("the counts to add up", isRight, { nodes }).catch(() => undefined);
    for (const client of clients) t.deepEqual(await runs.wrongAt(client), []);
  };
  // The last release loses counts of a concurrent creation or removal. So the keys exist, and collections happen between the splits.
  await runs.count(a, 1);
  await expectRightCounts();
  for (const at of [0, 1]) {
    await nodes[at]!.end("SIGTERM");
    nodes[at] = await cluster.nodes[at]!.start();
    await allUp(nodes);
    await runs.collect(a, at);
    await runs.count(a, 2);
    await expectRightCounts();
    cluster.cut();
    await Promise.all(clients.map((client) => runs.count(client, 10, at === 0 ? "PERSIST" : undefined)));
    cluster.heal();
    await expectRightCounts();
  }
  for (const { options } of nodes)
    await waitFor("the new level", async () => (await featuresOf(options.folder!)).isLevelCurrent, { nodes });
  cluster.cut();
  await Promise.all([runs.collect(a, 0), runs.count(b, 100)]);
  cluster.heal();
  await expectRightCounts();

  const haveEnded = async () => String([await b.mget("stuck", "chained"), await b.hget("hash", "stuck")]) === ",5,";
  await waitFor("the stuck counters to end", haveEnded, { nodes });
  for (const { url, lines } of nodes) {
    t.like(await runCommand(scrub, [`--node=${url}`]), { exitCode: 0 });
    t.false(...someOf(lines, (line) => /(?<!no )damage|repaired its/.test(line)));
  }
});
