/**
 * The replication queue for one peer. New writes are sent in batches, with one batch in flight at a time.
 *
 * The queue holds keys, not values. Values are read when the batch is built, so ten writes to one key are sent once. Large values have a
 * separate queue, so that they do not block small ones on a slow link. Under load, a batch waits a few milliseconds to collect more keys,
 * because each batch costs both nodes a request and a sync. A client that waits for one more copy therefore hurries only the batch for the
 * fastest peer. If that peer stalls, the batch for the next one follows after the usual pause.
 *
 * The queue is bounded. On overflow it is cleared, and the next repair delivers those writes. Pushing only reduces latency: anti-entropy is
 * what guarantees convergence.
 *
 * A batch carries only a part of the sender's context, because the whole has an incarnation for every restart in the cluster's history. A
 * smaller context is always safe: the receiver may keep a replaced value until the next repair, but never drops a live one.
 */
import { CounterDeltas } from "../../core/policy/counter-delta.ts";
import { includesDot, type Dot, type Incarnation } from "../../core/data/dot.ts";
import type { Context } from "../../core/data/context.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import type { Push, WireEntry } from "../../core/wire/message.ts";
import type { Store } from "../../core/store/store.ts";

/** Bytes of entries in one batch. */
export const PUSH_BYTES = 256 * 1024;

/** An entry is large above this size, which takes one second at 400 kbit/s. */
export const LARGE_BYTES = 64 * 1024;

/** Entries per batch. Merging them takes the peer a few milliseconds. */
const PUSH_ENTRIES_MAX = 1_024;

/** Limit on the gaps in a batch's context. The context may omit dots that were seen, but never adds any. */
const PUSH_EXCEPTIONS = 16;

/** Limit on the replaced dots listed per key. Beyond it, the peer keeps old values until the next repair. */
const GONE_MAX = 1024;

/** A batch with this many keys is sent without delay. */
const KEYS_AT_ONCE = 512;

/** The minimum delay between batches that no client is waiting for. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_PER_KEY = 1;

const NO_DOTS: readonly Dot[] = [];

interface QueuedKey {
  /** The writes that were replaced or deleted. */
  gone: readonly Dot[];
  /** Clients that are waiting for the peer to acknowledge the current state of this key. */
  tickets: number[] | undefined;
  /** The peer rejected a batch with deltas, so this key is sent in full. */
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
  /** When the batch was sent, or last made progress. */
  lastProgressMs: number;
  readonly tickets: readonly number[];
  /** The keys to resend if the peer rejects the batch. Empty unless the batch contains deltas. */
  readonly retry: ReadonlyMap<EntryKey, QueuedKey>;
}

export class PushQueue {
  /** This queue, and the one for large entries. */
  readonly queues: readonly PushQueue[];
  /** Undefined if this is the queue for large entries. */
  readonly #large: PushQueue | undefined;
  readonly #keysMax: number;
  #waiting = new Map<EntryKey, QueuedKey>();
  /** A client is waiting for one of the queued keys. */
  #urgent = false;
  /** The most peers that such a client needs; 0 if that is not known. */
  #peersWanted = 0;
  #inFlight: InFlight | undefined;
  /** How long the last batch took. Infinity if the peer did not accept it. */
  #roundTripMs = 0;
  #sentMs = -Infinity;
  /** Number of keys in the last batch. */
  #sentKeys = 0;
  /** The number of keys that have ever entered the queue. They leave it in the same order. */
  #entered = 0;
  /** How many of them had left before the batch in flight. */
  #settled = 0;
  /** The peer may lack changes that were made up to this time. Infinity until the pusher has read the clock. */
  lostMs = -Infinity;

  constructor(keysMax: number, isForLarge = false) {
    this.#keysMax = keysMax;
    this.#large = isForLarge ? undefined : new PushQueue(keysMax, true);
    this.queues = this.#large === undefined ? [this] : [this, this.#large];
  }

  /** Number of queued keys, including those of large entries. */
  get size(): number {
    return this.#waiting.size + (this.#large?.size ?? 0);
  }

  get isUrgent(): boolean {
    return this.#urgent;
  }

  get inFlight(): InFlight | undefined {
    return this.#inFlight;
  }

