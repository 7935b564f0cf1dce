/** Queues that need other programs. */
import assert from "node:assert/strict";
import test from "ava";
import Bull from "bull";
import { needTool } from "../../../torture/tools.ts";
import { startHaproxy } from "../haproxy.ts";
import { onCelery, onSidekiq } from "../popping.ts";
import { environmentOf, FOLDER, startProgram } from "../programs.ts";
import { keepSending, throughFailover, type Queue } from "../scenario.ts";

const onRedisPy: Queue = async (t, cluster, ledger) => {
  for (const role of ["produce", "work"])
    startProgram(t, ledger, [needTool("python3-redis"), `${FOLDER}/list_queue.py`, role], environmentOf(cluster));
};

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
    beforeFault: async () => assert.equal(servers().size, cluster.sentinels.length, "every node has connections"),
  };
};

const QUEUES = {
  "redis-py with Sentinels": onRedisPy,
  "Celery with Sentinels": onCelery,
  "Sidekiq with Sentinels": onSidekiq,
  "Bull behind a round-robin HAProxy": onBullBehindHaproxy,
};

for (const [name, queue] of Object.entries(QUEUES))
  test(`${name}: every acknowledged job runs when the primary is killed`, (t) => throughFailover(t, queue));
