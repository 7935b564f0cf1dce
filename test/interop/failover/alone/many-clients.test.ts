/** Hundreds of clients lose their node at the same moment, and all move to the two others. */
import test from "ava";
import { Redis } from "ioredis";
import { connect } from "../../../support/patience.ts";
import { primaryOf, putAll, startProcessCluster } from "../../../support/process-clusters.ts";
import { withTeardown, type Teardown } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { IOREDIS, keepOpen } from "../settings.ts";

const CLIENTS = 500;
const MIRRORS = 450;

// ioredis prints each failed reconnect of its failover detectors, which would be thousands of lines.
console.error = () => undefined;

test(`${CLIENTS} ioredis clients with the manual's settings all write again after a kill of the primary`, async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, flags: ["--voters=node1,node2,node3"] });
  await primaryOf(nodes);
  const sentinels = nodes.map(({ port }) => ({ host: "127.0.0.1", port }));
  const play = async (scope: Teardown): Promise<void> => {
    const open = () => keepOpen(new Redis({ name: "mymaster", sentinels, ...IOREDIS }));
    const clients = Array.from({ length: CLIENTS }, open);
    scope.teardown(() => clients.forEach((client) => client.disconnect()));
    // A command may time out during the failover. The application then sends its next one.
    const untilWrites = (client: Redis, at: number, key: string) =>
      waitFor(`client ${at} to write ${key}`, () => client.sadd(key, at).catch(() => undefined), { nodes });
    const untilAllWrite = (key: string) => Promise.all(clients.map((client, at) => untilWrites(client, at, key)));
    await untilAllWrite("before");
    await (await primaryOf(nodes)).end("SIGKILL");
    await untilAllWrite("after");
    const count = (key: string) => waitFor(`the size of ${key}`, () => clients[0]!.scard(key).catch(() => undefined), { nodes });
    t.deepEqual([await count("before"), await count("after")], [CLIENTS, CLIENTS]);
  };
  await withTeardown(play);
});

test(`${MIRRORS} mirrors on three nodes all see a change that follows the death of one node`, async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, memory: true });
  const urls = nodes.map(({ url }) => url);
  const play = async (scope: Teardown): Promise<void> => {
    // Each mirror has its own client, because the mirrors of one client share a watch.
    const mirrors = Array.from({ length: MIRRORS }, (_, at) => {
      const store = connect({ nodes: [...urls.slice(at % 3), ...urls.slice(0, at % 3)] });
      return store.mirror<string>({ prefix: "conf/" });
    });
    scope.teardown(() => mirrors.forEach((mirror) => mirror.close()));
    const untilAllSee = async (value: string): Promise<void> => {
      await putAll(nodes[1]!, [{ key: "conf/mode", value }]);
      await waitFor(`all mirrors to see "${value}"`, () => mirrors.every((mirror) => mirror.get("conf/mode") === value), { nodes });
    };
    await Promise.all(mirrors.map(({ ready }) => ready));
    await untilAllSee("before");
    await nodes[0]!.end("SIGKILL");
    await untilAllSee("after");
  };
  await t.notThrowsAsync(withTeardown(play));
});
