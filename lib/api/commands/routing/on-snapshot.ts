/**
 * Runs commands on keys of a source that cannot run them itself, such as etcd: read a snapshot, run the commands on a draft over it, and
 * commit with a condition on every key that they read. After a conflict, or a read of a key that was not fetched, they run again.
 */
import { ConcordError } from "../../../core/errors.ts";
import type { Kv, KvOperation, KvValue } from "../../../core/interface/kv.ts";
import type { Sources } from "../../../core/routing/sources.ts";
import type { RemoteKv } from "../../../core/interface/remote.ts";
import { KeyQueue } from "../../../core/key-queue.ts";
import { ElsewhereError } from "../../../core/routing/spread.ts";
import type { Queued, Store } from "../command.ts";
import { CommandError, type Reply } from "../reply.ts";
import { runAtomically } from "../transactions/atomic.ts";
import { commit, createChanges, type Attempt } from "../transactions/changes.ts";
import { runQueue } from "../transactions/together.ts";
import { textOf } from "../values.ts";

export interface Job {
  readonly source: RemoteKv;
  /** The keys that are known beforehand. */
  readonly keys: readonly string[];
  readonly isWrite: boolean;
  readonly body: (draft: Store) => Promise<Reply>;
  /** Called before the first read. */
  readonly onTurn?: () => void;
}

/** Commands on one key that wait for their turn, and then share a snapshot and a commit. */
interface Group {
  readonly queue: Queued[];
  readonly replies: Promise<Reply>;
}

const GROUP_MAX = 100;

/** How long a job keeps losing to writers on other nodes before it gives up. */
const CONFLICTS_MS_MAX = 10_000;

/** A slow script, or one that fetches many undeclared keys, may use up that time without any conflict. */
const CONFLICTS_MIN = 3;

/** For a source without a limit of its own. */
const KEYS_MAX = 1_000;

export class SnapshotRunner {
  readonly #sources: Sources;
  /** Writers of one key on this node take turns. Otherwise all but one of them would lose each round. */
  readonly #queue = new KeyQueue();
  readonly #outages = new WeakMap<RemoteKv, ConcordError>();

  readonly #waitingGroups = new Map<string, Group>();

  constructor(sources: Sources) {
    this.#sources = sources;
  }

  run(store: Store, job: Job): Promise<Reply> {
    const snapshot = new Map<string, KvValue | undefined>();
    const kv = kvOver(store.values.kv, job.source, snapshot);
    const values = store.values.on(kv);
    const transact = <T>(_: readonly string[], attempt: (snapshot: readonly string[]) => Promise<Attempt<T>>): Promise<T> =>
      this.#inTurn(job, () => this.#repeat(job, kv, snapshot, () => attempt([])));
    return runAtomically({ ...store, values, wholeValues: true, changes: { ...createChanges(values), transact } }, job.body);
  }

