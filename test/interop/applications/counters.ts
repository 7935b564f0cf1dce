/** The commands with which Mastodon and Sidekiq 7 keep statistics. Neither program is in Debian 12, so these are replayed. */
import assert from "node:assert/strict";
import type { Redis } from "ioredis";
import type { RunningNode } from "../../../lib/server/serve.ts";
import { waitFor } from "../../support/wait.ts";
import { load } from "../section.ts";

async function withClients(nodes: readonly RunningNode[], use: (clients: readonly Redis[]) => Promise<void>): Promise<void> {
  const { Redis: Client } = await load<{ readonly Redis: typeof Redis }>("ioredis");
  const clients = nodes.map(({ port }) => new Client(port, "127.0.0.1"));
  try {
    await use(clients);
  } finally {
    for (const client of clients) client.disconnect();
  }
}

/** Both nodes record the accounts that use a tag, at the same time. A week's count is the union of its days. */
export function useMastodonTrends(...nodes: readonly RunningNode[]): Promise<void> {
  return withClients(nodes, async (clients) => {
    const record = async (client: Redis, day: number, account: number): Promise<void> => {
      const key = `activity:tags:7:${day}`;
      await client.pipeline().incrby(key, 1).pfadd(`${key}:accounts`, account).expire(key, 86_400).expire(`${key}:accounts`, 86_400).exec();
    };
    await Promise.all(Array.from({ length: 60 }, (_, n) => record(clients[n % 2]!, n % 3, n % 40)));
    const days = [0, 1, 2].map((day) => `activity:tags:7:${day}:accounts`);
    for (const client of clients) {
      await waitFor("all accounts", async () => (await client.pfcount(days[0]!)) === 20 && (await client.pfcount(...days)) === 40);
      assert.ok((await client.ttl(days[0]!)) > 0);
    }
  });
}

/** A histogram of execution times is 26 counters of 16 bits. Workers write it through one node, and the web page reads it on any. */
export function useSidekiqMetrics(...nodes: readonly RunningNode[]): Promise<void> {
  return withClients(nodes, async ([worker, page]) => {
    const key = "Record-26-17:5";
    const flush = ["OVERFLOW", "SAT", "INCRBY", "u16", "#0", 3, "INCRBY", "u16", "#25", 40_000];
    for (let i = 0; i < 2; i++)
      await worker!
        .pipeline()
        .call("BITFIELD", key, ...flush)
        .expire(key, 28_800)
        .exec();
    const fetchAll = Array.from({ length: 26 }, (_, bucket) => ["GET", "u16", `#${bucket}`]).flat();
    const expected = [6, ...Array<number>(24).fill(0), 65_535].join();
    await waitFor("the histogram", async () => String(await page!.call("BITFIELD_RO", key, ...fetchAll)) === expected);
  });
}
