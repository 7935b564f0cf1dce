/** Queues that need other programs. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import test from "ava";
import Bull from "bull";
import { freePort } from "../../support/ports.ts";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import type { PrimaryCluster } from "./cluster.ts";
import { environmentOf, FOLDER, startProgram, type CommandLine } from "./programs.ts";
import { keepSending, throughFailover, type Ledger, type Queue } from "./scenario.ts";

const onRedisPy: Queue = async (t, cluster, ledger) => {
  for (const role of ["produce", "work"])
    startProgram(t, ledger, [needTool("python3-redis"), `${FOLDER}/list_queue.py`, role], environmentOf(cluster));
};

/**
 * Celery and Sidekiq take jobs with BRPOP, so they lose a job whose reply dies with the server, on Redis too. The worker is therefore kept
 * inside a job during the kill, while the file HOLD exists. The producer goes on, and its jobs pile up.
 */
function poppingQueue(producer: CommandLine, worker: CommandLine): Queue {
  return async (t, cluster, ledger) => {
    const hold = join(await temporaryFolder(t), "hold");
    for (const line of [worker, producer]) startProgram(t, ledger, line, { ...environmentOf(cluster), HOLD: hold });
    return {
      async beforeKill() {
        await writeFile(hold, "");
        await waitFor("the worker to hold a job", () => ledger.lines.includes("holding"));
        const backlog = ledger.acknowledged.length + 20;
        await waitFor("jobs to pile up", () => ledger.acknowledged.length >= backlog);
      },
      afterKill: () => rm(hold),
    };
  };
}

const onCelery = poppingQueue(
  [needTool("python3-celery"), `${FOLDER}/celery_queue.py`],
  [needTool("python3-celery"), "-m", "celery", "-A", "celery_queue", "worker", "--pool=solo"],
);

const onSidekiq = poppingQueue(
  ["ruby", `${FOLDER}/sidekiq_queue.rb`],
  [needTool("sidekiq"), "-r", `./${FOLDER}/sidekiq_queue.rb`, "-c", "1"],
);

/** Two producers and two workers, whose connections HAProxy spreads over all nodes. */
const onBullBehindHaproxy: Queue = async (t, cluster, ledger) => {
  const port = await startHaproxy(t, cluster, ledger);
  const open = () => {
    // A job whose worker never got the reply is found by the check for stalled jobs, by default after a minute.
    const queue = new Bull<{ readonly n: number }>("jobs", {
      redis: { host: "127.0.0.1", port },
      settings: { stalledInterval: 2_000, lockDuration: 10_000 },
    });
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
  startProgram(t, ledger, [needTool("haproxy"), "-db", "-f", join(folder, "haproxy.cfg")]);
  await waitFor("HAProxy to listen", () => accepts(port));
  return port;
}

function accepts(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  return once(socket, "connect")
    .then(Boolean, () => false)
    .finally(() => socket.destroy());
}

const QUEUES = {
  "redis-py with Sentinels": onRedisPy,
  "Celery with Sentinels": onCelery,
  "Sidekiq with Sentinels": onSidekiq,
  "Bull behind a round-robin HAProxy": onBullBehindHaproxy,
};

for (const [name, queue] of Object.entries(QUEUES))
  test(`${name}: every acknowledged job runs when the primary is killed`, (t) => throughFailover(t, queue));
