/**
 * The log of changes that peers have yet to confirm, and the pushes built from it. All peers share the log, each at its own position.
 *
 * The log holds keys, not values. A push covers the log from a position to its end, and carries the values as they are between two write
 * batches. So ten writes to one key are sent once, and the receiver moves from one state of the sender to a later one, never into the middle
 * of a transaction. Only a backlog that exceeds the limits of one push is sent in parts, and cut between two writes if possible.
 *
 * A push carries only a part of the sender's context, because the whole has an incarnation for every restart in the cluster's history. A
 * smaller context is always safe: the receiver may keep a replaced value until the next repair, but never drops a live one.
 */
import type { ChangedEntry } from "../../core/collections/writer.ts";
import type { Context } from "../../core/data/context.ts";
import type { Dot, Incarnation } from "../../core/data/dot.ts";
import type { EntryKey } from "../../core/data/layout.ts";
import { Deltas } from "../../core/policy/delta.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Store } from "../../core/store/store.ts";
import type { WireEntry } from "../../core/wire/message.ts";
import { PUSH_BYTES_MAX, PUSH_ENTRIES_MAX } from "../../core/wire/push-limits.ts";
import { canFillInValues } from "../../core/wire/release-14.ts";

export { PUSH_BYTES_MAX, PUSH_ENTRIES_MAX };

/** Replaced dots in one push: as many as a frame allows for one entry. */
export const PUSH_GONE_MAX = 65_536;

/** Limit on the gaps in a push's context. The context may omit dots that were seen, but never adds any. */
const PUSH_EXCEPTIONS = 16;

/**
 * With one history, a write that no push can hold travels in parts of this size. All followers merge a part at the same time, and the
 * primary loses its role if that keeps them from their heartbeats.
 */
const PART_CHANGES_MAX = 1_024;

const DOT_BYTES = 12;

export interface LoggedChange extends ChangedEntry {
  /** For a change of a client's write: the position of that write's first change. */
  readonly writeStart?: number | undefined;
  /** Set if only some peers need the change. */
  readonly isFor?: (peer: string) => boolean;
}

export interface PushOptions {
  /** The incarnations that the context covers, besides those of the sender and of the replaced writes. */
  readonly recent: Iterable<Incarnation>;
  /** Whether values may be sent as deltas. */
  readonly takesDeltas: boolean;
}

/** The contents of a push. */
export interface Batch {
  readonly entries: readonly WireEntry[];
  readonly context: Context;
  /** The position up to which it covers the log. */
  readonly end: number;
  readonly hasDeltas: boolean;
  /** It suits every peer at the same position. */
  readonly isShared: boolean;
  /** An entry is missing, because the disk has lost it. */
  readonly hasGap: boolean;
  /** Set if that was not known yet. */
  readonly damage: DamagedRecordError | undefined;
}

export class PushLog {
  readonly #store: Store;
  readonly #entriesMax: number;
  readonly #changes: LoggedChange[] = [];
  #start = 0;

  constructor(store: Store, entriesMax = PUSH_ENTRIES_MAX) {
    this.#store = store;
    this.#entriesMax = entriesMax;
  }

  /** The number of changes ever added. */
  get end(): number {
    return this.#start + this.#changes.length;
  }

  add(change: LoggedChange): void {
    this.#changes.push(change);
  }

  /** Forgets the changes before this position. */
  trim(position: number): void {
    if (position <= this.#start) return;
    this.#changes.splice(0, position - this.#start);
    this.#start = position;
  }

  /** Call this between write batches only. */
  batchFrom(position: number, peer: string, options: PushOptions, until = this.#limitFrom(position)): Batch {
    const { recent, takesDeltas } = options;
    const collected = new Collected(this.#store, this.#entriesMax);
    let isShared = true;
    let end = position;
    for (; end < until; end++) {
      const change = this.#changes[end - this.#start]!;
      isShared &&= change.isFor === undefined;
      if (change.isFor?.(peer) !== false && !collected.add(change)) break;
    }
    const writeStart = this.#changes[end - this.#start]?.writeStart ?? end;
    if (position < writeStart && writeStart < end) return this.batchFrom(position, peer, options, writeStart);
    const whole = [...collected.entries.values()];
    const context = contextFor(this.#store, whole, recent);
    const entries = takesDeltas ? withDeltas(whole, context, canFillInValues(this.#store.level) ? collected.kept : undefined) : whole;
    const { hasGap, damage } = collected;
    return { entries, context, end, hasDeltas: entries.some((entry, i) => entry !== whole[i]), isShared, hasGap, damage };
  }

  #limitFrom(position: number): number {
    const writeStartAt = (at: number): number | undefined => this.#changes[at - this.#start]?.writeStart;
    const start = writeStartAt(position);
    const isCut = start !== undefined && (start < position || writeStartAt(position + PUSH_ENTRIES_MAX) === start);
    return isCut && this.#store.history !== undefined ? Math.min(this.end, position + PART_CHANGES_MAX) : this.end;
  }
}

/** The entries of one push, one per key. */
class Collected {
  readonly entries = new Map<EntryKey, WireEntry & { readonly gone: Dot[] }>();
  /** What the first change of each key has left in place. What a later one leaves may be new to the peer. */
  readonly kept = new Map<EntryKey, readonly Dot[]>();
  hasGap = false;
  damage: DamagedRecordError | undefined;
  readonly #store: Store;
  readonly #entriesMax: number;
  #bytes = 0;
  #gone = 0;

  constructor(store: Store, entriesMax: number) {
    this.#store = store;
    this.#entriesMax = entriesMax;
  }

  /** Returns false if the change does not fit. The first one always does. */
  add({ key, gone, kept }: LoggedChange): boolean {
    const known = this.entries.get(key);
    const record = known?.record ?? this.#recordOf(key);
    this.hasGap ||= record === undefined;
    if (record === undefined) return true;
    this.#gone += gone.length;
    this.#bytes += DOT_BYTES * gone.length + (known === undefined ? key.length + record.length : 0);
    const count = this.entries.size + (known === undefined ? 1 : 0);
    const fits = count <= this.#entriesMax && this.#bytes <= PUSH_BYTES_MAX && this.#gone <= PUSH_GONE_MAX;
    if (!fits && this.entries.size > 0) return false;
    if (known === undefined && kept !== undefined) this.kept.set(key, kept);
    if (known === undefined) this.entries.set(key, { key, record, gone: gone.slice(0, PUSH_GONE_MAX) });
    else for (const dot of gone) known.gone.push(dot);
    return true;
  }

  #recordOf(key: EntryKey): Uint8Array | undefined {
    try {
      // An entry without its lost value would look like a deletion.
      return this.#store.quarantine.isQuarantined(key) ? undefined : this.#store.wireEntry(key, []).record;
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      this.damage = error;
      return undefined;
    }
  }
}

function contextFor(store: Store, entries: readonly WireEntry[], recent: Iterable<Incarnation>): Context {
  const incarnations = new Set(recent);
  if (store.incarnation !== undefined) incarnations.add(store.incarnation);
  for (const { gone } of entries) for (const { incarnation } of gone) incarnations.add(incarnation);
  return store.context.only(incarnations).lowerBound(PUSH_EXCEPTIONS);
}

function withDeltas(entries: readonly WireEntry[], context: Context, kept: Collected["kept"] | undefined): WireEntry[] {
  const deltas = new Deltas(context);
  return entries.map((entry) => {
    const record = deltas.shorten(entry.record, kept?.get(entry.key));
    return record === entry.record ? entry : { ...entry, record };
  });
}
