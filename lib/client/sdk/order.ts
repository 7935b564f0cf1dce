/**
 * How the calls of a database or a session enter the client's queue (queue.ts).
 *
 * `update` and `resolve` keep their key while the application's function runs. But a function that awaits may be waiting for a call that is
 * queued behind it, and the client cannot see who has made a call. So the update steps back when another kind of call names its key, or
 * after a second, and queues again for its write. That write has a condition or a version token, so it loses nothing.
 */
import { ClientError } from "./error.ts";
import { CallQueue, type Kind, type Work } from "./queue.ts";

/** Calls the application's function. */
export type Invoke = <T>(callback: () => T | Promise<T>) => T | Promise<T>;

export interface Order {
  /** `work` must not throw, but reject. */
  run<T>(keys: readonly string[], kind: Exclude<Kind, "update">, signal: AbortSignal | undefined, work: Work<T>): Promise<T>;
  update<T>(key: string, signal: AbortSignal | undefined, work: (invoke: Invoke) => Promise<T>): Promise<T>;
  /** Resolves when the client's calls so far have ended, in all databases, whatever their outcome. */
  afterEarlierCalls(signal: AbortSignal | undefined): Promise<unknown>;
}

/** For the steps of a call that already has its turn. */
export const AT_ONCE: Order = {
  run: (_keys, _kind, _signal, work) => work(),
  update: (_key, _signal, work) => work((callback) => callback()),
  afterEarlierCalls: () => Promise.resolve(),
};

const STEP_BACK_AFTER_MS = 1_000;

export type Orders = (database: number, isSession: boolean) => Order;

/** All orders of one client share a queue. */
export function createOrders(nodeCount: number): Orders {
  const queue = new CallQueue(nodeCount);
  /** For each key whose update awaits its function: makes it step back. */
  const awaiting = new Map<string, () => void>();
  /** The key whose function is on the stack. A call that is made now is certainly that function's own. */
  let invoking: string | undefined;

  /** Resolves with the function that frees the key. */
  const hold = (name: string, signal: AbortSignal | undefined): Promise<() => void> =>
    new Promise((resolve, reject) => {
      queue.run([name], "update", signal, () => new Promise<void>(resolve)).catch(reject);
    });

  const update: Order["update"] = (name, signal, work) => {
    if (invoking === name) return Promise.reject(new ClientError("invalid", NESTED));
    let release: () => void;
    const waitFor = async <T>(result: PromiseLike<T>): Promise<T> => {
      let hasSteppedBack = false;
      const stepBack = (): void => {
        hasSteppedBack = true;
        stopWaiting();
        release();
      };
      const timer = setTimeout(stepBack, STEP_BACK_AFTER_MS);
      const stopWaiting = (): void => {
        clearTimeout(timer);
        if (awaiting.get(name) === stepBack) awaiting.delete(name);
      };
      awaiting.set(name, stepBack);
      const value = await Promise.resolve(result).finally(stopWaiting);
      if (hasSteppedBack) release = await hold(name, signal);
      return value;
    };
    const invoke: Invoke = (callback) => {
      invoking = name;
      try {
        const result = callback();
        return isThenable(result) ? waitFor(result as Promise<never>) : result;
      } finally {
        invoking = undefined;
      }
    };
    return new Promise((resolve, reject) => {
      const inPlace = (): Promise<void> =>
        new Promise((free, fail) => {
          release = free;
          const result = work(invoke);
          resolve(result.finally(() => release()));
          // The queue counts timeouts.
          result.catch(fail);
        });
      queue.run([name], "update", signal, inPlace).catch(reject);
    });
  };

  return (database, isSession) => ({
    run(keys, kind, signal, work) {
      const names = (keys.length === 1 ? keys : [...new Set(keys.map(String))]).map((key) => `${database}/${key}`);
      if (kind === "read" && names.length === 1 && names[0] === invoking) return work();
      if (awaiting.size > 0) for (const name of names) awaiting.get(name)?.();
      // Version tokens cannot be compared, so a delayed response must not replace a session's newer one.
      return queue.run(names, isSession ? "other" : kind, signal, work);
    },
    update: (key, signal, work) => update(`${database}/${key}`, signal, work),
    afterEarlierCalls: (signal) => Promise.all(queue.busyKeys.map((name) => queue.run([name], "other", signal, () => Promise.resolve()))),
  });
}

const NESTED = "the function of update or resolve has started another one of the same key; make both changes in one function";

function isThenable(value: unknown): boolean {
  return typeof (value as PromiseLike<unknown> | null | undefined)?.then === "function";
}
