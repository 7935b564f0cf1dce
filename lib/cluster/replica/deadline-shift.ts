/**
 * When the cluster time steps forward, TTLs keep their remaining length. Say that a shop boots 12 hours behind, and stores a session of
 * 8 hours. When its hub corrects the time, the shop adds 12 hours to that deadline, as an EXPIRE would.
 *
 * Only deadlines that were stated under the wrong time may move: this process's own, and with a primary all that have arrived since this
 * process began. A step back moves nothing, because a deadline that is shortened by mistake deletes live data.
 */
import { deadlineIn } from "../../core/collections/deadline.ts";
import { deadlineKey } from "../../core/collections/entries.ts";
import { scoreChars, SCORE_BYTES } from "../../core/collections/ids.ts";
import { unlessHidden } from "../../core/collections/renewals.ts";
import { DUE } from "../../core/collections/rows.ts";
import { CollectionWriter, type ChangedEntry } from "../../core/collections/writer.ts";
import type { Context } from "../../core/data/context.ts";
import type { Dot } from "../../core/data/dot.ts";
import { unended, type Siblings } from "../../core/data/entry.ts";
import { EXPIRY, expiryAfter, keyOfRow, prefixEnd, type EntryKey } from "../../core/data/layout.ts";
import { groupsIn, isTerm, statedMsOf, statementsIn } from "../../core/data/lives.ts";
import { isMemberKey, ownerOf } from "../../core/data/reserved-keys.ts";
import type { Output } from "../../core/interface/output.ts";
import type { StorageKey } from "../../core/ports.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import { ENTRY_OVERHEAD_BYTES, hasDiskSpace } from "../../core/rows/disk-space.ts";
import { readPastDamage, type Row } from "../../core/rows/walk.ts";
import { hasIncarnationCapacity } from "../../core/store/capacity.ts";
import type { Store } from "../../core/store/store.ts";
import { setDeadline } from "../../core/store/terms.ts";
import type { Pusher } from "../push/pusher.ts";
import type { Operation } from "./input.ts";
import type { TimeStep } from "./time-exchange.ts";
import type { WriteInput } from "./write.ts";

/** A slice reads this many rows of an index, and ends early once it has changed this many bytes. */
const SLICE_ROWS = 256;
const SLICE_BYTES = 1024 * 1024;

export class DeadlineShift {
  readonly #store: Store;
  readonly #pusher: Pusher;
  readonly #step: TimeStep;
  readonly #isStated: (dot: Dot) => boolean;
  /** The first unread row of each index that is left. */
  readonly #cursors: Map<string, StorageKey>;

