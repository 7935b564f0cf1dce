/** The main thread's handle on one Lua worker (worker.ts): starts it on demand, queues jobs for it, and terminates it when a job has to stop. */
import { MessageChannel, receiveMessageOnPort, Worker, type MessagePort } from "node:worker_threads";
import { CommandError } from "../reply.ts";
import { isTurnOver, nextTurn } from "../turns.ts";
import type { Job, TimedMessage, Value, WorkerData } from "./messages.ts";
import { startStopwatch } from "./stopwatch.ts";

/** What a script may still use. The scripts of one transaction share a budget. */
export interface Budget {
  /** The time in which the script or one of its commands runs. Waiting for the node or for the machine does not count. */
  timeMs: number;
  /** For writes, published messages and replies, which the main thread holds until the commit. */
  bytes: number;
}

/** Runs a `redis.call`. Rejecting aborts the script. */
export type CallHandler = (words: readonly string[]) => Promise<Value>;

export const TIME_MS_MAX = 5_000;

/** With its waiting. On a busy node, a loop of quick commands would otherwise hold the worker for hours. */
const ELAPSED_MS_MAX = 60_000;

const CHECK_EVERY_MS = 50;

const BLOCKING_MS_MAX = 1;

/** The running time of the scripts before it that a job waits for. */
const QUEUE_MS_MAX = 2 * TIME_MS_MAX;

/** An unused worker is stopped to free its memory. */
const IDLE_MS = 60_000;

/** For the worker's JavaScript: parsing, and the copies of messages. */
const HEAP_MB_MAX = 256;

export class LuaThread {
  #instance: Instance | undefined;
  #last: Promise<unknown> = Promise.resolve();
  #idleTimer: NodeJS.Timeout | undefined;
  /** The running time of all jobs so far. */
  #usedMs = 0;
  /** When the current job began; undefined when there is none. */
  busySinceMs: number | undefined;

  /** Rejects with CommandError if the job is killed, exceeds a limit, or has waited too long. */
  run(job: Job, budget: Budget, onCall: CallHandler = () => Promise.resolve(null)): Promise<Value> {
    const usedBeforeMs = this.#usedMs;
    const result = this.#last.then(() => {
      if (this.#usedMs - usedBeforeMs > QUEUE_MS_MAX) throw new CommandError("BUSY other scripts keep this node busy; try again");
      if (budget.timeMs <= 0) throw timedOut();
      return this.#execute(job, budget, onCall);
    });
    // Without its value, which would otherwise be held until the next job.
    this.#last = result.then(ignore, ignore);
    return result;
  }

  kill(): void {
    this.#instance?.stop(aborted("Script killed by user with SCRIPT KILL"));
  }

  async #execute(job: Job, budget: Budget, onCall: CallHandler): Promise<Value> {
    clearTimeout(this.#idleTimer);
    const isNew = this.#instance?.isRunning !== true;
    const instance = isNew ? (this.#instance = new Instance()) : this.#instance!;
    // The start of the worker is not charged to the script.
    if (isNew) await instance.receive();
    const startMs = (this.busySinceMs = performance.now());
    const allowedMs = budget.timeMs;
    // This timer also keeps the process alive while the job runs.
    const timer = setInterval(() => {
      const isLate = performance.now() - startMs > ELAPSED_MS_MAX;
      if (!isLate && instance.runningMs <= Math.max(0, budget.timeMs)) return;
      budget.timeMs = 0;
      instance.stop(isLate ? aborted(`the script did not end within ${ELAPSED_MS_MAX / 1000} seconds on this busy node`) : timedOut());
    }, CHECK_EVERY_MS);
    try {
      instance.send(job);
      for (;;) {
        const message = await instance.receiveSoon();
        budget.timeMs -= message.usedMs;
        if (message.kind === "done") return message.value;
        if (message.kind === "aborted") throw aborted(message.reason);
        if (budget.timeMs <= 0) throw timedOut();
        if (isTurnOver()) await nextTurn();
        const stopwatch = startStopwatch();
        const value = message.kind === "call" ? await onCall(message.words) : null;
        budget.timeMs -= stopwatch();
        instance.send(value);
      }
    } catch (error) {
      instance.stop(error as Error);
      throw error;
    } finally {
      clearInterval(timer);
      this.#usedMs += allowedMs - budget.timeMs;
      this.busySinceMs = undefined;
      this.#idleTimer = setTimeout(() => instance.stop(new Error("idle")), IDLE_MS).unref();
    }
  }
}

