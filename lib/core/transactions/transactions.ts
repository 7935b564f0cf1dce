/**
 * Optimistic concurrency control for everything that reads and then writes, on any backend (lib/README.md).
 *
 * An attempt runs a body against a draft, and commits the draft on condition that every key it read is unchanged. After a conflict the body
 * runs again.
 */
import { ConcordError } from "../errors.ts";
import type { Source } from "../interface/remote.ts";
import type { Exempt } from "../interface/reserve.ts";
import type { Backend, Conflict } from "./backend.ts";
import { Batcher } from "./batcher.ts";
import { Draft, type Snapshot } from "./draft.ts";

/** May be called several times, each time with a new draft. If it rejects, nothing is written and it is not repeated. */
export type Body<T> = (draft: Draft) => Promise<T>;

/**
 * - `alone`: waits behind the transactions that have declared one of its keys.
 * - `shared`: waits too, and shares a draft and a commit with the others that wait for the same keys.
 * - `none`: never waits, and never makes others wait. For bodies that do not write.
 */
export type Turn = "alone" | "shared" | "none";

/** A body may read keys that are not among the declared `keys`, if the backend has `get`. They are validated like the others. */
export type Transact = <T>(keys: readonly string[], body: Body<T>, turn: Turn) => Promise<T>;

/** A source may run transactions itself, so that they take turns with its other writes. */
export interface TransactingSource extends Source {
  readonly transact?: Transact;
}

/** A body that takes a turn throws this to end with `result`, but without its writes. The others on its draft run again. */
export class Withdrawal extends Error {
  readonly result: unknown;

  constructor(result: unknown) {
    super("a transaction has withdrawn its writes");
    this.result = result;
  }
}

type CommitOutcome<T> = { readonly result: T } | { readonly draft: Draft; readonly conflict: Conflict };

const NO_SNAPSHOT: Snapshot = new Map();

export class Transactions {
  readonly #backend: Backend;
  readonly #batcher: Batcher<Body<unknown>, unknown>;
  #reservations = 0;

  /** `pause` lets other work run while a refused batch is repeated body by body. */
  constructor(backend: Backend, pause?: () => Promise<void>) {
    this.#backend = backend;
    this.#batcher = new Batcher((keys, bodies) => this.#runBatch(keys, [...bodies]), pause, backend.get !== undefined);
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
    return turn === "none" ? this.#repeat(keys, body, false) : (this.#batcher.add(keys, [body], turn === "shared")[0] as Promise<T>);
  }

  /** Runs the bodies in order, in one shared turn. */
  runAll<T>(keys: readonly string[], bodies: readonly Body<T>[]): Promise<T>[] {
    return this.#batcher.add(keys, bodies) as Promise<T>[];
  }

  async #runBatch(keys: readonly string[], bodies: Body<unknown>[]): Promise<unknown[]> {
    for (;;) {
      try {
        return await this.#repeat(keys, (draft) => runInOrder(draft, bodies), true);
      } catch (error) {
        if (!(error instanceof Withdrawal)) throw error;
      }
    }
  }

  /** A reader retries on a snapshot, and a writer with its keys reserved. Neither can lose again through a key that it has read before. */
  async #repeat<T>(declared: readonly string[], body: Body<T>, mayReserve: boolean): Promise<T> {
    const backend = this.#backend;
    const mayRetry = backend.retryLimit();
    const reserved = new Set<string>();
    let fetched = backend.get === undefined ? declared : [];
    let known = NO_SNAPSHOT;
    let tookMs = 0;
    for (let conflicts = 0; mayRetry(conflicts); conflicts++) {
      const outcome = await this.#reserving(reserved, 2 * tookMs, async (exempt): Promise<CommitOutcome<T>> => {
        const snapshot = fetched.every((key) => known.has(key)) ? known : await backend.read(fetched);
        const draft = new Draft(backend, snapshot);
        const startedMs = backend.nowMs();
        const result = await body(draft);
        tookMs = Math.max(0, backend.nowMs() - startedMs);
        const conflict = draft.hasWrites ? await exempt(() => backend.commit(draft)) : this.#validate(draft, snapshot);
        return conflict === undefined ? { result } : { draft, conflict };
      });
      if ("result" in outcome) return outcome.result;
      const { draft, conflict } = outcome;
      known = conflict.current ?? NO_SNAPSHOT;
      if (readsOnlyValues(draft)) fetched = [...draft.reads().keys()];
      else if (mayReserve) for (const key of draft.reads().keys()) reserved.add(key);
    }
    throw new ConcordError("overloaded", "other clients keep changing these keys; try again");
  }

  /** A reader takes effect at the instant of its snapshot, or else now. It never waits for the disk. */
  #validate(draft: Draft, snapshot: Snapshot): Conflict | undefined {
    const { get } = this.#backend;
    const reads = [...draft.reads()];
    if (get === undefined || (readsOnlyValues(draft) && reads.every(([key]) => snapshot.has(key)))) return undefined;
    return reads.every(([key, read]) => get(key)?.tag === read?.tag) ? undefined : {};
  }

  #reserving<T>(keys: ReadonlySet<string>, extraMs: number, task: (exempt: Exempt) => Promise<T>): Promise<T> {
    const { reserve } = this.#backend;
    if (reserve === undefined || keys.size === 0) return task((write) => write());
    this.#reservations++;
    return reserve([...keys], task, extraMs).finally(() => this.#reservations--);
  }
}

/** Members are read on demand, so a snapshot cannot hold a collection. */
function readsOnlyValues(draft: Draft): boolean {
  return !draft.hasWrites && [...draft.reads().values()].every((read) => read?.collection === undefined);
}

/** Replaces a body that withdraws by its result. */
async function runInOrder(draft: Draft, bodies: Body<unknown>[]): Promise<unknown[]> {
  const results: unknown[] = [];
  for (const [at, body] of bodies.entries()) {
    let withdrawal: Withdrawal | undefined;
    try {
      results.push(await body(draft));
    } catch (error) {
      if (!(error instanceof Withdrawal)) throw error;
      withdrawal = error;
    }
    // The body may have taken that for its own failure. Alone it gets the whole limit.
    if (draft.isFull && bodies.length > 1) throw new ConcordError("too-large", "the shared draft is full");
    if (withdrawal === undefined) continue;
    const { result } = withdrawal;
    bodies[at] = () => Promise.resolve(result);
    throw withdrawal;
  }
  return results;
}
