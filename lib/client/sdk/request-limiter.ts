/**
 * Limits the number of concurrent requests to one node and queues the rest. `fetch` opens a connection per concurrent request, and a node
 * would refuse a thousand of them.
 *
 * If a request times out and the node has sent no other response meanwhile, all queued requests fail as "not sent", so that they can move
 * to another node. Otherwise they would time out eight at a time.
 */
import { ClientError } from "./error.ts";
import { onAbort } from "./signals.ts";

/** Browsers allow six connections per host. A node is single-threaded, so many more would gain nothing. */
const CONCURRENCY_MAX = 8;

export interface RequestLimiter {
  /** Runs `work` when a slot is free. Rejects with the signal's reason, or with `unreachable` if the node stops responding. */
  pass<T>(signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T>;
}

interface Waiter {
  readonly begin: () => void;
  readonly fail: (error: Error) => void;
}

export function createRequestLimiter(node: string): RequestLimiter {
  const waiting = new Set<Waiter>();
  let inFlight = 0;
  /** Includes error responses. */
  let responses = 0;

  const waitForSlot = (signal: AbortSignal | undefined): Promise<void> =>
    new Promise((resolve, reject) => {
      const leave = (): void => {
        stop();
        waiting.delete(waiter);
      };
      const waiter: Waiter = {
        begin() {
          leave();
          resolve();
        },
        fail(error) {
          leave();
          reject(error);
        },
      };
      const stop = onAbort(signal, () => waiter.fail(signal?.reason as Error));
      waiting.add(waiter);
    });

  const releaseSlot = (): void => {
    const [first] = waiting;
    // Pass the slot directly to the next waiter.
    if (first === undefined) inFlight--;
    else first.begin();
  };

  return {
    async pass(signal, work) {
      signal?.throwIfAborted();
      if (inFlight >= CONCURRENCY_MAX) await waitForSlot(signal);
      else inFlight++;
      const before = responses;
      try {
        const result = await work();
        responses++;
        return result;
      } catch (error) {
        const isSilent = error instanceof ClientError && error.code === "timeout" && error.status === undefined;
        if (error instanceof ClientError && error.status !== undefined) responses++;
        if (isSilent && responses === before) {
          const silent = new ClientError("unreachable", `${node} stopped responding; the request was not sent`, { node, cause: error });
          for (const waiter of [...waiting]) waiter.fail(silent);
        }
        throw error;
      } finally {
        releaseSlot();
      }
    },
  };
}