export function aborted(reason: string): CommandError {
  return new CommandError(`ERR ${reason}; it has written nothing`);
}

function timedOut(): CommandError {
  return aborted(`the script ran for more than ${TIME_MS_MAX / 1000} seconds`);
}

function ignore(): void {}

/** One worker, from start to termination. It sends exactly one message for each message that it receives, so no inbox is needed. */
class Instance {
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #signal = new Int32Array(new SharedArrayBuffer(4));
  #receiver: { resolve(message: TimedMessage): void; reject(error: Error): void } | undefined;
  #stoppedBy: Error | undefined;
  #stopwatch = startStopwatch();

  constructor() {
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    this.#worker = startWorker({ port: port2, signal: this.#signal });
    port1.once("message", () => this.#worker.unref());
    port1.on("message", (message: TimedMessage) => this.#receiver?.resolve(message)).unref();
    this.#worker.on("error", (error: NodeJS.ErrnoException) =>
      this.stop(error.code === "ERR_WORKER_OUT_OF_MEMORY" ? aborted("the script needs too much memory") : error),
    );
  }

  get isRunning(): boolean {
    return this.#stoppedBy === undefined;
  }

  /** How long the worker has been at its current step; 0 if it waits for the main thread. */
  get runningMs(): number {
    return Atomics.load(this.#signal, 0) === 1 ? this.#stopwatch() : 0;
  }

  /** A job, or the reply to a call. */
  send(message: Job | Value): void {
    this.#stopwatch = startStopwatch();
    this.#port.postMessage(message);
    Atomics.store(this.#signal, 0, 1);
    Atomics.notify(this.#signal, 0);
  }

  /** Blocks for a moment, in which most scripts reach their next call. Waiting in the event loop would cost more than that call. */
  receiveSoon(): TimedMessage | Promise<TimedMessage> {
    if (this.#stoppedBy !== undefined) return this.receive();
    Atomics.wait(this.#signal, 0, 1, BLOCKING_MS_MAX);
    return (receiveMessageOnPort(this.#port)?.message as TimedMessage | undefined) ?? this.receive();
  }

  receive(): Promise<TimedMessage> {
    if (this.#stoppedBy !== undefined) return Promise.reject(this.#stoppedBy);
    return new Promise((resolve, reject) => (this.#receiver = { resolve, reject }));
  }

  /** Interrupts the worker wherever it is, also inside a library function. */
  stop(error: Error): void {
    this.#stoppedBy ??= error;
    this.#receiver?.reject(error);
    void this.#worker.terminate();
  }
}

function startWorker(workerData: WorkerData): Worker {
  // The flags of an embedding program, such as --input-type or --import, are not meant for this thread.
  const options = { workerData, transferList: [workerData.port], execArgv: [], resourceLimits: { maxOldGenerationSizeMb: HEAP_MB_MAX } };
  if (import.meta.url.endsWith(".js"))
    return new Worker(new URL("./worker.js", import.meta.url), { ...options, execArgv: ["--enable-source-maps"] });
  // Run from the sources: tsx does not register itself in worker threads on Node 20.
  const [loader, source] = [import.meta.resolve("tsx/esm/api"), new URL("./worker.ts", import.meta.url)].map((url) => JSON.stringify(url));
  return new Worker(`import(${loader}).then((tsx) => (tsx.register(), import(${source})))`, { ...options, eval: true });
}
