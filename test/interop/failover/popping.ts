/** Celery and Sidekiq with Sentinel settings. */
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { temporaryFolder } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { needTool } from "../../torture/tools.ts";
import { environmentOf, FOLDER, startProgram, type CommandLine } from "./programs.ts";
import type { Queue } from "./scenario.ts";

/**
 * Celery and Sidekiq take jobs with BRPOP, so they lose the job that they are taking when the connection fails, on Redis too. The worker is
 * therefore kept inside a job during the fault, while the file HOLD exists. The producer goes on, and its jobs pile up.
 */
function poppingQueue(producer: CommandLine, worker: CommandLine): Queue {
  return async (t, cluster, ledger) => {
    const hold = join(await temporaryFolder(t), "hold");
    for (const line of [worker, producer]) startProgram(t, ledger, line, { ...environmentOf(cluster), HOLD: hold });
    return {
      async beforeFault() {
        await writeFile(hold, "");
        await waitFor("the worker to hold a job", () => ledger.lines.includes("holding"));
        const backlog = ledger.acknowledged.length + 20;
        await waitFor("jobs to pile up", () => ledger.acknowledged.length >= backlog);
      },
      afterFault: () => rm(hold),
    };
  };
}

export const onCelery = poppingQueue(
  [needTool("python3-celery"), `${FOLDER}/celery_queue.py`],
  [needTool("python3-celery"), "-m", "celery", "-A", "celery_queue", "worker", "--pool=solo", "--without-mingle"],
);

export const onSidekiq = poppingQueue(
  ["ruby", `${FOLDER}/sidekiq_queue.rb`],
  [needTool("sidekiq"), "-r", `./${FOLDER}/sidekiq_queue.rb`, "-c", "1"],
);
