/**
 * The queue of new writes for one peer. They are sent in batches, the next one when the last was confirmed.
 *
 * The queue holds keys, not values. The value is read when the batch is made, so a key that was written ten times is sent once. Large
 * values have a queue of their own, so that on a slow line small ones do not wait for them. While much is written, a batch waits some
 * milliseconds for more to join it, because each batch costs both nodes a request.
 *
 * The queue is limited. When it is full it is emptied, and the peer gets those writes by the next repair. Sending writes at once only
 * saves time; that nothing is missing in the end is the repair's task.
 *
 * A batch carries only a part of the sender's context, because the whole has an incarnation for every restart in the cluster's history.
 * A smaller context is always safe: the receiver may keep a replaced value until the next repair, but never drops a live one.
 */
import { CounterDeltas } from "../../core/policy/counter-delta.ts";
import { includesDot, type Dot, type Incarnation } from "../../core/data/dot.ts";
import type { Context } from "../../core/data/context.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Push, WireEntry } from "../../core/wire/message.ts";
import type { Store } from "../../core/store/store.ts";

/** Bytes of entries in one batch. */
export const PUSH_BYTES = 256 * 1024;

/** From this size on an entry counts as large: it takes a second at 400 kbit/s. */
export const LARGE_BYTES = 64 * 1024;

/** Entries in one batch. To merge them keeps the peer busy for a few milliseconds. */
const PUSH_ENTRIES_MAX = 1_024;

/** Gaps in the context that goes with a batch. It may say less than was seen, never more. */
const PUSH_EXCEPTIONS = 16;

/** How many replaced writes of one key are named. If there were more, the peer keeps old values until the next repair. */
const GONE_MAX = 1024;

/** With so many keys a batch goes at once. */
const KEYS_AT_ONCE = 512;

/** The pause between two batches for which no client waits. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_PER_KEY = 1;

const NO_DOTS: readonly Dot[] = [];

interface Waiting {
  /** The writes that were replaced or deleted. */
  gone: readonly Dot[];
  /** Clients that wait until the peer holds this key as it is now. */
  tickets: number[] | undefined;
  /** The peer has refused a batch with deltas, so this key goes in full. */
  isInFull?: boolean;
}

/** A key's record, as the store holds it at this moment. */
export type RecordOf = (key: EntryKey) => Uint8Array;

export interface BatchOptions {
  readonly recordOf?: RecordOf;
  /** The incarnations that the batch's context covers, besides those of the sender and of the replaced writes. */
  readonly recent?: Iterable<Incarnation>;
  /** Whether the peer accepts counters as deltas. */
  readonly takesDeltas?: boolean | undefined;
}

export interface InFlight {
  readonly exchange: number;
  /** When it was sent, or was last seen to be on its way. */
  movedMs: number;
  readonly tickets: readonly number[];
  /** The keys of a batch with deltas, to be sent again if the peer refuses it; otherwise empty. */
  readonly retry: ReadonlyMap<EntryKey, Waiting>;
}

export class PushQueue {
  /** This queue, and the one for large entries. */
  readonly lanes: readonly PushQueue[];
  /** Undefined in the queue of the large entries itself. */
  readonly #large: PushQueue | undefined;
  readonly #keysMax: number;
  #waiting = new Map<EntryKey, Waiting>();
  /** A client waits for something in the queue. */
  #urgent = false;
  #inFlight: InFlight | undefined;
  #sentMs = -Infinity;
  /** Of the last batch. */
  #sentKeys = 0;

  constructor(keysMax: number, takesLarge = false) {
    this.#keysMax = keysMax;
    this.#large = takesLarge ? undefined : new PushQueue(keysMax, true);
    this.lanes = this.#large === undefined ? [this] : [this, this.#large];
  }

  /** How many keys wait, in both queues. */
  get size(): number {
    return this.#waiting.size + (this.#large?.size ?? 0);
  }

  get inFlight(): InFlight | undefined {
    return this.#inFlight;
  }

