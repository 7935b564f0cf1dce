/**
 * The queue of a client's calls. Calls on one key start in the order in which they were made, each after the earlier ones have ended.
 * Neighbours of one kind form a group, which starts at once:
 *
 *   get, get | put, delete, put | update | get
 *
 * The writes of a group travel in one request, whose parts the node starts in order. A write that cannot travel behind its predecessor,
 * such as after a failover, comes back with OUT_OF_TURN, and starts again when that one has ended.
 */
import { ClientError } from "./error.ts";
import { onAbort } from "./signals.ts";

/** A `plain write` has one key, is one request, and waits for no other node. An `update` may wait for other calls. */
export type Kind = "read" | "plain write" | "update" | "other";

/** The place of a write in its group. */
export interface Turn {
  readonly follows: Turn | undefined;
}

export const OUT_OF_TURN = new Error("the write was not sent, because it must wait for an earlier one");

export type Work<T> = (turn?: Turn) => Promise<T>;

/** A running call takes ten times the memory of a waiting one. */
const RUNNING_MAX = 1_000;

/** Well below the unanswered writes that a node may have (sender.ts). */
const GROUP_WRITES_MAX = 32;

interface Group {
  readonly key: string;
  readonly kind: Kind;
  /** Its calls that have not ended. */
  open: number;
  /** Undefined once the earlier groups have ended. */
  waiting: Call[] | undefined;
  next: Group | undefined;
  /** Its write that started last. `ended` includes the earlier ones. */
  latest: { readonly turn: Turn; readonly ended: Promise<unknown> } | undefined;
}

interface Call {
  readonly number: number;
  readonly groups: readonly Group[];
  /** How many of its groups are waiting. */
  blockedBy: number;
  readonly signal: AbortSignal | undefined;
  readonly stopListening: (() => void) | undefined;
  readonly work: Work<unknown>;
  readonly resolve: (result: never) => void;
  readonly reject: (error: unknown) => void;
}

export class CallQueue {
  readonly #nodeCount: number;
  readonly #lastGroups = new Map<string, Group>();
  #ready: Call[] = [];
  #readyAt = 0;
  #running = 0;
  #calls = 0;
  /** Rises with each success, and each timeout that is counted. So calls that were running side by side count once. */
  #outcomes = 0;
  /** Since the last success. */
  #timeouts = 0;
  /** The calls up to this number fail without being sent. */
  #givenUp: { readonly upTo: number; readonly error: ClientError } | undefined;

  constructor(nodeCount: number) {
    this.#nodeCount = nodeCount;
  }

  /** The keys with calls that have not ended. */
  get busyKeys(): string[] {
    return [...this.#lastGroups.keys()];
  }

  /** `keys` must be distinct. An aborted call rejects at once, but keeps its place, and does nothing there. */
  run<T>(keys: readonly string[], kind: Kind, signal: AbortSignal | undefined, work: Work<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const stopListening = signal && onAbort(signal, () => reject(signal.reason as Error));
      const groups = keys.map((key) => this.#join(key, kind));
      const call: Call = { number: ++this.#calls, groups, blockedBy: 0, signal, stopListening, work, resolve, reject };
      for (const { waiting } of groups) {
        waiting?.push(call);
        if (waiting !== undefined) call.blockedBy++;
      }
      if (call.blockedBy === 0) this.#ready.push(call);
      this.#startReady();
    });
  }

  #join(key: string, kind: Kind): Group {
    const last = this.#lastGroups.get(key);
    if (last?.kind === kind && hasRoom(last)) {
      last.open++;
      return last;
    }
    const group: Group = { key, kind, open: 1, waiting: last && [], next: undefined, latest: undefined };
    if (last !== undefined) last.next = group;
    this.#lastGroups.set(key, group);
    return group;
  }

  #startReady(): void {
    for (let call; (call = this.#ready[this.#readyAt]) !== undefined;) {
      const hasGroupStarted = call.groups[0]?.latest !== undefined;
      if (this.#running >= RUNNING_MAX && !hasGroupStarted) break;
      this.#readyAt++;
      void this.#perform(call);
    }
    if (this.#readyAt * 2 < this.#ready.length) return;
    this.#ready = this.#ready.slice(this.#readyAt);
    this.#readyAt = 0;
  }

  async #perform(call: Call): Promise<void> {
    // Updates that wait for other calls must not take all places.
    const places = call.groups[0]?.kind === "update" ? 0 : 1;
    const outcomes = this.#outcomes;
    this.#running += places;
    call.stopListening?.();
    try {
      call.resolve((await this.#begin(call)) as never);
      this.#outcomes++;
      this.#timeouts = 0;
    } catch (error) {
      call.reject(error);
      if (error instanceof ClientError && error.code === "timeout" && outcomes === this.#outcomes) this.#onTimeout(error);
    }
    this.#running -= places;
    for (const group of call.groups) this.#leave(group);
    this.#startReady();
  }

  #begin({ number, groups: [group], signal, work }: Call): Promise<unknown> {
    if (signal?.aborted === true) return Promise.reject(signal.reason as Error);
    if (this.#givenUp !== undefined && number <= this.#givenUp.upTo) return Promise.reject(this.#givenUp.error);
    return group?.kind === "plain write" && group.open > 1 ? inTurn(group, work) : work();
  }

  /** When each node has had its chance, and a new connection too, the waiting calls fail. Otherwise they would time out one after the other. */
  #onTimeout(cause: ClientError): void {
    this.#outcomes++;
    if (++this.#timeouts <= this.#nodeCount) return;
    const error = new ClientError("unreachable", `${cause.message}; this call waited behind that one, and was not sent`, { cause });
    this.#givenUp = { upTo: this.#calls, error };
  }

  #leave(group: Group): void {
    if (--group.open > 0) return;
    const { next } = group;
    if (next === undefined) {
      this.#lastGroups.delete(group.key);
      return;
    }
    for (const call of next.waiting!) if (--call.blockedBy === 0) this.#ready.push(call);
    next.waiting = undefined;
  }
}

function hasRoom({ kind, waiting, open }: Group): boolean {
  return kind === "read" || (kind === "plain write" && waiting !== undefined && open < GROUP_WRITES_MAX);
}

function inTurn(group: Group, work: Work<unknown>): Promise<unknown> {
  const before = group.latest;
  const turn = { follows: before?.turn };
  const result = work(turn).catch(async (error: unknown) => {
    if (error !== OUT_OF_TURN) throw error;
    await before?.ended;
    return work();
  });
  group.latest = { turn, ended: Promise.allSettled([before?.ended, result]) };
  return result;
}
