/**
 * Commands that read a key and write what comes of it: nothing comes between the two on this node.
 *
 * The write demands that the key still holds what was read, which the node judges in the step that carries it out. When it does not, the command begins
 * anew. Changes of one key take turns, so that they seldom meet each other; who they do meet is HTTP, plain writes, and other nodes.
 */
import type { Condition } from "../../../core/data/condition.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { Kv, KvOperation, KvValue } from "../../../core/interface/kv.ts";
import { keyOf, type Values } from "../values.ts";
import { Refused, type Reply } from "../reply.ts";

/** What is to be written instead, if anything, and what the client is told then. */
export interface Next {
  readonly write?: Omit<KvOperation, "key" | "condition"> | undefined;
  readonly reply: Reply;
}

export interface Changes {
  /** `next` may be asked several times. */
  change(key: Buffer, next: (held: KvValue | undefined, key: string) => Next): Promise<Reply>;
}

/** A plain write that is on its way to the disk is met again until it is there. */
const PAUSE_MS = 1;
const TRIES = 2_000;

export function createChanges(values: Values): Changes {
  const { kv } = values;
  const last = new Map<string, Promise<unknown>>();

  const carryOut = async (given: Buffer, key: string, next: (held: KvValue | undefined, key: string) => Next): Promise<Reply> => {
    for (let left = TRIES; left > 0; left--) {
      const { write, reply } = next(values.get(given), key);
      if (write === undefined) return reply;
      // Also what counts as nothing here, such as an empty set.
      if (await wasWritten(kv, { ...write, key, condition: stillHolds(kv.get(key)) })) return reply;
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
    throw new Refused("BUSY others write to the key all the time; try again");
  };

  return {
    change(given, next) {
      const key = keyOf(given);
      const before = last.get(key);
      const work = before === undefined ? carryOut(given, key, next) : before.then(() => carryOut(given, key, next));
      const ended = work.then(ignore, ignore).then(() => {
        if (last.get(key) === ended) last.delete(key);
      });
      last.set(key, ended);
      return work;
    },
  };
}

function ignore(): void {
  // The command's own connection hears of it.
}

function stillHolds(held: KvValue | undefined): Condition {
  return held === undefined ? { kind: "absent" } : { kind: "matching", tags: [held.tag] };
}

/** False when the operation's condition was not met. */
export async function wasWritten(kv: Kv, ...operations: KvOperation[]): Promise<boolean> {
  try {
    await kv.write(operations);
    return true;
  } catch (error) {
    if (error instanceof ConcordError && error.code === "condition-failed") return false;
    throw error;
  }
}