  /** Returns how many keys were dropped because the queue was full; 0 if it was not. */
  add(key: EntryKey, gone: readonly Dot[], ticket: number | undefined): number {
    let waiting = this.#waiting.get(key);
    let givenUp = 0;
    if (waiting === undefined) {
      if (this.size >= this.#keysMax) givenUp = this.clear();
      waiting = { gone: NO_DOTS, tickets: undefined };
      this.#waiting.set(key, waiting);
    }
    if (gone.length > 0) waiting.gone = waiting.gone.length === 0 && gone.length <= GONE_MAX ? gone : united(waiting.gone, gone);
    if (ticket === undefined) return givenUp;
    this.#urgent = true;
    if (waiting.tickets === undefined) waiting.tickets = [ticket];
    else waiting.tickets.push(ticket);
    return givenUp;
  }

  /**
   * When the next batch may go: at once after a pause, or when a client waits for it; else up to `everyMs` after the one before, which a thousand
   * keys a second and more lead to. Undefined while one is under way, or when nothing waits.
   */
  dueMs(everyMs: number): number | undefined {
    if (this.#inFlight !== undefined || this.#waiting.size === 0) return undefined;
    if (this.#urgent || this.#waiting.size >= KEYS_AT_ONCE) return -Infinity;
    return this.#sentMs + Math.min(everyMs, Math.max(PAUSE_MS_MIN, this.#sentKeys * PAUSE_MS_PER_KEY));
  }

  /** The next batch, when there is one and none is under way. */
  next(store: Store, nextExchange: () => number, monotonicMs: number, options: BatchOptions = {}): Push | undefined {
    if (this.#inFlight !== undefined || this.#waiting.size === 0) return undefined;
    const { recordOf = recordsOf(store), recent = [], takesDeltas = false } = options;
    const taken = new Map<EntryKey, Waiting>();
    const entries: WireEntry[] = [];
    const tickets: number[] = [];
    let bytes = 0;
    for (const [key, waiting] of this.#waiting) {
      if (bytes >= PUSH_BYTES || entries.length >= PUSH_ENTRIES_MAX) break;
      this.#waiting.delete(key);
      const entry = { key, record: recordOf(key), gone: waiting.gone };
      if (this.#large !== undefined && entry.record.length > LARGE_BYTES) {
        this.#large.#take(key, waiting);
        continue;
      }
      bytes += key.length + entry.record.length + 16 * entry.gone.length;
      entries.push(entry);
      taken.set(key, waiting);
      if (waiting.tickets !== undefined) tickets.push(...waiting.tickets);
    }
    if (this.#waiting.size === 0) this.#urgent = false;
    if (entries.length === 0) return undefined;
    const exchange = nextExchange();
    this.#sentMs = monotonicMs;
    this.#sentKeys = entries.length;
    const context = contextFor(store, entries, recent);
    const deltas = new CounterDeltas(context);
    const sent = entries.map((entry) => {
      const record = takesDeltas && taken.get(entry.key)!.isInFull !== true ? deltas.shorten(entry.record) : entry.record;
      return record === entry.record ? entry : { ...entry, record };
    });
    if (sent.every((entry, i) => entry === entries[i])) taken.clear();
    this.#inFlight = { exchange, movedMs: monotonicMs, tickets, retry: taken };
    return { kind: "push", exchange, entries: sent, context };
  }

  /** The peer has refused this batch. If it had deltas, its keys are queued again, to go in full. */
  retryInFull({ retry }: InFlight): void {
    for (const [key, waiting] of retry) this.#take(key, { ...waiting, isInFull: true });
  }

  /** The batch under way was answered, or given up. Returns it when the exchange is the right one. */
  finish(exchange: number): InFlight | undefined {
    if (this.#inFlight?.exchange !== exchange) return undefined;
    const finished = this.#inFlight;
    this.#inFlight = undefined;
    return finished;
  }

  #take(key: EntryKey, { gone, tickets = [], isInFull }: Waiting): void {
    if (tickets.length === 0) this.add(key, gone, undefined);
    for (const ticket of tickets) this.add(key, gone, ticket);
    if (isInFull === true) this.#waiting.get(key)!.isInFull = true;
  }

  /** Forgets what waits; returns how many keys that were. */
  clear(): number {
    const keys = this.size;
    this.#large?.clear();
    this.#waiting = new Map();
    this.#urgent = false;
    return keys;
  }
}

function contextFor(store: Store, entries: readonly WireEntry[], recent: Iterable<Incarnation>): Context {
  const incarnations = new Set(recent);
  if (store.incarnation !== undefined) incarnations.add(store.incarnation);
  for (const { gone } of entries) for (const { incarnation } of gone) incarnations.add(incarnation);
  return store.context.only(incarnations).lowerBound(PUSH_EXCEPTIONS);
}

export function recordsOf(store: Store): RecordOf {
  return (key) => store.wireEntry(key, NO_DOTS).record;
}

function united(known: readonly Dot[], more: readonly Dot[]): Dot[] {
  const all = [...known];
  for (const dot of more) if (all.length < GONE_MAX && !includesDot(all, dot)) all.push(dot);
  return all;
}
