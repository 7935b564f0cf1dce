/**
 * One command of the table, for whoever has a Kv and no connection of Redis: gRPC's RunCommand, and the console.
 *
 * A node has one of these, and all its faces share it. Changes of one key take turns by it, and of those who count each is told a number of its own.
 */
import type { Kv } from "../../core/interface/kv.ts";
import type { Reserve } from "../../core/interface/reserve.ts";
import type { Policies } from "../../core/policy/names.ts";
import { createChanges } from "./transactions/changes.ts";
import { createChannels, type Publication } from "../redis/channels.ts";
import { checkCount, type Store } from "./command.ts";
import { COMMANDS } from "./commands.ts";
import { createCounters } from "./counters.ts";
import { createCursors } from "./cursors.ts";
import { createKeyEvents } from "../redis/key-events.ts";
import { whyUnknown } from "./unsupported.ts";
import { Refused, refusedBy, type Reply } from "./reply.ts";
import { Scripts } from "./scripting/scripts.ts";
import { createValues } from "./values.ts";

export interface RunnerDeps {
  readonly kv: Kv;
  /** Without it, a transaction can lose to other writers until it gives up with BUSY. */
  readonly reserve?: Reserve;
  readonly policies: Policies;
  /** By the time that all nodes share. */
  readonly nowMs: () => number;
  /** Takes what is published to the other nodes. */
  readonly toPeers: (publication: Publication) => void;
}

export interface CommandRunner {
  readonly store: Store;
  /** What a token has to allow for it; undefined when there is no such command. In any case of letters. */
  roleFor(name: string): "ro" | "rw" | undefined;
  /**
   * Runs `HSET` with `["user:7", "name", "Ann"]`. Rejects with Refused for what clients are to be told; its message begins with a word for programs, such as
   * ERR or WRONGTYPE.
   */
  run(name: string, given: readonly (string | Uint8Array)[]): Promise<Reply>;
}

export function createCommandRunner({ kv, reserve, policies, nowMs, toPeers }: RunnerDeps): CommandRunner {
  const values = createValues(kv, policies);
  const channels = createChannels(toPeers);
  const store: Store = {
    ...{ values, changes: createChanges(values, reserve), counters: createCounters(kv), cursors: createCursors() },
    ...{ channels, keyEvents: createKeyEvents(values, channels), scripts: new Scripts(kv), nowMs },
  };
  return {
    store,
    roleFor(name) {
      const effect = COMMANDS.get(name.toUpperCase())?.effect;
      return effect === undefined ? undefined : effect === "read" ? "ro" : "rw";
    },
    async run(name, given) {
      const command = COMMANDS.get(name.toUpperCase());
      if (command === undefined) throw new Refused(whyUnknown(name.toUpperCase()));
      checkCount(command, given);
      try {
        return await command.run(store, given.map(bytesOf));
      } catch (error) {
        throw refusedBy(error) ?? error;
      }
    },
  };
}

function bytesOf(given: string | Uint8Array): Buffer {
  return typeof given === "string" ? Buffer.from(given, "utf8") : Buffer.from(given.buffer, given.byteOffset, given.byteLength);
}
