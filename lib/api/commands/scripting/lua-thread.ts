/** A queue of Lua jobs. It starts their worker (worker.ts) on demand, and terminates it when a job has to stop. */
import { Worker } from "node:worker_threads";
import { systemError } from "../../../core/system-errors.ts";
import { CommandError } from "../reply.ts";
import { takeTurns } from "../../../runtime/turns.ts";
import { Mailbox, WORKER } from "./mailbox.ts";
import { FAILED_EARLIER, type Job, type Value, type Words, type WorkerMessage } from "./messages.ts";
import { startStopwatch } from "./stopwatch.ts";
import type { Limit } from "../../../core/errors.ts";

/** What a script may still use. The scripts of one transaction share a budget. */
export interface Budget {
  /** The time in which the script or one of its commands runs. Waiting for the node or for the machine does not count. */
  timeMs: number;
  /** The part of the time that the script has earned by deleting keys. It extends the node's time too. */
  earnedMs: number;
  /** For writes, published messages and replies, which the main thread holds until the commit. */
  bytes: number;
}

/** Runs a `redis.call`. Rejecting aborts the script. */
export type CallHandler = (words: Words) => Promise<Value>;

export const TIME_MS_MAX = 5_000;

/** The whole node may run this many times as long during a script. On a busy node, a loop of quick commands would otherwise last for hours. */
const NODE_TIME_FACTOR = 12;

const CHECK_EVERY_MS = 50;

const BLOCKING_MS_MAX = 1;

/** After this running time a job keeps its worker for itself, and those that wait get a second one. There is never a third. */
const LONG_MS = 250;

/** The running time of the scripts before it that a job waits for. */
const QUEUE_MS_MAX = 2 * TIME_MS_MAX;

/** An unused worker is stopped to free its memory. */
const IDLE_MS = 60_000;

/** For the worker's JavaScript: parsing, and the copies of messages. */
const HEAP_MB_MAX = 256;

/** For its compiled JavaScript. Node.js would reserve 512 MiB per thread, which counts against `ulimit -d`. */
const CODE_MB_MAX = 64;

export class LuaThread {
  /** The worker for the next job. */
  #instance: Instance | undefined;
  /** The worker of a long job that has ended. Starting a new one for each long job would slow a busy node further. */
  #spare: Instance | undefined;
  /** The workers that run a job, with the time at which it began. The earliest comes first. */
  readonly #running = new Map<Instance, number>();
  /** Resolves when the next job may start. */
  #turn: Promise<void> = Promise.resolve();
  #waiting = 0;
  #idleTimer: NodeJS.Timeout | undefined;
  /** The running time of all jobs that others had to wait for. */
  #usedMs = 0;

  /** When the earliest running job began. */
  get busySinceMs(): number | undefined {
    return this.#running.values().next().value;
  }

