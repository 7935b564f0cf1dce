/**
 * Optimistic concurrency control for everything that reads and then writes, on any backend (lib/README.md).
 *
 * An attempt runs a body against a draft, checks that it has seen one state (read-set.ts), and commits the draft on condition that every key
 * it read is unchanged. After a conflict the body runs again.
 */
import { ConcordError } from "../errors.ts";
import type { Source, MaybePromise } from "../interface/remote.ts";
import type { Exempt, ReserveOptions } from "../interface/reserve.ts";
import { STEP, withPauses } from "../steps.ts";
import { snapshotOf, type Backend, type Conflict } from "./backend.ts";
import { Batcher } from "./batcher.ts";
import { Draft, type Snapshot } from "./draft.ts";
import { LargeTurns } from "./large-turns.ts";
import type { ReadSet } from "./read-set.ts";
import { runOnOneDraft } from "./shared-draft.ts";

/** May be called several times, each time with a new draft. If it rejects, nothing is written. */
export type Body<T> = (draft: Draft) => Promise<T>;

/**
 * - `alone`: waits behind the transactions that have declared one of its keys.
 * - `shared`: waits too, and shares a draft and a commit with the others that wait for the same keys.
 * - `none`: takes no turn. For bodies that do not write.
 */
export type Turn = "alone" | "shared" | "none";

/** A body may read keys that are not among the declared `keys`, if the backend has `get`. They are validated like the others. */
export type Transact = <T>(keys: readonly string[], body: Body<T>, turn: Turn) => Promise<T>;

/** A source may run transactions itself, so that they take turns with its other writes. */
export interface TransactingSource extends Source {
  readonly transact?: Transact;
}

interface Job<T> {
  readonly body: (draft: Draft, reads: ReadSet | undefined) => Promise<T>;
  /**
   * - `shared` has the bodies of several transactions, and is split instead of getting a third attempt.
   * - `long-read` runs only the node's own steps, which always end, so its reservation has no time limit.
   */
  readonly kind: "write" | "shared" | "read" | "long-read";
}

/** What an attempt starts with. */
interface Start {
  /** The keys to read in advance, unless all are `known`. */
  readonly fetched: readonly string[];
  readonly known: Snapshot;
  readonly pinned: readonly string[];
}

interface Lost extends Conflict {
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
  readonly fitsSnapshot: boolean;
  readonly tookMs: number;
}

const NO_SNAPSHOT: Snapshot = new Map();

export class Transactions {
  readonly #backend: Backend;
  readonly #batcher: Batcher<Body<unknown>, unknown>;
  readonly #largeTurns = new LargeTurns();
  #reservations = 0;

  /** `pause` lets other work run between the parts of a batch. */
  constructor(backend: Backend, pause?: () => Promise<void>) {
    this.#backend = backend;
    this.#batcher = new Batcher((keys, bodies) => this.#runBatch(keys, bodies), pause, backend.get !== undefined);
  }

  /** A retry has reserved keys, so a write may be delayed, and overtaken by a later write of another key. */
  get isReserving(): boolean {
    return this.#reservations > 0;
  }

  /** Whether a transaction that has declared this key runs or waits. */
  isBusy(key: string): boolean {
    return this.#batcher.isBusy(key);
  }