  /** Runs one command. Resolves with its reply, which may be an error: as in a transaction, a script that fails keeps its earlier writes. */
  async runCommand(store: Store, job: Omit<Job, "body">, queued: Queued): Promise<Reply> {
    const start = (queue: readonly Queued[], onTurn?: () => void): Promise<Reply> =>
      this.run(store, { ...job, ...(onTurn && { onTurn }), body: (draft) => runQueue(draft, { queue, watched: new Map() }) });
    const replyAt = async (replies: Promise<Reply>, at: number): Promise<Reply> => ((await replies) as readonly Reply[])[at] as Reply;
    const [key, ...others] = job.keys;
    if (!job.isWrite || others.length > 0 || queued.command.name.startsWith("EVAL") || !this.#queue.has(key!))
      return replyAt(start([queued]), 0);

    let group = this.#waitingGroups.get(key!);
    if (group === undefined || group.queue.length === GROUP_MAX) {
      const queue: Queued[] = [];
      // A command that joined after the read could miss a write that was acknowledged before the command arrived.
      const close = (): void => void (this.#waitingGroups.get(key!)?.queue === queue && this.#waitingGroups.delete(key!));
      this.#waitingGroups.set(key!, (group = { queue, replies: start(queue, close) }));
    }
    try {
      return await replyAt(group.replies, group.queue.push(queued) - 1);
    } catch (error) {
      // One command may have caused this, and nothing was written.
      const isRejected = error instanceof ConcordError && (error.code === "invalid" || error.code === "too-large");
      if (!isRejected || group.queue.length === 1) throw error;
      return replyAt(start([queued]), 0);
    }
  }

  /** Jobs that were waiting when the source failed fail with it, instead of each waiting for its own timeout. */
  #inTurn<T>({ source, keys, isWrite, onTurn }: Job, task: () => Promise<T>): Promise<T> {
    if (!isWrite) return task();
    const known = this.#outages.get(source);
    return this.#queue.run(keys, async () => {
      onTurn?.();
      const outage = this.#outages.get(source);
      if (outage !== undefined && outage !== known) throw outage;
      try {
        return await task();
      } catch (error) {
        if (error instanceof ConcordError && error.code === "unavailable") this.#outages.set(source, error);
        throw error;
      }
    });
  }

  async #repeat<T>(job: Job, kv: Kv, snapshot: Map<string, KvValue | undefined>, attempt: () => Promise<Attempt<T>>): Promise<T> {
    const { source } = job;
    const keys = [...new Set(job.keys)];
    const untilMs = performance.now() + CONFLICTS_MS_MAX;
    // A conflict brings the current values. The loser then needs no read, and so gets ahead of the winner's next attempt.
    let current = new Map<string, KvValue | undefined>();
    const write: Kv["write"] = (operations) =>
      source.write(operations, { onConflict: (values) => (current = new Map(operations.map(({ key }, at) => [key, values[at]]))) });
    for (let conflicts = 0; conflicts < CONFLICTS_MIN || performance.now() < untilMs;) {
      const keysMax = source.limits?.keys ?? KEYS_MAX;
      if (keys.length > keysMax) throw new ConcordError("too-large", `a command or transaction can use at most ${keysMax} agreed keys`);
      const isCurrent = current.size > 0 && keys.every((key) => current.has(key));
      const values = isCurrent ? keys.map((key) => current.get(key)) : (await source.read(keys)).values;
      current.clear();
      keys.forEach((key, at) => snapshot.set(key, values[at]));
      try {
        const proposal = await attempt();
        const writes = proposal.writes.map((operation) => withSum(operation, snapshot.get(operation.key)));
        if (await commit({ ...kv, write }, { reads: proposal.reads, writes })) return proposal.result;
        conflicts++;
      } catch (error) {
        if (!(error instanceof ElsewhereError) || snapshot.has(error.key)) throw error;
        keys.push(error.key);
        this.#sources.ofAll(keys);
      }
    }
    throw new CommandError("BUSY other clients keep changing these keys; try again");
  }
}

/** The source would read the key again to apply an increment. It has to do that anyway to keep an expiry. */
function withSum(operation: KvOperation, before: KvValue | undefined): KvOperation {
  const { key, increment, ttlMs } = operation;
  if (typeof increment !== "number" || before?.expiresInMs !== undefined) return operation;
  const sum = Number(before === undefined ? 0 : textOf(before.value)) + increment;
  return Number.isSafeInteger(sum) ? { key, value: Buffer.from(String(sum)), validated: true, ttlMs } : operation;
}

/** A store for commands that write without reading. Their operations go to the source as they are. */
export function writingTo(store: Store, source: RemoteKv): Store {
  return { ...store, values: store.values.on(kvOver(store.values.kv, source, new Map())) };
}

function kvOver(local: Kv, source: RemoteKv, snapshot: ReadonlyMap<string, KvValue | undefined>): Kv {
  return {
    ...local,
    get(key) {
      if (!snapshot.has(key)) throw new ElsewhereError(key);
      return snapshot.get(key);
    },
    write: (operations, options) => source.write(operations, options),
  };
}