  /** `text`: its source or code. Rejects with CommandError if the job is killed, exceeds a limit, or has waited too long. */
  async run(job: Job, text: string, budget: Budget, onCall: CallHandler = () => Promise.resolve(null)): Promise<Value> {
    const turn = this.#turn;
    const usedBeforeMs = this.#usedMs;
    const { promise, resolve: endTurn } = Promise.withResolvers<void>();
    this.#turn = promise;
    this.#waiting++;
    await turn;
    this.#waiting--;
    try {
      if (this.#usedMs - usedBeforeMs > QUEUE_MS_MAX) throw new CommandError("BUSY other scripts keep this node busy; try again", "busy");
      if (budget.timeMs <= 0) throw timedOut();
      return await this.#execute(job, text, budget, onCall, endTurn);
    } finally {
      endTurn();
    }
  }

  /** Stops the earliest running job. */
  kill(): void {
    this.#running
      .keys()
      .next()
      .value?.stop(aborted("Script killed by user with SCRIPT KILL", undefined, StoppedError));
  }

  async #execute(job: Job, text: string, budget: Budget, onCall: CallHandler, endTurn: () => void): Promise<Value> {
    clearTimeout(this.#idleTimer);
    const isNew = this.#instance?.isRunning !== true;
    const instance = isNew ? (this.#instance = new Instance()) : this.#instance!;
    // The start of the worker is not charged to the script.
    if (isNew) await instance.ready();
    const startMs = performance.now();
    this.#running.set(instance, startMs);
    const spentBeforeMs = budget.earnedMs - budget.timeMs;
    const nodeStopwatch = startStopwatch();
    const spentMs = (): number => budget.earnedMs - budget.timeMs - spentBeforeMs;
    // This timer also keeps the process alive while the job runs.
    const timer = setInterval(() => {
      const { runningMs } = instance;
      if (spentMs() + runningMs > LONG_MS && this.#waiting > 0 && this.#running.size === 1 && this.#instance === instance) {
        this.#instance = this.#spare;
        this.#spare = undefined;
        endTurn();
      }
      const nodeMsMax = NODE_TIME_FACTOR * (TIME_MS_MAX + budget.earnedMs);
      const isLate = nodeStopwatch() > nodeMsMax;
      if (!isLate && runningMs <= Math.max(0, budget.timeMs)) return;
      budget.timeMs = 0;
      const lateness = `the script did not end within ${Math.round(nodeMsMax / 1000)} seconds on this busy node`;
      instance.stop(isLate ? aborted(lateness, "script", StoppedError) : timedOut());
    }, CHECK_EVERY_MS);
    try {
      instance.send(job);
      /** The error of a command that the script has not waited for. */
      let failure: Value | undefined;
      for (;;) {
        const [kind, usedMs, commands, value] = await instance.receiveSoon();
        budget.timeMs -= usedMs;
        let reply: Value = text;
        for (let at = 0; at < commands.length && failure === undefined; at++) {
          if (budget.timeMs <= 0) throw timedOut();
          const pause = takeTurns();
          if (pause !== undefined) await pause;
          instance.checkRunning();
          const stopwatch = startStopwatch();
          reply = await onCall(commands[at]!);
          budget.timeMs -= stopwatch();
          const isAwaited = kind === "call" && at === commands.length - 1;
          if (!isAwaited && typeof reply === "object" && reply !== null && "err" in reply) failure = reply;
        }
        if (kind === "done") return failure ?? value;
        if (kind === "aborted") throw aborted(value as string, "script");
        if (budget.timeMs <= 0) throw timedOut();
        instance.send(failure === undefined ? reply : { ok: FAILED_EARLIER });
      }
    } catch (error) {
      instance.stop(error as Error);
      throw error;
    } finally {
      clearInterval(timer);
      this.#running.delete(instance);
      if (this.#instance === instance) this.#usedMs += Math.max(0, spentMs());
      else this.#spare = instance;
      clearTimeout(this.#idleTimer);
      if (this.#running.size === 0) this.#idleTimer = setTimeout(() => this.#stopIdleWorkers(), IDLE_MS).unref();
    }
  }

  #stopIdleWorkers(): void {
    for (const instance of [this.#instance, this.#spare]) instance?.stop(new Error("idle"));
  }
}

/** The script was killed, or its time is up. Its transaction may be repeated, but it must not start again. */
export class StoppedError extends CommandError {}

export function aborted(reason: string, limit: Limit | undefined, Kind = CommandError): CommandError {
  return new Kind(`ERR ${reason}; it has written nothing`, limit);
}

function timedOut(): CommandError {
  return aborted(`the script ran for more than ${TIME_MS_MAX / 1000} seconds`, "script", StoppedError);
}

/** One worker, from start to termination. It sends exactly one message for each message that it receives. */
class Instance {
  readonly #worker: Worker;
  readonly #mailbox = new Mailbox();
  #stoppedBy: Error | undefined;
  #stopwatch = startStopwatch();

  constructor() {
    this.#mailbox.send(WORKER, null);
    this.#worker = startWorker(this.#mailbox.memory);
    this.#worker.on("error", (error: NodeJS.ErrnoException) => {
      const reason = error.code === "ERR_WORKER_OUT_OF_MEMORY" ? "the script needs too much memory" : systemError(error)?.message;
      this.stop(reason === undefined ? error : aborted(reason, "script"));
    });
  }

  get isRunning(): boolean {
    return this.#stoppedBy === undefined;
  }

  /** How long the worker has been at its current step; 0 if it waits for the main thread. */
  get runningMs(): number {
    return this.#mailbox.turn === WORKER ? this.#stopwatch() : 0;
  }

  async ready(): Promise<void> {
    await this.#receive();
    this.#worker.unref();
  }

  checkRunning(): void {
    if (this.#stoppedBy !== undefined) throw this.#stoppedBy;
  }

  /** A job, or the reply to a call. */
  send(message: Value): void {
    this.#stopwatch = startStopwatch();
    this.#mailbox.send(WORKER, message);
  }

  /** Blocks for a moment, in which most scripts reach their next call. Waiting in the event loop would cost more than that call. */
  receiveSoon(): WorkerMessage | Promise<WorkerMessage> {
    if (this.isRunning) this.#mailbox.wait(WORKER, BLOCKING_MS_MAX);
    return this.isRunning && this.#mailbox.turn !== WORKER ? (this.#mailbox.receive() as WorkerMessage) : this.#receive();
  }

  /** Interrupts the worker wherever it is, also inside a library function. */
  stop(error: Error): void {
    this.#stoppedBy ??= error;
    this.#mailbox.wake();
    void this.#worker.terminate();
  }

  async #receive(): Promise<WorkerMessage> {
    while (this.isRunning && this.#mailbox.turn === WORKER) await this.#mailbox.waitAsync(WORKER);
    this.checkRunning();
    return this.#mailbox.receive() as WorkerMessage;
  }
}

function startWorker(workerData: SharedArrayBuffer): Worker {
  const resourceLimits = { maxOldGenerationSizeMb: HEAP_MB_MAX, codeRangeSizeMb: CODE_MB_MAX };
  const compiled = new URL("./worker.js", import.meta.url);
  // Node.js strips the types of the source itself.
  const url = import.meta.url.endsWith(".js") ? compiled : new URL("./worker.ts", import.meta.url);
  // The flags of an embedding program, such as --input-type or --import, are not meant for this thread.
  return new Worker(url, { workerData, execArgv: ["--enable-source-maps"], resourceLimits });
}
