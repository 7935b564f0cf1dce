/** Queues on npm packages, which run in this process. */
import assert from "node:assert/strict";
import { once, type EventEmitter } from "node:events";
import { writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import { freePort } from "../../support/ports.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { load } from "../section.ts";
import type { PrimaryCluster } from "./cluster.ts";
import { startProgram } from "./programs.ts";
import { keepDoing, keepSending, type Ledger, type Queue } from "./scenario.ts";

type Send = (...words: [command: string, ...args: string[]]) => Promise<unknown>;

/** Redis's reliable queue. A job stays in `working` until it is done, so the worker finds it there if the reply to BLMOVE was lost. */
function runListQueue(t: Teardown, ledger: Ledger, producer: Send, worker: Send): void {
  keepSending(t, ledger, (job) => producer("LPUSH", "jobs", String(job)));
  keepDoing(t, ledger, async () => {
    const job = (await worker("LINDEX", "working", "0")) ?? (await worker("BLMOVE", "jobs", "working", "RIGHT", "LEFT", "1"));
    if (typeof job !== "string") return;
    ledger.done.add(Number(job));
    await worker("LREM", "working", "1", job);
  });
}

export const onIoredis: Queue = async (t, { name, sentinels }, ledger) => {
  const open = (): Send => {
    const client = new Redis({ name, sentinels }).on("error", ledger.note);
    t.teardown(() => client.disconnect());
    return (command, ...args) => client.call(command, ...args);
  };
  runListQueue(t, ledger, open(), open());
};

export const onNodeRedis: Queue = async (t, { name, sentinels }, ledger) => {
  const open = async (RESP: 2 | 3): Promise<Send> => {
    const client = createSentinel({ name, sentinelRootNodes: [...sentinels], RESP }).on("error", ledger.note);
    await client.connect();
    t.teardown(() => client.destroy());
    return (...words) => client.sendCommand(false, words);
  };
  runListQueue(t, ledger, await open(2), await open(3));
};

interface BullQueue extends EventEmitter {
  add(data: { readonly n: number }): Promise<unknown>;
  process(handler: (job: { readonly data: { readonly n: number } }) => Promise<unknown>): Promise<void>;
  close(doNotWaitJobs: boolean): Promise<void>;
}

/** Two producers and two workers, whose connections HAProxy spreads over all nodes. */
export const onBullBehindHaproxy: Queue = async (t, cluster, ledger) => {
  const { default: Bull } = await load<{ readonly default: new (name: string, options: object) => BullQueue }>("bull");
  const port = await startHaproxy(t, cluster, ledger);
  const open = (): BullQueue => {
    // A job whose worker never got the reply is found by the check for stalled jobs, by default after a minute.
    const queue = new Bull("jobs", { redis: { host: "127.0.0.1", port }, settings: { stalledInterval: 2_000, lockDuration: 10_000 } });
    t.teardown(() => queue.close(true));
    return queue.on("error", ledger.note);
  };
  const [producers, workers] = [
    [open(), open()],
    [open(), open()],
  ];
  for (const worker of workers) worker.process(async ({ data }) => void ledger.done.add(data.n)).catch(ledger.note);
  keepSending(t, ledger, (n) => producers[n % 2]!.add({ n }));
  const servers = () => new Set(ledger.lines.flatMap((line) => /^connected to (\w+)$/.exec(line)?.[1] ?? []));
  return {
    beforeKill: async () => assert.equal(servers().size, cluster.sentinels.length, "every node has connections"),
    afterKill: async () => undefined,
  };
};

/** Resolves with its port. */
async function startHaproxy(t: Teardown, { sentinels }: PrimaryCluster, ledger: Ledger): Promise<number> {
  const [folder, port] = await Promise.all([temporaryFolder(t), freePort()]);
  const config = `
    listen concord
      bind 127.0.0.1:${port}
      mode tcp
      balance roundrobin
      option redispatch
      timeout connect 1s
      timeout client 1h
      timeout server 1h
      log stdout format raw daemon
      log-format "connected to %s"
      option logasap
      ${sentinels.map((node, at) => `server node${at + 1} ${node.host}:${node.port} check inter 1s`).join("\n")}
`;
  await writeFile(join(folder, "haproxy.cfg"), config);
  startProgram(t, ledger, ["haproxy", "-db", "-f", join(folder, "haproxy.cfg")]);
  await waitFor("HAProxy to listen", () => accepts(port));
  return port;
}

function accepts(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  return once(socket, "connect")
    .then(Boolean, () => false)
    .finally(() => socket.destroy());
}
