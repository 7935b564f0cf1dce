/**
 * Optimistic concurrency control for commands that read and then write.
 *
 * An attempt reads durable state and proposes operations. They are committed on condition that every key it read is unchanged. The node checks that in the
 * step that applies them, so the check covers every writer: other commands, HTTP, gRPC and peers. After a conflict the attempt is repeated:
 * a writer with its keys reserved, a reader on a snapshot. Neither can then be invalidated through a key that it has read before.
 */
import type { Condition } from "../../../core/data/condition.ts";
import { ConcordError } from "../../../core/errors.ts";
import type { Kv, KvOperation, KvValue } from "../../../core/interface/kv.ts";
import type { Exempt, Reserve } from "../../../core/interface/reserve.ts";
import { KeyQueue } from "../../../core/key-queue.ts";
import { keyOf, type Values } from "../values.ts";
import { CommandError, type Reply } from "../reply.ts";

/** What a single-key command writes, if anything, and its reply. */
export interface Next {
  readonly write?: Omit<KvOperation, "key" | "condition"> | undefined;
  readonly reply: Reply;
}

export interface Attempt<T> {
  /** What each key held when it was read; undefined for an absent key. Includes every written key. */
  readonly reads: ReadonlyMap<string, KvValue | undefined>;
  /** At most one for each key. */
  readonly writes: readonly KvOperation[];
  readonly result: T;
}

export interface Changes {
  /** A retry has reserved keys, so a write may be delayed and overtaken by a later write of another key. */
  readonly isReserving: boolean;
  /** Read-modify-write of one key. `next` may be called several times. */
  change(key: Buffer, next: (current: KvValue | undefined, key: string) => Next): Promise<Reply>;
  /**
   * Repeats `attempt` until it commits, queued behind other users of `keys`. If it rejects, nothing is written and it is not repeated.
   * Before it yields, `attempt` must read the keys of `snapshot`, and count them among its reads.
   */
  transact<T>(keys: readonly string[], attempt: (snapshot: readonly string[]) => Promise<Attempt<T>>): Promise<T>;
}

/** A third attempt is rare: the second has read other keys, or outlasted its reservation. */
const ATTEMPTS_MAX = 16;

/** Without `reserve`, retries hold back no other writer. */
export function createChanges(values: Values, reserve?: Reserve): Changes {
  const { kv } = values;
  const queue = new KeyQueue();
  let reserving = 0;

  async function withReservation<T>(keys: readonly string[], task: (exempt?: Exempt) => Promise<T>): Promise<T> {
    if (reserve === undefined || keys.length === 0) return task();
    reserving++;
    try {
      return await reserve(keys, task);
    } finally {
      reserving--;
    }
  }

  async function transact<T>(declared: readonly string[], attempt: (snapshot: readonly string[]) => Promise<Attempt<T>>): Promise<T> {
    const contended = new Set<string>();
    let snapshot: readonly string[] = [];

    const tryOnce = async (exempt: Exempt = (write) => write()): Promise<Attempt<T> | undefined> => {
      const proposal = await attempt(snapshot);
      const { reads, writes } = proposal;
      // The attempt only read a snapshot, so it takes effect at the instant of that snapshot.
      // Members are read on demand, so a collection is no snapshot.
      const isSnapshot = writes.length === 0 && [...reads.values()].every((read) => read?.collection === undefined);
      if (isSnapshot && reads.size === snapshot.length) return proposal;
      if (await exempt(() => commit(kv, proposal))) return proposal;
      // A reader retries on a snapshot, and so never makes others wait.
      if (isSnapshot) snapshot = [...reads.keys()];
      else for (const key of reads.keys()) contended.add(key);
      return undefined;
    };

    for (let attempts = 0; attempts < ATTEMPTS_MAX; attempts++) {
      const committed = await queue.run([...declared, ...contended], () => withReservation([...contended], tryOnce));
      if (committed !== undefined) return committed.result;
    }
    throw new CommandError("BUSY other clients keep changing these keys; try again");
  }

  return {
    get isReserving() {
      return reserving > 0;
    },
    transact,
    change(rawKey, next) {
      const key = keyOf(rawKey);
      return transact([key], async () => {
        const stored = kv.get(key);
        const { write, reply } = next(values.unlessEmpty(key, stored), key);
        // A single read is consistent by itself.
        if (write === undefined) return { reads: new Map(), writes: [], result: reply };
        return { reads: new Map([[key, stored]]), writes: [{ ...write, key }], result: reply };
      });
    },
  };
}

/** Returns false, and writes nothing, if a key has changed since it was read. */
export async function commit(kv: Kv, { reads, writes }: Omit<Attempt<unknown>, "result">): Promise<boolean> {
  // A read-only attempt takes effect now, on durable state, and need not wait for the disk.
  if (writes.length === 0) return [...reads].every(([key, read]) => kv.get(key)?.tag === read?.tag);
  const written = new Map(writes.map((operation) => [operation.key, operation]));
  return wasWritten(
    kv,
    [...reads].map(([key, read]) => ({ ...(written.get(key) ?? noChange(key)), condition: stillHolds(read) })),
  );
}

/** Only carries a condition: a delete removes the values that its author has seen, and this one has seen none. */
function noChange(key: string): KvOperation {
  return { key, value: undefined, beside: true };
}

function stillHolds(read: KvValue | undefined): Condition {
  return read === undefined ? { kind: "absent" } : { kind: "matching", tags: [read.tag] };
}

/** Returns false if a condition was not met. */
export async function wasWritten(kv: Kv, operations: readonly KvOperation[]): Promise<boolean> {
  try {
    await kv.write(operations);
    return true;
  } catch (error) {
    if (error instanceof ConcordError && error.code === "condition-failed") return false;
    throw error;
  }
}
