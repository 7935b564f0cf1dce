/**
 * How many requests are under way to one node at once. What comes above that waits here, because `fetch` opens a connection for each: a thousand calls
 * together would be a thousand connections, which a node refuses.
 *
 * A node that has been silent for the whole deadline of a request would hold up those that wait, eight at a time. So they are let go as not sent, and their
 * calls go on to another node.
 */
import { ClientError } from "./error.ts";
import { onAbort } from "./signals.ts";

/** Browsers open six of their own accord; more gain nothing from a node, which has one thread. */
const SIDE_BY_SIDE = 8;

export interface Gate {
  /** Runs the work when there is room. Rejects with the signal's reason, or with `unreachable` when the node has fallen silent meanwhile. */
  pass<T>(signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T>;
}

interface Waiting {
  readonly begin: () => void;
  readonly fail: (error: Error) => void;
}

export function createGate(node: string): Gate {
  const waiting = new Set<Waiting>();
  let underWay = 0;
  /** Counts what the node has answered, refusals too. */
  let answers = 0;

  const turn = (signal: AbortSignal | undefined): Promise<void> =>
    new Promise((resolve, reject) => {
      const leave = (): void => {
        stop();
        waiting.delete(one);
      };
      const one: Waiting = {
        begin() {
          leave();
          resolve();
        },
        fail(error) {
          leave();
          reject(error);
        },
      };
      const stop = onAbort(signal, () => one.fail(signal?.reason as Error));
      waiting.add(one);
    });

  const next = (): void => {
    const [first] = waiting;
    // Its place goes on to the one that waits.
    if (first === undefined) underWay--;
    else first.begin();
  };

  return {
    async pass(signal, work) {
      signal?.throwIfAborted();
      if (underWay >= SIDE_BY_SIDE) await turn(signal);
      else underWay++;
      const before = answers;
      try {
        const result = await work();
        answers++;
        return result;
      } catch (error) {
        const isSilent = error instanceof ClientError && error.code === "timeout" && error.status === undefined;
        if (error instanceof ClientError && error.status !== undefined) answers++;
        if (isSilent && answers === before) {
          const silent = new ClientError("unreachable", `${node} has fallen silent; this was not sent`, { node, cause: error });
          for (const one of [...waiting]) one.fail(silent);
        }
        throw error;
      } finally {
        next();
      }
    },
  };
}
