/** The scenario that every queue runs: a node fails while a producer sends numbered jobs, and each acknowledged job must run. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ExecutionContext } from "ava";
import { withTeardown, type Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import { startPrimaryCluster, type PrimaryCluster } from "./cluster.ts";

/** What the producer and the worker report. They run until the teardown. */
export class Ledger {
  readonly acknowledged: number[] = [];
  readonly done = new Set<number>();
  /** Errors and other output, shown if the scenario fails. */
  readonly lines: string[] = [];
  readonly note = (line: unknown): void => void this.lines.push(String(line));
}

export interface Hooks {
  /** Resolves when the node may fail. */
  beforeFault(): Promise<unknown>;
  afterFault?(): Promise<unknown>;
}

/** Starts a producer and a worker. */
export type Queue = (t: Teardown, cluster: PrimaryCluster, ledger: Ledger) => Promise<Hooks | void>;

/** Jobs are acknowledged before the fault, and as many after it. */
const JOBS = 100;

/** The clients have stopped when this resolves. */
export async function throughFailover(t: ExecutionContext, queue: Queue, running?: PrimaryCluster): Promise<void> {
  const cluster = running ?? (await startPrimaryCluster(t));
  await t.notThrowsAsync(withTeardown((clients) => play(clients, queue, cluster)));
}

/** Rejects if an acknowledged job does not run. Resolves with a function that checks as many further jobs. */
export async function play(clients: Teardown, queue: Queue, cluster: PrimaryCluster, jobs = JOBS): Promise<() => Promise<void>> {
  const ledger = new Ledger();
  const { acknowledged, done, lines } = ledger;
  const options = { nodes: [{ name: "the clients", port: 0, lines }] };
  const checkMore = async (): Promise<void> => {
    const enough = acknowledged.length + jobs;
    await waitFor("jobs to be acknowledged after the fault", () => acknowledged.length >= enough, options);
    const missing = () => acknowledged.slice(0, enough).filter((job) => !done.has(job));
    await waitFor("all acknowledged jobs to run", () => missing().length === 0, options).catch((error: Error) => {
      throw new Error(`the acknowledged jobs ${missing().join()} never ran: ${error.message}`);
    });
  };
  const hooks = await queue(clients, cluster, ledger);
  await waitFor("the first jobs", () => acknowledged.length >= jobs && done.size > 0, options);
  await hooks?.beforeFault();
  await cluster.fail();
  await hooks?.afterFault?.();
  await checkMore();
  return checkMore;
}

/** Repeats `step` until the teardown. An error is noted, and the next step follows as it would in an application. */
export function keepDoing(t: Teardown, { note }: Ledger, step: () => Promise<unknown>): void {
  let isRunning = true;
  t.teardown(() => void (isRunning = false));
  void (async () => {
    while (isRunning) await step().catch((error: unknown) => sleep(100, note(error)));
  })();
}

/** Sends the jobs 0, 1, 2 and so on. A job whose sending fails is not repeated. */
export function keepSending(t: Teardown, ledger: Ledger, send: (job: number) => Promise<unknown>): void {
  let next = 0;
  keepDoing(t, ledger, async () => {
    const job = next++;
    await send(job);
    ledger.acknowledged.push(job);
    await sleep(5);
  });
}
