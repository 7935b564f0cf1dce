/**
 * The clients that wait in a blocking pop, XREAD or XREADGROUP on this node.
 *
 * The node's watch wakes them, so it does not matter which node or protocol accepted the push. A woken client tries an ordinary pop, and
 * waits again if another was faster. Clients are served in the order of their arrival: none takes from a key while an earlier one waits.
 */
import type { Collection } from "../../../core/interface/collections.ts";
import type { KvEvent, KvValue } from "../../../core/interface/kv.ts";
import type { LocalKv } from "../../../core/interface/operation.ts";
import type { Blocking, Pop, CommandContext, Taken } from "../command.ts";
import { CommandError, NULL_ARRAY, type Reply } from "../reply.ts";
import { ALL_DATABASES, keyOf } from "../values.ts";
import { readCollection } from "./members.ts";

interface Waiter {
  readonly pop: Pop;
  readonly names: readonly string[];
  /** What its latest attempt took. That attempt may not be committed yet. */
  taken: Taken | undefined;
  /** Its first attempt found nothing. */
  isBlocked: boolean;
  isWoken: boolean;
  resume: (() => void) | undefined;
}

/** A key that moves to another node causes no event here, so a waiting client checks its keys now and then. */
const RECHECK_MS = 5_000;

/** Pops without waiting. Resolves with `otherwise` if no key has members. */
export function popFirst(store: CommandContext, pop: Pop, otherwise: Reply): Promise<Reply> {
  return store.groups.run(store, keysUsedBy(pop), async (draft) => {
    const key = pop.keys.find((one, index) => isReady(pop, readCollection(draft, pop.type, one), index));
    return key === undefined ? otherwise : (await pop.take(draft, key)).reply;
  });
}

function isReady({ hasNews }: Pop, collection: Collection, index: number): boolean {
  return collection.count > 0 && hasNews?.(collection, index) !== false;
}

function keysUsedBy({ keys, destination }: Pop): readonly Buffer[] {
  return destination === undefined ? keys : [...keys, destination];
}

export class WaitingClients implements Blocking {
  readonly #kv: LocalKv;
  /** The waiters of each key, earliest first. */
  readonly #queues = new Map<string, Set<Waiter>>();
  readonly #waiters = new Set<Waiter>();
  #unwatch: readonly (() => void)[] = [];
  #isStopped = false;

  constructor(kv: LocalKv) {
    this.#kv = kv;
  }

