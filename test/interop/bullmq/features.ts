/** BullMQ's features, one check each. The producer, the worker and the listener for events each use another node. */
import assert from "node:assert/strict";
import { once, type EventEmitter } from "node:events";
import type * as bullmq6 from "bullmq";
import type { FlowJob, FlowProducer, Job, JobType, Processor, Queue, QueueEvents, Worker } from "bullmq";
import { Redis } from "ioredis";
import type { Teardown } from "../../support/teardown.ts";
import { waitFor } from "../../support/wait.ts";
import type { PrimaryCluster } from "../failover/cluster.ts";

/** Version 5 has the same interface for what is used here. */
export type BullMq = typeof bullmq6;

export type Closable = EventEmitter & { close(force?: boolean): Promise<void> };

/** Opens the parts of one queue, and closes them at the teardown. */
export class Rig {
  readonly queue: Queue;
  readonly errors: unknown[] = [];
  /** The jobs that the workers have started, in order. */
  readonly started: Job[] = [];
  readonly #t: Teardown;
  readonly #bullmq: BullMq;
  readonly #nodes: PrimaryCluster["sentinels"];

  constructor(t: Teardown, bullmq: BullMq, nodes: PrimaryCluster["sentinels"], name: string) {
    this.#t = t;
    this.#bullmq = bullmq;
    // BullMQ can reopen a connection that it has just closed. Its retries would keep the test's process alive.
    this.#nodes = nodes.map((node) => ({ ...node, retryStrategy: () => null }));
    this.queue = this.#keep(new bullmq.Queue(name, { connection: this.#nodes[0]! }));
  }

  get numbers(): number[] {
    return this.started.map(({ data }) => data.n);
  }

  worker(process: Processor = () => Promise.resolve(), options: object = {}): Worker {
    const processor: Processor = (job) => (this.started.push(job), process(job));
    return this.#keep(new this.#bullmq.Worker(this.queue.name, processor, { connection: this.#nodes[1]!, ...options }));
  }

  /** Takes jobs only on request, and never renews their locks. */
  manualWorker(lockDuration: number): Worker {
    return this.#keep(new this.#bullmq.Worker(this.queue.name, null, { connection: this.#nodes[1]!, lockDuration }));
  }

  /** Reports the events from the first one on. */
  events(): QueueEvents {
    return this.#keep(new this.#bullmq.QueueEvents(this.queue.name, { connection: this.#nodes[2]!, lastEventId: "0-0" }));
  }

  flows(): FlowProducer {
    return this.#keep(new this.#bullmq.FlowProducer({ connection: this.#nodes[0]! }));
  }

  async keys(): Promise<string[]> {
    const redis = new Redis(this.#nodes[2]!);
    return redis.keys(`bull:${this.queue.name}:*`).finally(() => redis.disconnect());
  }

  async until(type: JobType, count: number): Promise<void> {
    await waitFor(`${count} ${type} jobs`, async () => this.errors.length > 0 || (await this.queue.getJobCountByTypes(type)) >= count);
    assert.deepEqual(this.errors, []);
  }

  #keep<Part extends Closable>(part: Part): Part {
    this.#t.teardown(() => part.close(true));
    return part.on("error", (error) => this.errors.push(error));
  }
}

const jobsOf = (count: number, opts: object = {}) => Array.from({ length: count }, (_, n) => ({ name: "job", data: { n }, opts }));

