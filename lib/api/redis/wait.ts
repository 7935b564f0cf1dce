/** WAIT: counts the other nodes that hold the writes of one connection. */
import type { Kv } from "../../core/interface/kv.ts";
import type { Keyspace } from "../../core/routing/keyspace.ts";
import { keysOf, type Command } from "../commands/command.ts";
import { CommandError } from "../commands/reply.ts";

export interface WriteTracker {
  note(command: Command, args: readonly Buffer[]): void;
  /**
   * Resolves with the number of peers that hold every write, once it reaches `peers` or the timeout expires. A timeout of 0 means
   * WAIT_MS_MAX.
   */
  waitFor(peers: number, timeoutMs: number): Promise<number>;
}

/** Each key costs a request to the peers. */
const KEYS_MAX = 100;

const POLL_INTERVAL_MS = 50;

/** Bounds the polling for a client that has disconnected. */
const WAIT_MS_MAX = 60_000;

export function createWriteTracker(kv: Kv, keyspace: Keyspace): WriteTracker {
  const keys = new Set<string>();

  const count = async (): Promise<number> => {
    const holders = new Map<string, number>();
    let fewest = Infinity;
    for (const key of keys) {
      const same = (await keyspace.holderOf(key).holders(key)).filter(({ holds }) => holds === "same");
      for (const { address } of same) holders.set(address, (holders.get(address) ?? 0) + 1);
      fewest = Math.min(fewest, same.length);
    }
    // Keys that are stored in different places have different holders.
    if (keyspace.router !== undefined) return fewest;
    return [...holders.values()].filter((held) => held === keys.size).length;
  };

  return {
    note(command, args) {
      if (keys.size > KEYS_MAX) return;
      for (const key of keysOf(command, args)) if (keys.size <= KEYS_MAX) keys.add(key.toString("utf8"));
    },

    async waitFor(peers, timeoutMs) {
      if (keys.size === 0) return kv.status().peers.filter(({ status }) => status === "alive").length;
      if (keys.size > KEYS_MAX) {
        keys.clear();
        throw new CommandError(`ERR more than ${KEYS_MAX} keys were written since the last WAIT: send it sooner`);
      }
      const endMs = performance.now() + (timeoutMs === 0 ? WAIT_MS_MAX : Math.min(timeoutMs, WAIT_MS_MAX));
      for (;;) {
        const held = await count();
        if (held >= peers || performance.now() >= endMs) {
          keys.clear();
          return held;
        }
        await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
      }
    },
  };
}