  get clients(): number {
    return [...this.#waiters].filter(({ isBlocked }) => isBlocked).length;
  }

  async pop(store: CommandContext, pop: Pop, timeoutMs: number, otherwise: Reply): Promise<Reply> {
    const { signal } = store.client;
    if (signal === undefined) return popFirst(store, pop, otherwise);
    const waiter: Waiter = { pop, names: pop.keys.map(keyOf), taken: undefined, isBlocked: false, isWoken: false, resume: undefined };
    const onAbort = (): void => wake(waiter);
    signal.addEventListener("abort", onAbort);
    this.#add(waiter);
    try {
      const taken = await this.#wait(store, waiter, performance.now() + timeoutMs, signal);
      if (taken === undefined) return NULL_ARRAY;
      if (!signal.aborted || taken.putBack === undefined) return taken.reply;
      await taken.putBack(store);
      return NULL_ARRAY;
    } finally {
      signal.removeEventListener("abort", onAbort);
      this.#remove(waiter);
    }
  }

  recheck(): void {
    for (const waiter of this.#waiters) wake(waiter);
  }

  stop(): void {
    this.#isStopped = true;
    this.recheck();
  }

  async #wait(store: CommandContext, waiter: Waiter, untilMs: number, signal: AbortSignal): Promise<Taken | undefined> {
    while (!signal.aborted) {
      if (this.#isStopped) throw new CommandError("UNBLOCKED this node is stopping; try another node");
      waiter.isWoken = false;
      await store.groups.run(store, keysUsedBy(waiter.pop), async (draft) => {
        waiter.taken = undefined;
        const key = signal.aborted ? undefined : waiter.pop.keys.find((_, index) => this.#mayTake(draft, waiter, index));
        if (key !== undefined) waiter.taken = await waiter.pop.take(draft, key);
        return null;
      });
      if (waiter.taken !== undefined) return waiter.taken;
      waiter.isBlocked = true;
      if (!waiter.isWoken) await sleep(waiter, Math.min(RECHECK_MS, untilMs - performance.now()));
      if (performance.now() >= untilMs) break;
    }
    return undefined;
  }

  /** As in Redis, a key of another type is an error only when the command arrives. */
  #mayTake(draft: CommandContext, waiter: Waiter, index: number): boolean {
    const { type, keys } = waiter.pop;
    const key = keys[index]!;
    const collection = waiter.isBlocked ? draft.values.get(key)?.collection : readCollection(draft, type, key);
    if (collection?.type !== type || collection.count === 0) return waiter.pop.group !== undefined;
    if (!isReady(waiter.pop, collection, index)) return false;
    if (type === "stream") return true;
    for (const earlier of this.#queues.get(waiter.names[index]!)!) {
      if (earlier === waiter) break;
      if (earlier.pop.type === type && earlier.taken === undefined) return false;
    }
    return true;
  }

  /** Wakes as many waiters as the key has members, or all readers of a stream, but only as many of a group as it has records for. */
  #offer(name: string, value: KvValue | undefined): void {
    const queue = this.#queues.get(name);
    if (queue === undefined) return;
    if (value?.collection?.type !== "stream") for (const waiter of queue) if (waiter.pop.group !== undefined) wake(waiter);
    if (value?.collection === undefined) return;
    const { type } = value.collection;
    let count = type === "stream" ? Infinity : value.collection.count;
    const news = new Map<string, Iterator<unknown>>();
    for (const waiter of queue) {
      const { group } = waiter.pop;
      if (waiter.pop.type !== type || waiter.taken !== undefined) continue;
      if (count-- === 0) return;
      if (group !== undefined && !news.has(group.name)) news.set(group.name, group.news(value.collection));
      if (group === undefined || news.get(group.name)!.next().done !== true) wake(waiter);
    }
  }

  #add(waiter: Waiter): void {
    const onEvent = ({ key, value }: KvEvent): void => this.#offerOrWakeAll(key, () => value);
    if (this.#waiters.size === 0) this.#unwatch = ALL_DATABASES.map((prefix) => this.#kv.watch(prefix, onEvent, this.#queues));
    this.#waiters.add(waiter);
    for (const name of waiter.names) this.#queues.set(name, (this.#queues.get(name) ?? new Set<Waiter>()).add(waiter));
  }

  #remove(waiter: Waiter): void {
    this.#waiters.delete(waiter);
    if (this.#waiters.size === 0) for (const unwatch of this.#unwatch) unwatch();
    for (const name of waiter.names) {
      const queue = this.#queues.get(name);
      queue?.delete(waiter);
      if (queue?.size === 0) this.#queues.delete(name);
      // Those behind it may have been waiting only for it.
      else if (queue !== undefined) this.#offerOrWakeAll(name, () => this.#kv.get(name));
    }
  }

  #offerOrWakeAll(name: string, read: () => KvValue | undefined): void {
    try {
      this.#offer(name, read());
    } catch {
      // Each of them gets the error from its own attempt.
      for (const waiter of this.#queues.get(name) ?? []) wake(waiter);
    }
  }
}

function wake(waiter: Waiter): void {
  waiter.isWoken = true;
  waiter.resume?.();
}

function sleep(waiter: Waiter, ms: number): Promise<void> {
  return new Promise((resolve) => {
    const resume = (): void => {
      clearTimeout(timer);
      waiter.resume = undefined;
      resolve();
    };
    const timer = setTimeout(resume, Math.max(0, Math.ceil(ms)));
    waiter.resume = resume;
  });
}
