/** The usual ways to count, through real sockets: at the holders of a ring, with and without a split. */
import test, { type ExecutionContext } from "ava";
import { Redis } from "ioredis";
import { send } from "../../../support/http.ts";
import { startProxiedCluster, until } from "../../../support/nodes.ts";
import { openProxy } from "../../../support/proxy.ts";
import { RING, settled } from "../../../support/rings.ts";
import { IdiomRuns } from "../idioms.ts";

async function startSplitRing(t: ExecutionContext, count: number) {
  const nodes = await startProxiedCluster(
    t,
    count,
    (port) => openProxy(t, port),
    () => ({ ...RING, timeoutMs: 60_000 }),
  );
  await settled(nodes);
  const clients = nodes.map(({ port }) => new Redis(port, "127.0.0.1"));
  t.teardown(() => clients.forEach((client) => client.disconnect()));
  const cut = () => nodes.forEach(({ proxy }) => proxy.begin({ kind: "refuse" }));
  return { nodes, clients, cut, heal: () => nodes.forEach(({ proxy }) => proxy.end()) };
}

for (const count of [2, 3])
  test.serial(`on a ring of ${count}, each increment counts once`, async (t) => {
    const { nodes, clients, cut, heal } = await startSplitRing(t, count);
    const runs = new IdiomRuns();
    const isRight = async () => (await Promise.all(clients.map((client) => runs.wrongAt(client)))).flat().length === 0;
    for (let round = 0; round < 4; round++) {
      // With three nodes, one would reach no holder of some keys.
      const isSplit = count === 2 && round % 2 === 1;
      if (isSplit) cut();
      // Two holders that both collect would take the same increments, so one client does.
      await Promise.all([...clients.map((client, at) => runs.count(client, 1 + at + 10 * round)), runs.collect(clients[0]!, round)]);
      heal();
      await until("the counts to add up", isRight, nodes).catch(() => undefined);
      for (const client of clients) t.deepEqual(await runs.wrongAt(client), [], `round ${round}`);
    }
  });

test.serial("on a ring, FLUSHDB and a prefix's deletion reach the expired keys of other holders", async (t) => {
  const { nodes, clients } = await startSplitRing(t, 3);
  const keys = Array.from({ length: 40 }, (_, at) => `${at % 2 === 0 ? "a" : "b"}/${at}`);
  await Promise.all(keys.map((key) => clients[0]!.set(key, "1", "PX", 1)));
  // Without ticks, no sweep removes them.
  const stored = () => nodes.reduce((sum, { kv }) => sum + kv.list({ prefix: "", limit: 100, includesHidden: true }).entries.length, 0);
  await until("all copies", () => stored() === 2 * keys.length);
  t.like(await send(nodes[0]!.url, "DELETE", "/v1/kv?prefix=a/"), { json: { deleted: 0 } });
  await until("half of them to go", () => stored() === keys.length);
  await clients[0]!.flushdb();
  await until("the rest to go", () => stored() === 0);
});
