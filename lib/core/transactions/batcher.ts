/**
 * Gives the jobs on one key turns, and runs those that wait for the same turn as one batch. One at a time, each job would wait for its own
 * disk sync or round of consensus.
 */
import { ConcordError, type ErrorCode } from "../errors.ts";
import { KeyQueue } from "../key-queue.ts";

/** Resolves with one result for each job. */
type RunBatch<Job, Result> = (keys: readonly string[], jobs: readonly Job[]) => Promise<readonly Result[]>;

interface Waiting<Job, Result> {
  readonly job: Job;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
}

/** A full batch takes no more jobs, which bounds the time that it holds its keys. */
export const BATCH_JOBS_MAX = 256;

/** One job may have caused the error, and nothing was written. After any other error the batch may have been stored. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set(["invalid", "too-large", "elsewhere"]);

export class Batcher<Job, Result> {
  readonly #run: RunBatch<Job, Result>;
  readonly #pause: () => Promise<void>;
  readonly #acceptsAnyKeys: boolean;
  readonly #queue = new KeyQueue();
  /** For each key, the last batch that others may still join. */
  readonly #open = new Map<string, Waiting<Job, Result>[]>();
  #lastOutage: ConcordError | undefined;

  /** `acceptsAnyKeys`: `run` can handle keys that its batch has not declared, so one common key is enough to join a batch. */
  constructor(run: RunBatch<Job, Result>, pause = (): Promise<void> => Promise.resolve(), acceptsAnyKeys = false) {
    this.#acceptsAnyKeys = acceptsAnyKeys;
    this.#run = run;
    this.#pause = pause;
  }

  /** Whether a job runs or waits for this key. */
  isBusy(key: string): boolean {
    return this.#queue.has(key);
  }

  /** The jobs run in order, in one batch. It starts before this returns, unless one of the keys is busy. */
  add(keys: readonly string[], jobs: readonly Job[], isShared = true): Promise<Result>[] {
    const joined = isShared ? this.#batchToJoin(keys) : undefined;
    const batch = joined ?? [];
    const results = jobs.map((job) => new Promise<Result>((resolve, reject) => batch.push({ job, resolve, reject })));
    if (joined === undefined) this.#enqueue(keys, batch, isShared);
    return results;
  }

  #batchToJoin(keys: readonly string[]): Waiting<Job, Result>[] | undefined {
    const batches = keys.map((key) => this.#open.get(key));
    const batch = batches.find((one) => one !== undefined);
    const fits = batches.every((one) => one === batch || (one === undefined && this.#acceptsAnyKeys));
    return fits && batch !== undefined && batch.length < BATCH_JOBS_MAX ? batch : undefined;
  }

  #enqueue(keys: readonly string[], batch: Waiting<Job, Result>[], isShared: boolean): void {
    const earlierOutage = this.#lastOutage;
    if (isShared) for (const key of keys) this.#open.set(key, batch);
    void this.#queue.run(keys, async () => {
      // A job that joined after the batch's read could miss a write that was acknowledged before the job arrived.
      for (const key of keys) if (this.#open.get(key) === batch) this.#open.delete(key);
      // Jobs that were waiting when the store became unreachable fail at once, instead of each after its own timeout.
      if (this.#lastOutage === earlierOutage) await this.#settle(keys, batch);
      else for (const { reject } of batch) reject(this.#lastOutage);
    });
  }

  /** A refused batch is repeated job by job, so that only the culprit fails. */
  async #settle(keys: readonly string[], batch: readonly Waiting<Job, Result>[]): Promise<void> {
    const jobs = batch.map(({ job }) => job);
    try {
      const results = await this.#run(keys, jobs);
      batch.forEach(({ resolve }, at) => resolve(results[at]!));
    } catch (error) {
      if (error instanceof ConcordError && error.code === "unavailable") this.#lastOutage = error;
      const isRefused = error instanceof ConcordError && REFUSALS.has(error.code);
      if (isRefused && batch.length > 1) for (const one of batch) await this.#pause().then(() => this.#settle(keys, [one]));
      else for (const { reject } of batch) reject(error);
    }
  }
}
