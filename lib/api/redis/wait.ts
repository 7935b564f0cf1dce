/** WAIT: on how many other nodes are the writes that came by this connection? */
import type { Kv } from "../../core/interface/kv.ts";
import { keysOf, type Command } from "../commands/command.ts";
import { Refused } from "../commands/reply.ts";

export interface Written {
  note(command: Command, given: readonly Buffer[]): void;
  /** Resolves when so many peers hold it all, or with how many do when the time is over; 0 milliseconds are no limit, as with Redis. */
  waitFor(peers: number, timeoutMs: number): Promise<number>;
}

/** For each of them the peers are asked. */
const KEYS_MAX = 100;

const ASK_EVERY_MS = 50;

/** A client that is gone is not waited for much longer. */
const WAIT_MS_MAX = 60_000;

export function createWritten(kv: Kv): Written {
  const keys = new Set<string>();

  const count = async (): Promise<number> => {
    const holders = new Map<string, number>();
    for (const key of keys) {
      for (const { address, holds } of await kv.holders(key)) {
        if (holds === "same") holders.set(address, (holders.get(address) ?? 0) + 1);
      }
    }
    return [...holders.values()].filter((held) => held === keys.size).length;
  };

  return {
    note(command, given) {
      if (keys.size > KEYS_MAX) return;
      for (const key of keysOf(command, given)) if (keys.size <= KEYS_MAX) keys.add(key.toString("utf8"));
    },

    async waitFor(peers, timeoutMs) {
      if (keys.size === 0) return kv.status().peers.filter(({ status }) => status === "alive").length;
      if (keys.size > KEYS_MAX) {
        keys.clear();
        throw new Refused(`ERR more than ${KEYS_MAX} keys were written since the last WAIT: send it sooner`);
      }
      const endMs = performance.now() + (timeoutMs === 0 ? WAIT_MS_MAX : Math.min(timeoutMs, WAIT_MS_MAX));
      for (;;) {
        const held = await count();
        if (held >= peers || performance.now() >= endMs) {
          keys.clear();
          return held;
        }
        await new Promise((resolve) => setTimeout(resolve, ASK_EVERY_MS));
      }
    },
  };
}
