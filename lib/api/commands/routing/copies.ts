/** Waits until other nodes hold the writes that this node has accepted, for its own clients or for a node that has forwarded them. */
import { TIMER_MS_MAX } from "../../../core/durations.ts";
import { ONE_KEY, parseInteger, type Command, type CommandContext } from "../command.ts";

/** A forwarded request is late by its time on the network. Covering more writes than the client's is always safe. */
const NETWORK_MS = 1_000;

/**
 * Resolves with the number of peers that hold the writes since `sinceMs`, once it reaches `peers`, the time is up, or the client has gone.
 * A timeout of 0 is none.
 */
export function awaitCopies(
  { replication, client: { signal } }: CommandContext,
  sinceMs: number,
  peers: number,
  timeoutMs: number,
  onDisk: boolean,
): number | Promise<number> {
  if (replication === undefined) return 0;
  const count = replication.barrier(sinceMs, peers, onDisk);
  if (count() >= peers || signal?.aborted === true) return count();
  return new Promise((resolve) => {
    const finish = (): void => {
      stop();
      clearTimeout(timer);
      signal?.removeEventListener("abort", finish);
      resolve(count());
    };
    const stop = replication.onProgress(() => {
      if (count() >= peers) finish();
    });
    const timer = timeoutMs === 0 ? undefined : setTimeout(finish, Math.min(timeoutMs, TIMER_MS_MAX));
    signal?.addEventListener("abort", finish);
  });
}

/** Only nodes send this form. The key selects the holder. */
export const WAIT_AT_HOLDER: Command = {
  name: "WAIT",
  usage: "key nodes milliseconds age [DISK]",
  count: [4, 5],
  effect: "read",
  keys: ONE_KEY,
  about: "Waits for copies of the writes of the last `age` milliseconds",
  run(store, [, peers, timeout, age, disk]) {
    const sinceMs = (store.replication?.now() ?? 0) - parseInteger(age!) - NETWORK_MS;
    return awaitCopies(store, sinceMs, parseInteger(peers!), parseInteger(timeout!), disk !== undefined);
  },
};
