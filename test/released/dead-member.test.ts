/**
 * A cluster of the last release is upgraded beside a dead member, under sessions, logouts and counters.
 * A dead member of 0.13.0 has kept that cluster from raising its level.
 */
import test from "ava";
import { Redis } from "ioredis";
import { forget } from "../../cmd/commands/members.ts";
import { featuresOf, formatOf } from "../../lib/storage/folder.ts";
import { runCommand } from "../cmd/terminal.ts";
import { send } from "../support/http.ts";
import { allUp, createProcessCluster, sameHash } from "../support/process-clusters.ts";
import { NodeProcess } from "../support/processes.ts";
import { waitFor } from "../support/wait.ts";
import { NEWEST, releasedProgram, THIRTEENTH } from "./releases.ts";

const CASES = ["0.13.0", "0.14.0"].flatMap((version) => ["returns and is upgraded", "is forgotten"].map((fate) => ({ version, fate })));

for (const { version, fate } of CASES)
  test.serial(`sessions, logouts, counters and tokens keep their meaning beside a dead member of ${version} that ${fate}`, async (t) => {
    const [cluster, program] = [await createProcessCluster(t, { count: 3, proxied: true }), await releasedProgram(t, NEWEST)];
    const nodeWith = (at: number, release: readonly string[]) =>
      new NodeProcess(t, cluster.nodes[at]!.port, { ...cluster.nodes[at]!.options, program: release });
    const first = version === "0.13.0" ? await releasedProgram(t, THIRTEENTH) : program;
    const nodes = [0, 1, 2].map((at) => nodeWith(at, first));
    const redis = nodes.map(({ port }) => new Redis(port, "127.0.0.1", { lazyConnect: true }).on("error", () => undefined));
    t.teardown(() => redis.forEach((client) => client.disconnect()));
    const [a, b] = redis as [Redis, Redis];
    const upgrade = async (at: number): Promise<void> => {
      await nodes[at]!.end("SIGTERM");
      nodes[at] = await cluster.nodes[at]!.start();
    };
    const expect = (running: number, wanted: Record<string, string | null>): Promise<unknown> => {
      const shows = async (client: Redis) => String(await client.mget(Object.keys(wanted))) === String(Object.values(wanted));
      const allShow = async () => (await Promise.all(redis.slice(0, running).map(shows))).every(Boolean);
      return waitFor(JSON.stringify(wanted), allShow, { nodes });
    };
    const isLevelCurrent = async (at: number) => (await featuresOf(nodes[at]!.options.folder!)).isLevelCurrent;
    await Promise.all(nodes.map((node) => node.start()));
    await allUp(nodes);
    for (const at of first === program ? [] : [0, 1]) {
      await nodes[at]!.end("SIGTERM");
      nodes[at] = await nodeWith(at, program).start();
    }

    for (const key of ["kept", "first", "second", "last"]) await a.set(key, "user", "EX", 600);
    for (const key of ["kept", "first", "second", "last"]) await a.expire(key, 3_600);
    for (const client of redis) await client.incrby("views", 100);
    await a.set("order", "new");
    await sameHash(nodes);
    // A node that has started empty may still wait for node3's data, until a ping shows that it has it all.
    for (const { url } of nodes) await waitFor("readiness", async () => (await send(url, "GET", "/readyz")).status === 200, { nodes });
    const { token } = (await nodes[0]!.client.store.read("order"))!;
    await nodes[2]!.end("SIGKILL");
    if (version === "0.13.0") t.is(await formatOf(nodes[0]!.options.folder!), 15);

    for (const [at, key] of ["first", "second"].entries()) {
      await upgrade(at);
      cluster.cut();
      await Promise.all([a.del(key), b.expire(key, 7_200), a.expire("kept", 7_200), a.incr("views"), b.incr("views")]);
      await a.set("brief", "1", "PX", 300);
      cluster.heal();
      await expect(2, { kept: "user", [key]: null, brief: null, views: String(302 + 2 * at) });
    }
    t.false(await isLevelCurrent(0));

    const running = fate === "is forgotten" ? 2 : 3;
    if (running === 2) t.like(await runCommand(forget, ["node3", `--node=${nodes[0]!.url}`]), { exitCode: 0 });
    else {
      await nodes[2]!.start();
      const isRefused = () => nodes[0]!.lines.some((line) => line.includes("exchanges no data with node3"));
      if (version === "0.13.0") await waitFor("the refusal", isRefused, { nodes });
      await expect(version === "0.13.0" ? 2 : 3, { kept: "user", first: null, second: null, brief: null, views: "304" });
      await upgrade(2);
      await expect(3, { kept: "user", first: null, second: null, brief: null, views: "304" });
    }
    for (let at = 0; at < running; at++) await waitFor("the new level", () => isLevelCurrent(at), { nodes });

    await nodes[1]!.client.store.put("order", '"packed"', { token });
    cluster.cut();
    await Promise.all([a.del("last", "views"), b.expire("last", 7_200), b.incr("views")]);
    cluster.heal();
    await expect(running, { kept: "user", first: null, second: null, last: null, views: "1", order: "packed" });
    t.like(await nodes[0]!.client.store.read("order"), { siblings: 1 });
    for (const client of redis.slice(0, running)) t.true((await client.ttl("kept")) > 3_600);
  });
