/** Clients with the manual's settings, when the takeover after a crash ends while they ask a Sentinel. */
import test from "ava";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import { primaryOf, startProcessCluster } from "../../support/process-clusters.ts";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import { environmentOf, FOLDER, startProgram } from "./programs.ts";
import { Ledger } from "./scenario.ts";

/** Set DELAYS=0,50,100 to try others. */
const DELAYS_MS = process.env["DELAYS"]?.split(",").map(Number) ?? [150, 500];

type Sentinels = { host: string; port: number }[];

/** Connects clients. The result resolves once each of them has written again, and rejects if one has given up. */
type Library = (t: Teardown, sentinels: Sentinels) => Promise<() => Promise<unknown>>;

const CLIENTS = 6;

const onIoredis: Library = async (t, sentinels) => {
  const clients = Array.from({ length: CLIENTS }, () => new Redis({ name: "mymaster", sentinels, failoverDetector: true }));
  for (const client of clients) {
    client.on("error", () => undefined);
    t.teardown(() => client.disconnect());
  }
  const countSubscribers = async () => Number((await clients[0]!.pubsub("NUMSUB", "+switch-master"))[1]);
  await waitFor("the clients to subscribe", async () => (await countSubscribers()) === 3 * CLIENTS + 1);
  return () => Promise.all(clients.map((client) => client.set("k", "v")));
};

const onNodeRedis: Library = async (t, sentinels) => {
  const open = async (_: unknown, at: number) => {
    const client = createSentinel({ name: "mymaster", sentinelRootNodes: [...sentinels], RESP: at % 2 === 0 ? 2 : 3 });
    await client.on("error", () => undefined).connect();
    t.teardown(() => client.destroy());
    return client;
  };
  const clients = await Promise.all(Array.from({ length: CLIENTS }, open));
  return () => Promise.all(clients.map((client) => client.sendCommand(false, ["SET", "k", "v"])));
};

/** redis-py asks a Sentinel only when a command has failed, so its producer writes all the time. */
const onRedisPy: Library = async (t, sentinels) => {
  const ledger = new Ledger();
  const { acknowledged, lines } = ledger;
  startProgram(
    t,
    ledger,
    [needTool("python3-redis"), `${FOLDER}/list_queue.py`, "produce"],
    environmentOf({ name: "mymaster", sentinels }),
  );
  const options = { nodes: [{ name: "redis-py", port: 0, lines }] };
  await waitFor("the first write", () => acknowledged.length > 0, options);
  return () => {
    // Far more than can be on their way through the pipe.
    const enough = acknowledged.length + 50;
    return waitFor("further writes", () => acknowledged.length >= enough, options);
  };
};

const LIBRARIES = { ioredis: onIoredis, "node-redis": onNodeRedis, "redis-py": onRedisPy };

for (const delayMs of DELAYS_MS) {
  test(`all clients come back, and a listener hears of the switch, if a follower answers ${delayMs} ms late`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 3, memory: true, flags: ["--primary"] });
    const primary = await primaryOf(nodes);
    const [slow, other] = nodes.filter((node) => node !== primary);
    const sentinels = [other!, primary, slow!].map(({ port }) => ({ host: "127.0.0.1", port }));
    const listener = new Redis(other!.port).on("error", () => undefined);
    t.teardown(() => listener.disconnect());
    const heard = new Promise((resolve) => listener.once("message", resolve));
    await listener.subscribe("+switch-master");
    await withTeardown(async (clients) => {
      const writers = [];
      for (const [name, library] of Object.entries(LIBRARIES)) writers.push({ name, write: await library(clients, sentinels) });

      process.kill(slow!.pid, "SIGSTOP");
      setTimeout(() => process.kill(slow!.pid, "SIGCONT"), delayMs);
      await primary.end("SIGKILL");
      t.is(await heard, "+switch-master");
      await Promise.all(writers.map(({ name, write }) => t.notThrowsAsync(write, name)));
    });
  });
}