  /** Returns the number of keys dropped because the queue overflowed, normally 0. */
  add(key: EntryKey, gone: readonly Dot[], ticket: number | undefined): number {
    let waiting = this.#waiting.get(key);
    let droppedKeys = 0;
    if (waiting === undefined) {
      if (this.size >= this.#keysMax) droppedKeys = this.clear();
      waiting = { gone: NO_DOTS, tickets: undefined };
      this.#waiting.set(key, waiting);
      this.#entered++;
    }
    if (gone.length > 0) waiting.gone = waiting.gone.length === 0 && gone.length <= GONE_MAX ? gone : mergeGoneDots(waiting.gone, gone);
    if (ticket === undefined) return droppedKeys;
    this.#urgent = true;
    if (waiting.tickets === undefined) waiting.tickets = [ticket];
    else waiting.tickets.push(ticket);
    return droppedKeys;
  }

  /** The clients that wait for the queued keys need this many peers. */
  want(peers: number): void {
    if (this.#urgent) this.#peersWanted = Math.max(this.#peersWanted, peers);
  }

  /** How long the peer is expected to take for a batch. */
  latencyMs(monotonicMs: number): number {
    return Math.max(this.#roundTripMs, this.#inFlight === undefined ? 0 : monotonicMs - this.#sentMs);
  }

  /** Call this when a batch has ended. */
  noteRoundTrip(isAccepted: boolean, monotonicMs: number): void {
    this.#roundTripMs = isAccepted ? monotonicMs - this.#sentMs : Infinity;
  }

  /**
   * When the next batch is due: immediately if it is large, or if a client needs more peers than `fasterPeers` counts. Otherwise the delay
   * grows with the size of the previous batch, and reaches `everyMs` at about 1,000 keys per second. Undefined if a batch is in flight or
   * the queue is empty.
   */
  dueMs(everyMs: number, fasterPeers = () => 0): number | undefined {
    if (this.#inFlight !== undefined || this.#waiting.size === 0) return undefined;
    const isAwaited = this.#urgent && (this.#peersWanted === 0 || fasterPeers() < this.#peersWanted);
    if (isAwaited || this.#waiting.size >= KEYS_AT_ONCE) return -Infinity;
    return this.#sentMs + Math.min(everyMs, Math.max(PAUSE_MS_MIN, this.#sentKeys * PAUSE_MS_PER_KEY));
  }

  /** Builds the next batch. Returns undefined if a batch is in flight or there is nothing to send. */
  next(store: Store, nextExchange: () => number, monotonicMs: number, options: BatchOptions = {}): Push | undefined {
    if (this.#inFlight !== undefined || this.#waiting.size === 0) return undefined;
    const { recordOf = recordsOf(store), recent = [], takesDeltas = false } = options;
    const settled = this.#entered - this.#waiting.size;
    const batchKeys = new Map<EntryKey, QueuedKey>();
    const entries: WireEntry[] = [];
    const tickets: number[] = [];
    let bytes = 0;
    for (const [key, waiting] of this.#waiting) {
      if (bytes >= PUSH_BYTES || entries.length >= PUSH_ENTRIES_MAX) break;
      this.#waiting.delete(key);
      const entry = { key, record: recordOf(key), gone: waiting.gone };
      if (this.#large !== undefined && entry.record.length > LARGE_BYTES) {
        if (this.#large.size >= this.#keysMax) this.lostMs = Infinity;
        this.#large.#enqueue(key, waiting);
        continue;
      }
      bytes += key.length + entry.record.length + 16 * entry.gone.length;
      entries.push(entry);
      batchKeys.set(key, waiting);
      if (waiting.tickets !== undefined) tickets.push(...waiting.tickets);
    }
    if (this.#waiting.size === 0) [this.#urgent, this.#peersWanted] = [false, 0];
    this.#settled = settled;
    if (entries.length === 0) return undefined;
    const exchange = nextExchange();
    this.#sentMs = monotonicMs;
    this.#sentKeys = entries.length;
    const context = contextFor(store, entries, recent);
    const deltas = new CounterDeltas(context);
    const sent = entries.map((entry) => {
      const record = takesDeltas && batchKeys.get(entry.key)!.isInFull !== true ? deltas.shorten(entry.record) : entry.record;
      return record === entry.record ? entry : { ...entry, record };
    });
    if (sent.every((entry, i) => entry === entries[i])) batchKeys.clear();
    this.#inFlight = { exchange, lastProgressMs: monotonicMs, tickets, retry: batchKeys };
    return { kind: "push", exchange, entries: sent, context };
  }

  /** Makes the queued keys urgent. Returns a test for whether they and the batch in flight have all been acknowledged or lost. */
  barrier(peers = Infinity): () => boolean {
    const entered = this.#entered;
    if (this.#waiting.size > 0) this.#urgent = true;
    this.want(peers);
    let large: (() => boolean) | undefined;
    return () => {
      if ((this.#inFlight === undefined ? this.#entered - this.#waiting.size : this.#settled) < entered) return false;
      // Only now have all large entries among those keys moved to their own queue.
      return this.#large === undefined || (large ??= this.#large.barrier())();
    };
  }

  /** The peer rejected this batch. If it contained deltas, its keys are queued again to be sent in full. */
  retryInFull({ retry }: InFlight): void {
    for (const [key, waiting] of retry) this.#enqueue(key, { ...waiting, isInFull: true });
  }

  /** Ends the batch in flight, after a response or a timeout. Returns it if the exchange number matches. */
  finish(exchange: number): InFlight | undefined {
    if (this.#inFlight?.exchange !== exchange) return undefined;
    const finished = this.#inFlight;
    this.#inFlight = undefined;
    return finished;
  }

  #enqueue(key: EntryKey, { gone, tickets = [], isInFull }: QueuedKey): void {
    if (tickets.length === 0) this.add(key, gone, undefined);
    for (const ticket of tickets) this.add(key, gone, ticket);
    if (isInFull === true) this.#waiting.get(key)!.isInFull = true;
  }

  /** Empties the queue and returns the number of keys dropped. */
  clear(): number {
    const keys = this.size;
    this.lostMs = Infinity;
    this.#large?.clear();
    this.#waiting = new Map();
    this.#urgent = false;
    this.#peersWanted = 0;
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

function mergeGoneDots(known: readonly Dot[], more: readonly Dot[]): Dot[] {
  const all = [...known];
  for (const dot of more) if (all.length < GONE_MAX && !includesDot(all, dot)) all.push(dot);
  return all;
}
