/** Unchanged applications on three voters, whose primary is killed under load. Every acknowledged job must run. */
import assert from "node:assert/strict";
import { withTeardown } from "../support/teardown.ts";
import { waitFor } from "../support/wait.ts";
import { startPrimaryCluster } from "./failover/cluster.ts";
import { startHaproxy } from "./failover/haproxy.ts";
import { onMoleculer } from "./failover/moleculer.ts";
import { environmentOf, FOLDER, startProgram } from "./failover/programs.ts";
import { play, type Queue } from "./failover/scenario.ts";
import { runChecks, type Section } from "./section.ts";

const onPredis: Queue = async (t, cluster, ledger) => {
  for (const role of ["produce", "work"]) startProgram(t, ledger, ["php", `${FOLDER}/predis_queue.php`, role], environmentOf(cluster));
};

/** Debian's Messenger knows no Sentinel. One worker dies with a message before the fault, and another claims it afterwards. */
const onMessenger: Queue = async (t, cluster, ledger) => {
  const stream = `redis://127.0.0.1:${await startHaproxy(t, cluster, ledger)}/jobs/workers`;
  const start = (role: string, options = "") =>
    startProgram(t, ledger, ["php", `${FOLDER}/messenger.php`, role, `${stream}/${role}?delete_after_ack=true${options}`]);
  for (const role of ["produce", "crash"]) start(role);
  const dropped = await waitFor("a worker to die", () => ledger.lines.find((line) => line.startsWith("dropped ")), {
    nodes: [{ name: "Messenger", port: 0, lines: ledger.lines }],
  });
  start("work");
  return {
    beforeFault: () => waitFor("the delayed message", () => ledger.done.has(1)),
    async afterFault() {
      assert.ok(!ledger.done.has(Number(dropped.split(" ")[1])), "the dead worker's message is still pending");
      start("claim", "&redeliver_timeout=1&claim_interval=100");
    },
  };
};

const QUEUES: readonly (readonly [name: string, queue: Queue, onSentinelPort: boolean])[] = [
  ["Predis with a read first, on the shared port", onPredis, false],
  ["Predis with a read first, on the Sentinel port", onPredis, true],
  ["Symfony Messenger behind HAProxy: a delayed message, and a pending one that is claimed", onMessenger, false],
  ["Moleculer channels on the Sentinel port: two groups, and a failed message that is retried", onMoleculer, true],
];

const hasPhpFile = (path: string) => ["php", "-r", `require "${path}/autoload.php";`] as const;

export const section: Section = {
  what: "applications of Redis, through a failover with voters",
  debian: {
    "php-cli": ["php", "--version"],
    "php-predis": hasPhpFile("Predis"),
    "php-redis": ["php", "--ri", "redis"],
    "php-symfony-messenger": hasPhpFile("Symfony/Component/Messenger"),
    "php-symfony-redis-messenger": hasPhpFile("Symfony/Component/Messenger/Bridge/Redis"),
  },
  npm: { ioredis: "^5.11.1", moleculer: "^0.14.36", "@moleculer/channels": "^0.1.8" },
  run: (print) =>
    runChecks(
      QUEUES.map(([name, queue, onSentinelPort]) => ({
        name,
        run: () =>
          withTeardown(async (t) => {
            await play(t, queue, await startPrimaryCluster(t, { mode: "--voters=node1,node2,node3", onSentinelPort }));
          }),
      })),
      print,
    ),
};