  run<T>(keys: readonly string[], body: Body<T>, turn: Turn): Promise<T> {
    return turn === "none"
      ? this.#repeat(keys, { body, kind: "read" })
      : (this.#batcher.add(keys, [body], turn === "shared")[0] as Promise<T>);
  }

  /** A read of this node's keys that needs no draft, and so has none of its limits. It may throw as soon as `reads.hasChanged`. */
  read<T>(keys: readonly string[], body: (reads: ReadSet) => Promise<T>): Promise<T> {
    return this.#repeat(keys, { body: (_, reads) => body(reads!), kind: "long-read" });
  }

  /** Runs the bodies in order, in one shared turn. `areQuick`: they may also share it with bodies on other keys, which then wait for them. */
  runAll<T>(keys: readonly string[], bodies: readonly Body<T>[], areQuick: boolean): Promise<T>[] {
    return (areQuick ? this.#batcher.gather(keys, bodies) : this.#batcher.add(keys, bodies)) as Promise<T>[];
  }

  #runBatch(keys: readonly string[], bodies: readonly Body<unknown>[]): Promise<unknown[]> {
    const { hasSpace, openReadSet } = this.#backend;
    // A remote store's conflicts come from other nodes, and smaller batches would only lose more often.
    const kind = bodies.length > 1 && openReadSet !== undefined ? "shared" : "write";
    return this.#repeat(keys, { body: (draft) => runOnOneDraft(draft, bodies, hasSpace), kind });
  }

  /** A reader of a few values retries on a snapshot, and any other job with its keys reserved. */
  async #repeat<T>(declared: readonly string[], job: Job<T>): Promise<T> {
    const mayRetry = this.#backend.retryLimit();
    const reserved = new Set<string>();
    let start: Start = {
      fetched: this.#backend.get === undefined ? declared : [],
      known: NO_SNAPSHOT,
      pinned: job.kind === "write" || job.kind === "shared" ? [] : declared,
    };
    let extraMs = 0;
    let prefixes: readonly string[] = [];
    for (let conflicts = 0; mayRetry(conflicts); conflicts++) {
      // Sweeps do not queue. If the first reservation kept them out, a key that is read all the time would never be swept.
      const options = { extraMs, prefixes, delaysSweeps: conflicts > 1 };
      const outcome = await this.#reserving(reserved, options, (exempt) => this.#attempt(job, start, exempt));
      if ("result" in outcome) return outcome.result;
      if (job.kind === "shared" && conflicts > 0) throw new ConcordError("condition-failed", "the keys of a shared commit keep changing");
      const { keys, fitsSnapshot, tookMs, current = NO_SNAPSHOT } = outcome;
      if (!fitsSnapshot) for (const key of keys) reserved.add(key);
      // A body that keeps losing lists another range each time.
      prefixes = conflicts > 1 && outcome.prefixes.length > 0 ? [""] : outcome.prefixes;
      start = { fetched: fitsSnapshot ? keys : start.fetched, known: current, pinned: keys };
      extraMs = job.kind === "long-read" ? Infinity : 2 * tookMs;
    }
    throw new ConcordError("overloaded", "these keys keep changing, through other clients or because their fields expire; try again");
  }

  async #attempt<T>({ body, kind }: Job<T>, start: Start, exempt: Exempt): Promise<{ readonly result: T } | Lost> {
    const backend = this.#backend;
    const reads = backend.openReadSet?.(new Set(start.pinned));
    using turn = this.#largeTurns.ticket();
    try {
      const snapshot = reads === undefined ? await this.#fetch(start) : snapshotOf(start.fetched, start.fetched.map(reads.get));
      const local = reads && { ...backend, get: reads.get, addPrefix: reads.addPrefix, takeLargeTurn: turn.take };
      const draft = new Draft(local ?? backend, snapshot);
      const startedMs = backend.nowMs();
      const [ended] = await Promise.allSettled([body(draft, reads)]);
      const tookMs = Math.max(0, backend.nowMs() - startedMs);
      const willCommit = ended.status === "fulfilled" && draft.hasWrites;
      const prefixes = [...(reads?.prefixes ?? [])];
      const hasOnlyValues = kind !== "long-read" && prefixes.length === 0 && readsOnlyValues(draft);
      const isSnapshot = hasOnlyValues && [...draft.reads().keys()].every((key) => snapshot.has(key));
      let conflict: Conflict | undefined = {};
      // An error counts only if it comes from a state that existed.
      if (reads === undefined || isSnapshot || (await withPauses(reads.validate(willCommit), () => backend.pause?.()))) {
        if (ended.status === "rejected") throw ended.reason;
        conflict = willCommit ? await exempt(() => backend.commit(draft, reads)) : undefined;
        if (conflict === undefined) return { result: ended.value };
      }
      const keys = reads?.keys ?? [];
      return { ...conflict, keys, prefixes, tookMs, fitsSnapshot: hasOnlyValues && keys.length <= STEP.items };
    } finally {
      reads?.close();
    }
  }

  #fetch({ fetched, known }: Start): MaybePromise<Snapshot> {
    return fetched.every((key) => known.has(key)) ? known : this.#backend.read(fetched);
  }

  #reserving<T>(keys: ReadonlySet<string>, options: Required<ReserveOptions>, task: (exempt: Exempt) => Promise<T>): Promise<T> {
    const { reserve } = this.#backend;
    if (reserve === undefined || keys.size + options.prefixes.length === 0) return task((write) => write());
    this.#reservations++;
    return reserve([...keys], task, options).finally(() => this.#reservations--);
  }
}

/** Members are read on demand, so a snapshot cannot hold a collection. */
function readsOnlyValues(draft: Draft): boolean {
  return !draft.hasWrites && [...draft.reads().values()].every((read) => read?.collection === undefined);
}