export const FEATURES: Readonly<Record<string, (rig: Rig) => Promise<void>>> = {
  async priorities(rig) {
    for (const [n, priority] of [3, 1, 2_097_151, 2, 1].entries()) await rig.queue.add("job", { n }, { priority });
    rig.worker();
    await rig.until("completed", 5);
    assert.deepEqual(rig.numbers, [1, 4, 3, 0, 2]);
  },

  async delays(rig) {
    rig.worker();
    await rig.queue.add("job", { n: 0 }, { delay: 3_600_000 });
    await rig.queue.add("job", { n: 1 }, { delay: 500 });
    await rig.until("completed", 1);
    assert.deepEqual([rig.numbers, await rig.queue.getJobCountByTypes("delayed")], [[1], 1]);
    assert.ok(rig.started[0]!.processedOn! >= rig.started[0]!.timestamp + 500);
  },

  async retries(rig) {
    const options = { attempts: 3, backoff: { type: "exponential", delay: 50 } };
    const [, hopeless] = await rig.queue.addBulk(jobsOf(2, options));
    rig.worker(({ data, attemptsMade }) => (data.n === 0 && attemptsMade === 2 ? Promise.resolve() : Promise.reject(new Error("not now"))));
    await Promise.all([rig.until("completed", 1), rig.until("failed", 1)]);
    assert.deepEqual(rig.numbers.toSorted(), [0, 0, 0, 1, 1, 1]);
    assert.equal((await rig.queue.getJob(hopeless!.id!))?.failedReason, "not now");
  },

  async "rate limits"(rig) {
    await rig.queue.addBulk(jobsOf(6));
    const beganMs = Date.now();
    rig.worker(undefined, { concurrency: 6, limiter: { max: 2, duration: 500 } });
    await rig.until("completed", 6);
    assert.ok(Date.now() - beganMs >= 1_000, "six jobs need three windows");
  },

  async deduplication(rig) {
    const options = { deduplication: { id: "same" } };
    const jobs = await Promise.all([0, 1, 2].map((n) => rig.queue.add("job", { n }, options)));
    assert.equal(new Set(jobs.map(({ id }) => id)).size, 1);
    rig.worker();
    await rig.until("completed", 1);
    await rig.queue.add("job", { n: 3 }, options);
    await rig.until("completed", 2);
    assert.deepEqual(rig.numbers, [0, 3]);
  },

  async "job schedulers"(rig) {
    await rig.queue.upsertJobScheduler("often", { every: 200, limit: 3 }, { data: { n: 1 } });
    await rig.queue.upsertJobScheduler("yearly", { pattern: `0 0 1 ${((new Date().getMonth() + 6) % 12) + 1} *` }, { data: { n: 2 } });
    rig.worker();
    await rig.until("completed", 3);
    assert.deepEqual(rig.numbers, [1, 1, 1]);
    assert.ok((await rig.queue.getJobSchedulers()).some(({ key }) => key === "yearly"));
    assert.equal(await rig.queue.removeJobScheduler("yearly"), true);
    assert.equal(await rig.queue.getJobCountByTypes("delayed"), 0);
  },

  async flows(rig) {
    const node = (n: number, ...children: FlowJob[]) => ({ name: "job", queueName: rig.queue.name, data: { n }, children });
    const { job } = await rig.flows().add(node(1, node(10, node(100), node(200)), node(20)));
    assert.equal(await job.getState(), "waiting-children");
    rig.worker(async (one) => Object.values(await one.getChildrenValues()).reduce((sum, n) => sum + n, one.data.n), { concurrency: 3 });
    assert.equal(await job.waitUntilFinished(rig.events()), 331);
  },

  async events(rig) {
    const [events, seen] = [rig.events(), [] as string[]];
    for (const name of ["added", "waiting", "active", "progress", "completed"] as const) events.on(name, () => seen.push(name));
    const completed = once(events, "completed");
    rig.worker(async (job) => (await Promise.all([job.updateProgress(50), job.log("half")]), "done"));
    const { id } = await rig.queue.add("job", { n: 0 });
    assert.deepEqual((await completed)[0], { jobId: id, returnvalue: "done", prev: "active" });
    assert.deepEqual(seen, ["added", "waiting", "active", "progress", "completed"]);
    assert.deepEqual((await rig.queue.getJobLogs(id!)).logs, ["half"]);
  },

  async "stalled jobs"(rig) {
    const { id } = await rig.queue.add("job", { n: 0 });
    assert.equal((await rig.manualWorker(200).getNextJob("token"))?.id, id);
    const stalled = once(rig.events(), "stalled");
    rig.worker(undefined, { stalledInterval: 200 });
    assert.deepEqual((await stalled)[0], { jobId: id });
    await rig.until("completed", 1);
  },

  async "pause and resume"(rig) {
    await rig.queue.pause();
    await rig.queue.addBulk(jobsOf(3));
    await rig.worker().waitUntilReady();
    assert.deepEqual([await rig.queue.getJobCountByTypes("waiting"), rig.numbers], [3, []]);
    await rig.queue.resume();
    await rig.until("completed", 3);
  },

  async "clean and obliterate"(rig) {
    await rig.queue.addBulk([...jobsOf(5), ...jobsOf(300, { delay: 3_600_000 })]);
    const worker = rig.worker();
    await rig.until("completed", 5);
    await worker.close();
    assert.equal((await rig.queue.clean(0, 3, "completed")).length, 3);
    assert.equal(await rig.queue.getJobCountByTypes("completed"), 2);
    await rig.queue.obliterate({ count: 100 });
    assert.deepEqual(await rig.keys(), []);
  },
};
