/**
 * Shares the event loop among clients. Their input gets one turn in each iteration, and so does each queue of waiting work. So timers,
 * peers and new requests are served between any two long steps, however many clients there are.
 *
 * The event loop belongs to the process, so all nodes in it share this state.
 */
import { withPauses, type Steps } from "../core/steps.ts";

const TURN_MS = 10;

/** Queues wait for new connections once the backlog has not been empty for this long. Clients that connect for each request keep it so. */
const BACKLOG_MS = 100;

/** The longest wait of a queue for new connections, in CPU time. By the clock, a starved node would accept only a few in each wait. */
const ACCEPT_CPU_MS = 100;

/** Only tests change it, to pause everywhere. */
export const TURN = { endsAfterEachStep: false };

let turnStartedMs: number | undefined;
let backlogSinceMs: number | undefined;
let hasAccepted = false;
let accepted = 0;
/** Reading it costs a tenth of an accept, so it is read only at some. */
let cpuMs = 0;

/** Whether the running work has had its share of this iteration of the event loop. */
export function isTurnOver(nowMs = performance.now()): boolean {
  if (turnStartedMs !== undefined) return nowMs - turnStartedMs > TURN_MS;
  turnStartedMs = nowMs;
  setImmediate(() => (turnStartedMs = undefined));
  return false;
}

/** Call for each new connection. */
export function noteAccepted(): void {
  hasAccepted = true;
  if (++accepted % 8 === 0) {
    const { user, system } = process.cpuUsage();
    cpuMs = (user + system) / 1000;
  }
  if (backlogSinceMs !== undefined) return;
  backlogSinceMs = performance.now();
  setImmediate(watchBacklog);
}

/** An iteration without a new connection shows that the backlog is empty. */
function watchBacklog(): void {
  if (hasAccepted) setImmediate(watchBacklog);
  else backlogSinceMs = undefined;
  hasAccepted = false;
}

function isBacklogOld(): boolean {
  return backlogSinceMs !== undefined && performance.now() - backlogSinceMs > BACKLOG_MS;
}

/**
 * Runs tasks in order, for one turn in each iteration of the event loop. A round serves the tasks that wait when it begins.
 *
 * Node accepts one connection per iteration, so a backlog only empties while iterations are short. A round therefore does not begin while
 * the backlog is old. Clients that get no reply meanwhile send nothing either.
 */
export class TurnQueue {
  readonly #tasks: (() => void)[] = [];
  readonly #startsPromises: boolean;
  #leftInRound = 0;
  #waitsSinceCpuMs: number | undefined;

  /** With `startsPromises`, the turn includes the work that a task leaves to promises. */
  constructor({ startsPromises }: { readonly startsPromises: boolean }) {
    this.#startsPromises = startsPromises;
  }

  get size(): number {
    return this.#tasks.length;
  }

  /** The task runs when all sockets that have input now have been read, or later. */
  add(task: () => void): void {
    if (this.#tasks.push(task) === 1) this.#schedule();
  }

  /** Runs the task at once, unless anything else should go first. */
  run(task: () => void): void {
    if (this.size === 0 && !isBacklogOld() && !isTurnOver()) task();
    else this.add(task);
  }

  #schedule(): void {
    setImmediate(() => {
      void this.#takeTurn();
    });
  }

  async #takeTurn(): Promise<void> {
    if (this.#leftInRound === 0 && !this.#waitsForConnections()) this.#leftInRound = this.size;
    turnStartedMs = performance.now();
    let done = 0;
    while (done < this.#leftInRound && (done === 0 || !isTurnOver())) {
      this.#tasks[done++]!();
      if (this.#startsPromises) await afterMicrotasks();
    }
    turnStartedMs = undefined;
    this.#leftInRound -= done;
    this.#tasks.splice(0, done);
    if (this.size > 0) this.#schedule();
  }

  #waitsForConnections(): boolean {
    if (isBacklogOld() && cpuMs - (this.#waitsSinceCpuMs ??= cpuMs) < ACCEPT_CPU_MS) return true;
    this.#waitsSinceCpuMs = undefined;
    return false;
  }
}

/** Closing a connection costs as much as several requests, and thousands of clients can leave at once. */
export const closings = new TurnQueue({ startsPromises: true });

const longWork = new TurnQueue({ startsPromises: true });

/** Resolves in a later turn, after all who were already waiting. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => longWork.add(resolve));
}

/** Await this between the steps of long work. */
export function takeTurns(): Promise<void> | undefined {
  return TURN.endsAfterEachStep || isTurnOver() ? nextTurn() : undefined;
}

export function inTurns<T>(steps: Steps<T>): T | Promise<T> {
  return withPauses(steps, takeTurns);
}

/** A tick that is requested from a microtask runs when no microtask is left, so the resumed work has reached its next real wait. */
function afterMicrotasks(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}
