/** Clients with the manual's settings find the next primary, however the last one fails. */
import { readFileSync } from "node:fs";
import { Queue } from "bullmq";
import test from "ava";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import { primaryOf, startProcessCluster } from "../../../support/process-clusters.ts";
import type { NodeProcess } from "../../../support/processes.ts";
import { withTeardown, type Teardown } from "../../../support/teardown.ts";
import { waitFor } from "../../../support/wait.ts";
import { needTool } from "../../../torture/tools.ts";
import { environmentOf, FOLDER, startProgram } from "../programs.ts";
import { keepSending, Ledger } from "../scenario.ts";
import { BULLMQ, IOREDIS, keepOpen, NODE_REDIS } from "../settings.ts";

const name = "mymaster";

/** Starts a client that keeps writing. */
type Library = (t: Teardown, sentinels: { host: string; port: number }[], ledger: Ledger) => unknown;

const onNodeRedis =
  (RESP: 2 | 3): Library =>
  async (t, sentinels, ledger) => {
    const client = createSentinel({ name, sentinelRootNodes: sentinels, RESP, ...NODE_REDIS });
    await client.on("error", ledger.note).connect();
    t.teardown(() => client.destroy());
    keepSending(t, ledger, () => client.sendCommand(false, ["SET", "k", "v"]));
  };

const LIBRARIES: Record<string, Library> = {
  ioredis(t, sentinels, ledger) {
    const client = keepOpen(new Redis({ name, sentinels, ...IOREDIS }));
    t.teardown(() => client.disconnect());
    keepSending(t, ledger, () => client.set("k", "v"));
  },
  BullMQ(t, sentinels, ledger) {
    const queue = new Queue("mail", { connection: { name, sentinels, ...BULLMQ } }).on("error", ledger.note);
    t.teardown(() => queue.disconnect());
    keepSending(t, ledger, () => queue.add("welcome", {}));
  },
  "node-redis in RESP2": onNodeRedis(2),
  "node-redis in RESP3": onNodeRedis(3),
  "redis-py": (t, sentinels, ledger) =>
    startProgram(t, ledger, [needTool("python3-redis"), `${FOLDER}/list_queue.py`, "produce"], environmentOf({ name, sentinels })),
};

const FAULTS: Record<string, (primary: NodeProcess, follower: NodeProcess) => unknown> = {
  // The takeover then ends while the clients ask a Sentinel.
  async "is killed, and a follower answers late"(primary, follower) {
    process.kill(follower.pid, "SIGSTOP");
    setTimeout(() => process.kill(follower.pid, "SIGCONT"), 300);
    await primary.end("SIGKILL");
  },
  pauses: ({ pid }) => process.kill(pid, "SIGSTOP"),
  async "closes its connections and falls silent"({ pid, port }) {
    const admin = new Redis(port, "127.0.0.1").on("error", () => undefined);
    await admin.call("CLIENT", "KILL", "TYPE", "normal");
    process.kill(pid, "SIGSTOP");
    admin.disconnect();
  },
};

for (const [what, fail] of Object.entries(FAULTS)) {
  test(`all clients write again when the primary ${what}`, async (t) => {
    const { nodes } = await startProcessCluster(t, { count: 3, memory: true, flags: ["--primary", "--failover=3"] });
    const primary = await primaryOf(nodes);
    const [follower, other] = nodes.filter((node) => node !== primary) as [NodeProcess, NodeProcess];
    const play = async (clients: Teardown): Promise<void> => {
      const ledgers = new Map<string, Ledger>();
      for (const [library, start] of Object.entries(LIBRARIES)) {
        for (const order of [
          [primary, other, follower],
          [other, primary, follower],
        ]) {
          const [ledger, sentinels] = [new Ledger(), order.map(({ port }) => ({ host: "127.0.0.1", port }))];
          ledgers.set(`${library}, which asks ${order[0] === primary ? "the primary" : "a follower"} first`, ledger);
          await start(clients, sentinels, ledger);
        }
      }
      const untilAllWrite = async (): Promise<void> => {
        for (const [client, { acknowledged, lines }] of ledgers) {
          const before = acknowledged.length;
          await waitFor("a write", () => acknowledged.length > before, { nodes: [{ name: client, port: 0, lines }] });
        }
      };
      await untilAllWrite();
      await fail(primary, follower);
      // A client that hangs at the silent node could not be closed.
      clients.teardown(() => primary.end("SIGKILL"));
      await primaryOf([follower, other]);
      await untilAllWrite();
    };
    await t.notThrowsAsync(withTeardown(play));
  });
}

test("ioredis with failoverDetector and no handler, as the manual of 0.5.0 advised, survives a kill of the primary", async (t) => {
  const { nodes } = await startProcessCluster(t, { count: 3, memory: true, flags: ["--primary"] });
  const primary = await primaryOf(nodes);
  const sentinels = nodes.map(({ port }) => ({ host: "127.0.0.1", port }));
  const clients = Array.from({ length: 9 }, () => new Redis({ name, sentinels, failoverDetector: true }).on("error", () => undefined));
  t.teardown(() => clients.forEach((client) => client.disconnect()));
  await Promise.all(clients.map((client) => new Promise((resolve) => client.once("failoverSubscribed", resolve))));
  const listener = new Redis(nodes.find((node) => node !== primary)!.port, "127.0.0.1");
  t.teardown(() => listener.disconnect());
  await listener.subscribe("+switch-master");
  const switched = new Promise((resolve) => listener.once("message", resolve));
  await primary.end("SIGKILL");
  await switched;
  t.deepEqual(new Set(await Promise.all(clients.map((client) => client.set("k", "v")))), new Set(["OK"]));
});

test("the manual gives these settings", (t) => {
  const read = (...files: string[]) => files.map((file) => readFileSync(file, "utf8").replace(/[\s,]/g, "")).join();
  const manual = read("examples/manual/from-redis.md", "examples/manual/applications.md");
  const settings = read(`${FOLDER}/settings.ts`, `${FOLDER}/list_queue.py`).match(
    /(?<=[A-Z]=\{).*?(?=\};)|redis\.on\(.*?\}\);|socket_timeout=\d+\)/g,
  )!;
  t.is(settings.length, 6);
  for (const setting of settings) t.true(manual.includes(setting), setting);
});