  /** `seenAtStart`: for a primary, the store's context when the process began. */
  constructor(store: Store, pusher: Pusher, step: TimeStep, seenAtStart: Context | undefined) {
    this.#store = store;
    this.#pusher = pusher;
    this.#step = step;
    // The shift's own writes lie further on in the indexes, and must not move again.
    const seen = store.context.clone();
    this.#isStated = (dot) => seen.has(dot) && (seenAtStart === undefined ? store.isOfThisRun(dot) : !seenAtStart.has(dot));
    this.#cursors = new Map([
      [EXPIRY, expiryAfter(step.fromMs)],
      [DUE, DUE + scoreChars(step.fromMs + 1)],
    ]);
  }

  /** Returns undefined when no deadline is left, or the store can take no more writes. */
  slice(): Output[] | undefined {
    const store = this.#store;
    const [[index, from] = []] = this.#cursors;
    if (index === undefined || !hasIncarnationCapacity(store) || store.history?.isLeading === false) return undefined;
    const { rows, next } = readPastDamage(store.reader, from!, prefixEnd(index), SLICE_ROWS);
    const outputs: Output[] = [];
    const bytesMax = store.pendingBytes + SLICE_BYTES;
    // The values may be views of the storage engine's memory.
    for (const [row, key] of rows.map((one) => [one.key, entryKeyOf(one)] as const)) {
      if (store.pendingBytes > bytesMax) return outputs;
      this.#shift(key, outputs);
      this.#cursors.set(index, `${row}\0`);
    }
    if (next === undefined) this.#cursors.delete(index);
    else this.#cursors.set(index, next);
    return outputs;
  }

  #shift(key: EntryKey, outputs: Output[]): void {
    try {
      const before = this.#store.read(key);
      const bytes = before.reduce((sum, { value }) => sum + value.length, ENTRY_OVERHEAD_BYTES);
      if (!hasDiskSpace(this.#store.reader, bytes)) return;
      const entries = key === deadlineKey(ownerOf(key)) ? this.#shiftCollection(ownerOf(key), before) : this.#shiftValues(key, before);
      for (const entry of entries) this.#pusher.add(entry, outputs);
      if (entries.length > 0) outputs.push({ type: "changed", changes: [{ key, before, after: this.#store.read(key) }] });
    } catch (error) {
      // The next read or scrub reports it.
      if (!(error instanceof DamagedRecordError)) throw error;
    }
  }

  #shiftValues(key: EntryKey, stored: Siblings): ChangedEntry[] {
    const { fromMs, byMs } = this.#step;
    // The copy of a hidden field would show.
    const held = isMemberKey(key) ? unlessHidden(stored, this.#store.collections.hiddenOf(ownerOf(key))) : stored;
    return groupsIn(unended(held, fromMs)).flatMap((group) => {
      const statedMs = Math.max(0, ...statementsIn(group).map((one) => (this.#isStated(one.dot) ? statedMsOf(one) : 0)));
      const { expiresAtMs } = group[0]!;
      if (statedMs <= fromMs || expiresAtMs === 0 || statedMs + byMs <= expiresAtMs || group.every(isTerm)) return [];
      return [setDeadline(this.#store, key, group, statedMs + byMs, fromMs).entry];
    });
  }

  #shiftCollection(key: EntryKey, terms: Siblings): ChangedEntry[] {
    const { fromMs, byMs } = this.#step;
    const { expiresAtMs: statedMs = 0 } = deadlineIn(terms.filter(({ dot }) => this.#isStated(dot))) ?? {};
    const { deadline } = this.#store.collections.summaryOf(key) ?? {};
    // A new deadline would also cover the members of a generation that has none.
    if (deadline === undefined || deadline.isSplit || statedMs <= fromMs || statedMs + byMs <= deadline.expiresAtMs) return [];
    const writer = new CollectionWriter(this.#store, key, fromMs);
    writer.setDeadline({ version: deadline.version, expiresAtMs: statedMs + byMs });
    return writer.entries;
  }
}

function entryKeyOf({ key, value }: Row): EntryKey {
  return key.startsWith(DUE) ? deadlineKey(key.slice(DUE.length + SCORE_BYTES)) : keyOfRow(value);
}

/** A write's deadlines may have been computed before a step. */
export function shiftedWrite(input: WriteInput, advancedMs: number): WriteInput {
  const byMs = advancedMs - (input.advancedMs ?? advancedMs);
  return byMs === 0 ? input : { ...input, operations: input.operations.map((operation) => shiftedOperation(operation, byMs)) };
}

function shiftedOperation(operation: Operation, byMs: number): Operation {
  const later = (atMs: number): number => atMs && atMs + byMs;
  const { write, touch, collection } = operation;
  const expiries = write?.expiries && new Map(Array.from(write.expiries, ([name, atMs]) => [name, later(atMs)]));
  return {
    ...operation,
    write: write && { ...write, expiresAtMs: later(write.expiresAtMs), expiries },
    touch: touch && { ...touch, expiresAtMs: later(touch.expiresAtMs) },
    collection: collection && { ...collection, expiresAtMs: collection.expiresAtMs && later(collection.expiresAtMs) },
  };
}
