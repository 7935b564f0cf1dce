/** Queues in Python and Ruby. Their producers print `acknowledged N`, and their workers `done N`. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { temporaryFolder, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { PYTHON } from "../applications/programs.ts";
import type { PrimaryCluster } from "./cluster.ts";
import type { Ledger, Queue } from "./scenario.ts";

const FOLDER = "test/interop/failover";

type CommandLine = readonly [program: string, ...args: string[]];

/** Runs a program until the teardown. */
export function startProgram(t: Teardown, ledger: Ledger, [program, ...args]: CommandLine, env: NodeJS.ProcessEnv = {}): void {
  const child = spawn(program, args, { env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
  const closed = once(child, "close");
  const onLine = (line: string): void => {
    const [, word, job] = /^(acknowledged|done) (\d+)$/.exec(line) ?? [];
    if (word === "acknowledged") ledger.acknowledged.push(Number(job));
    else if (word === "done") ledger.done.add(Number(job));
    else ledger.note(line);
  };
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on("line", onLine);
  t.teardown(() => {
    child.kill("SIGKILL");
    return closed;
  });
}

function environmentOf({ name, sentinels }: PrimaryCluster): NodeJS.ProcessEnv {
  const addresses = sentinels.map(({ host, port }) => `${host}:${port}`).join(",");
  return { MASTER: name, SENTINELS: addresses, PYTHONPATH: FOLDER, PYTHONDONTWRITEBYTECODE: "1" };
}

export const onRedisPy: Queue = async (t, cluster, ledger) => {
  for (const role of ["produce", "work"]) startProgram(t, ledger, [PYTHON, `${FOLDER}/list_queue.py`, role], environmentOf(cluster));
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

export const onCelery = poppingQueue(
  [PYTHON, `${FOLDER}/celery_queue.py`],
  [PYTHON, "-m", "celery", "-A", "celery_queue", "worker", "--pool=solo"],
);

export const onSidekiq = poppingQueue(["ruby", `${FOLDER}/sidekiq_queue.rb`], ["sidekiq", "-r", `./${FOLDER}/sidekiq_queue.rb`, "-c", "1"]);
