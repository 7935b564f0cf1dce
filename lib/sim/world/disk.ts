/**
 * A simulated disk: the Storage port over an ordered map, which distinguishes durable from pending writes.
 *
 * A batch takes some virtual milliseconds. A crash during that time randomly keeps all of it or none. A failed or full disk rejects every
 * batch until the storage is reopened. The disk also tracks which dots are durably seen and live; the checks trust this, not the node's own
 * reports. In a ring each incarnation belongs to one partition, and a copy that is being dropped holds nothing.
 */
import { Damage, isEntry } from "./damage.ts";
import type { FillingMark } from "../../cluster/maintenance/share.ts";
import { firstAtOrAfter } from "../../core/data/bytes.ts";
import { ByteReader, decodeSiblings, readRanges } from "../../core/data/codec.ts";
import { Context } from "../../core/data/context.ts";
import { dotKey, type Dot } from "../../core/data/dot.ts";
import { dotsOf } from "../../core/data/entry.ts";
import type { Bounded } from "../../core/rows/disk-space.ts";
import { ConcordError } from "../../core/errors.ts";
import { CONTEXT, ENTRY, entryAt, INDEX, markAt, prefixEnd, UNDO, type EntryKey } from "../../core/data/layout.ts";
import type { Partition } from "../../core/data/placement.ts";
import { copyAt, decodeCopy, MODE, partitionOfRow, prefixBytesOf, prefixOf, type CopyState } from "../../core/partitions/partition-rows.ts";
import { allPartitions, partitionOf } from "../../core/partitions/slots.ts";
import type { Storage, StorageBatch, StorageChange, StorageKey, StoragePage } from "../../core/ports.ts";

export interface DiskDeps {
  nowMs(): number;
  /** How long the next batch takes. */
  delayMs(): number;
  /** Schedules a callback in virtual time. It is held back while the machine is paused. */
  after(delayMs: number, callback: () => void): void;
  /** Called when the node has discarded damaged entries. */
  onGivenUp?(): void;
  /** Set in a ring. */
  readonly partitions?: number | undefined;
  /** Called when the state of a copy has changed. */
  onMoved?(partitions: readonly Partition[]): void;
  /** Called when the disk has lost these writes and deletions, or can no longer read them. */
  onLost?(dots: Context): void;
  /** Called when the disk may have lost a copy as a whole. */
  onCopyLost?(partition: Partition): void;
}

/** Notified when a batch is submitted. The returned callbacks report whether it became durable or was lost. */
export interface BatchListener {
  onSubmitted(): BatchFate | undefined;
}

export interface BatchFate {
  durable(): void;
  lost(): void;
}

interface Pending {
  readonly batch: StorageBatch;
  readonly fate: BatchFate | undefined;
}

export type DiskState = "well" | "failed" | "full";

export class Disk {
  readonly #deps: DiskDeps;
  #rows = new Map<StorageKey, Uint8Array>();
  #keys: StorageKey[] = [];
  #contexts = new Map<string, Context>();
  /** The prefix of the rows of each incarnation. */
  readonly #prefixes = new Map<string, string>();
  /** By prefix: since when the copy has been `dropping`. */
  readonly #droppedMs = new Map<string, number>();
  readonly #onDropped = new Map<Partition, () => void>();
  #pending: Pending | undefined;
  /** The dots that the last batch removed from the context, and when. */
  #left = new Context();
  #leftMs = -Infinity;
  /** All dots that have ever left the context. */
  readonly #formerly = new Context();
  readonly #inherited = new Context();
  /** Incremented on every open and crash, which invalidates older handles. */
  #generation = 0;
  #copy: ReadonlyMap<StorageKey, Uint8Array> | undefined;
  /** The rows that the last batch since the opening has replaced. */
  #beforeLastBatch: readonly StorageChange[] | undefined;
  state: DiskState = "well";
  /** The open storage rejects every batch from its first failed one on. */
  error: ConcordError | undefined;
  /** Until then it has no space for a value of the largest size. The small values of the simulated clients still fit. */
  fullUntilMs = 0;
  /** A full disk refuses values from this size on. */
  refusedBytes = 1024 * 1024;
  /** With more undo rows than this, it has no space for any value. */
  undoRowsMax = Infinity;
  /** For a failing disk: whether the failed batch is nevertheless stored. */
  appliesFailing = false;
  readonly damage = new Damage();
  /** True from a loss of records until the storage is reopened. The disk's context is unreliable during that time. */
  damaged = false;
  /** Its node has left the cluster for good: what only this disk holds is lost. */
  isRetired = false;
  /** How often it has been emptied. */
  emptied = 0;
  /** The file that marks a node that has not been filled. */
  mark: FillingMark | undefined;

  constructor(deps: DiskDeps) {
    this.#deps = deps;
  }

  get isIdle(): boolean {
    return this.#pending === undefined;
  }

  get isOverSize(): boolean {
    return firstAtOrAfter(this.#keys, prefixEnd(UNDO)) - firstAtOrAfter(this.#keys, UNDO) > this.undoRowsMax;
  }

  get hasCopy(): boolean {
    return this.#copy !== undefined;
  }

  rows(): ReadonlyMap<StorageKey, Uint8Array> {
    return this.#rows;
  }

  get(key: StorageKey): Uint8Array | undefined {
    return this.#rows.get(key);
  }

  entry(key: EntryKey): Uint8Array | undefined {
    return this.#rows.get(this.#prefixOfKey(key) + entryAt(key));
  }

  /** The key is in quarantine. */
  isMarked(key: EntryKey): boolean {
    return this.#rows.has(this.#prefixOfKey(key) + markAt(key));
  }

  stateOf(partition: Partition): CopyState | undefined {
    const row = this.#rows.get(copyAt(partition));
    return row && decodeCopy(row).state;
  }

  isComplete(partition: Partition): boolean {
    return this.stateOf(partition) === "ready" || this.stateOf(partition) === "closed";
  }

  get hasCopies(): boolean {
    return allPartitions(this.#deps.partitions ?? 0).some((partition) => this.stateOf(partition) !== undefined);
  }

  rowsOf(partition: Partition): StorageKey[] {
    return this.#keys.filter((key) => key.startsWith(prefixOf(partition)));
  }

  contextOf(partition: Partition): Context {
    const all = new Context();
    for (const [incarnation, context] of this.#contexts) if (this.#prefixes.get(incarnation) === prefixOf(partition)) all.join(context);
    return all;
  }

  /** Calls back once, just after the copy is durably `dropping`. */
  onDropped(partition: Partition, callback: () => void): void {
    this.#onDropped.set(partition, callback);
  }

  /** The dot is in the durable context. */
  knows({ incarnation, counter }: Dot): boolean {
    return this.#contexts.get(incarnation)?.hasCounter(incarnation, counter) === true && !this.#isDropped(incarnation);
  }

  /** The dot is in the durable context, or was there before a loss or a move. */
  hasKnown(dot: Dot): boolean {
    return this.#contexts.get(dot.incarnation)?.has(dot) === true || this.#formerly.has(dot);
  }

  /**
   * Whether the dot is in the durable context, or was removed from it at this very instant.
   *
   * When a scrub finds damage, its batch removes the lost dots. The same batch may already contain a response to a peer with the lost
   * value, which is sent when the batch is durable. That is valid, because the value was durable when the response was built. A later batch
   * has no such excuse.
   */
  knewUntilNow({ incarnation, counter }: Dot): boolean {
    return this.knows({ incarnation, counter }) || this.#leavesNow.hasCounter(incarnation, counter);
  }

  /** Like `knewUntilNow`, for all dots of a context. */
  knewAllUntilNow(sent: Context): boolean {
    const left = this.#leavesNow;
    const context = left.isEmpty ? sent : sent.minus(left);
    for (const incarnation of context.incarnations()) {
      const durable = this.#contexts.get(incarnation);
      if (durable === undefined || this.#isDropped(incarnation)) return false;
      const ranges = context.rangesOf(incarnation);
      for (let i = 0; i < ranges.length; i += 2) {
        const [from, to] = durable.rangesWithin(incarnation, ranges[i]!, ranges[i + 1]!);
        if (from !== ranges[i] || to !== ranges[i + 1]) return false;
      }
    }
    return true;
  }

  isLive({ incarnation, counter }: Dot): boolean {
    return this.#rows.has((this.#prefixes.get(incarnation) ?? "") + INDEX + dotKey(incarnation, counter)) && !this.#isDropped(incarnation);
  }

  /** Crashes the machine. `kept` is true if the pending batch has just reached the disk. Returns whether a batch was pending. */
  crash(kept: boolean): boolean {
    this.#generation++;
    const pending = this.#pending;
    this.#pending = undefined;
    if (pending === undefined) return false;
    if (kept) this.#apply(pending.batch);
    if (kept) pending.fate?.durable();
    else pending.fate?.lost();
    return true;
  }

  /** Returns false if there is no such batch, or if other damage would be forgotten. */
  loseLastBatch(): boolean {
    if (this.#beforeLastBatch === undefined || this.damage.happened) return false;
    const rows = new Map(this.#rows);
    for (const { key, value } of this.#beforeLastBatch) {
      if (value === undefined) rows.delete(key);
      else rows.set(key, value);
    }
    this.#replace(rows);
    return true;
  }

  /** Stores a row as the opener of the WAL does, while no node runs. */
  note(row: StorageChange): void {
    this.#apply([row]);
    this.#beforeLastBatch = undefined;
  }

  takeCopy(): void {
    this.#copy = new Map(this.#rows);
  }

  restoreCopy(): void {
    this.#replace(this.#copy ?? new Map<StorageKey, Uint8Array>());
  }

  /** Replaces the contents with those of another disk. */
  copyFrom(other: Disk): void {
    this.#replace(other.#rows);
    this.#inherited.join(this.#context);
  }

  /** The write has come with the copy of another disk. */
  wasCopiedWith(dot: Dot): boolean {
    return this.#inherited.has(dot);
  }

  empty(): void {
    this.#replace(new Map());
    this.damage.hasLostHistory = false;
    this.emptied++;
  }

  /** The disk is destroyed, or has left the cluster for good without proof. */
  retire(): void {
    this.isRetired = true;
    this.#deps.onLost?.(this.#context);
    this.#loseCopies();
  }

  /** Drops entries but keeps the index and context rows that refer to them. Returns the number dropped. */
  loseEntries(isLost: () => boolean): number {
    const kept = [...this.#rows].filter(([key]) => !isEntry(key) || this.#droppedMs.has(key.slice(0, prefixBytesOf(key))) || !isLost());
    const lost = this.#rows.size - kept.length;
    const rows = new Map(kept);
    for (const key of this.#keys) if (!rows.has(key)) this.#noteUnreadable(key);
    if (lost > 0) this.#replace(rows);
    return lost;
  }

  /** Damages some records. Returns how many. */
  flipBits(records: number | readonly StorageKey[], chosen: (count: number) => number): number {
    // The simulated node gets its mode from the plan, and never reads that row again.
    const keys = this.#keys.filter((key) => key !== MODE);
    const hit =
      typeof records === "number"
        ? Array.from({ length: Math.min(records, keys.length) }, () => keys[chosen(keys.length)]!)
        : records.filter((key) => this.#rows.has(key));
    for (const key of hit) {
      this.damage.hit(key, this.#rows.get(key)!);
      this.#noteUnreadable(key);
    }
    return hit.length;
  }

  /** Syncs a file beside the storage. A crash may come before or after `apply`. */
  writeFile(apply: () => void): Promise<void> {
    const generation = this.#generation;
    const step = (work: () => void): void => this.#deps.after(this.#deps.delayMs(), () => generation === this.#generation && work());
    return new Promise((resolve, reject) =>
      step(() => {
        const error = errorOf(this.state);
        if (error !== undefined) return reject(error);
        apply();
        step(resolve);
      }),
    );
  }

  open(listener: BatchListener): Storage & Bounded {
    const generation = ++this.#generation;
    this.error = undefined;
    this.#beforeLastBatch = undefined;
    return {
      get: (key) => {
        this.damage.check(key);
        return this.#rows.get(key);
      },
      range: (from, to, limit) => this.#range(from, to, limit),
      rangeBack: (from, to, limit) => this.#rangeBack(from, to, limit),
      // Only the removal of undo rows makes `pendingBytes` negative.
      hasSpace: (bytes, pendingBytes = 0) =>
        (!this.isOverSize || pendingBytes < 0) &&
        (bytes + Math.max(0, pendingBytes) < this.refusedBytes || this.#deps.nowMs() >= this.fullUntilMs),
      write: (batch) =>
        new Promise((resolve, reject) => {
          if (generation !== this.#generation) return;
          if (this.error !== undefined) return reject(this.error);
          // An empty batch only waits for the others, and is the one write that may overlap with them.
          if (batch.length === 0) return this.#deps.after(this.#deps.delayMs(), () => generation === this.#generation && resolve());
          const pending = { batch, fate: listener.onSubmitted() };
          this.#pending = pending;
          this.#deps.after(this.#deps.delayMs(), () => {
            if (generation !== this.#generation || this.#pending !== pending) return;
            this.#pending = undefined;
            const applied = this.state === "well" || (this.state === "failed" && this.appliesFailing);
            if (applied) this.#apply(batch);
            if (applied) pending.fate?.durable();
            else pending.fate?.lost();
            this.error = errorOf(this.state);
            if (this.error === undefined) resolve();
            else reject(this.error);
          });
        }),
      close: () => Promise.resolve(),
    };
  }

  get #context(): Context {
    const all = new Context();
    for (const context of this.#contexts.values()) all.join(context);
    return all;
  }

  #noteUnreadable(row: StorageKey): void {
    const partition = partitionOfRow(row);
    if (partition !== undefined) this.#deps.onCopyLost?.(partition);
    if (isEntry(row)) this.#deps.onLost?.(Context.of(dotsOf(decodeSiblings(this.#rows.get(row)!))));
  }

  #loseCopies(): void {
    for (const partition of allPartitions(this.#deps.partitions ?? 0))
      if (this.stateOf(partition) !== undefined) this.#deps.onCopyLost?.(partition);
  }

  #prefixOfKey(key: EntryKey): string {
    const { partitions } = this.#deps;
    return partitions === undefined ? "" : prefixOf(partitionOf(key, partitions));
  }

  /** The batch that drops a copy may also hold its last replies, so the copy counts until that instant is over. */
  #isDropped(incarnation: string): boolean {
    return this.#droppedMs.size > 0 && (this.#droppedMs.get(this.#prefixes.get(incarnation) ?? "") ?? Infinity) < this.#deps.nowMs();
  }

  #readStates(sinceMs: number, moved: readonly Partition[]): void {
    for (const partition of allPartitions(this.#deps.partitions ?? 0)) {
      const prefix = prefixOf(partition);
      if (this.stateOf(partition) !== "dropping") this.#droppedMs.delete(prefix);
      else if (!this.#droppedMs.has(prefix)) {
        this.#droppedMs.set(prefix, sinceMs);
        this.#deps.after(1, this.#onDropped.get(partition) ?? (() => undefined));
        this.#onDropped.delete(partition);
      }
    }
    this.#deps.onMoved?.(moved);
  }

  get #leavesNow(): Context {
    return this.#leftMs === this.#deps.nowMs() ? this.#left : NOTHING;
  }

  #apply(batch: StorageBatch): void {
    let givenUp = false;
    const moved: Partition[] = [];
    this.#left = new Context();
    this.#leftMs = this.#deps.nowMs();
    this.#beforeLastBatch = Array.from(batch, ({ key }) => ({ key, value: this.#rows.get(key) }));
    const writers = new Set<StorageKey>();
    for (const { key, value } of batch) {
      if (this.damage.onWrite(key, value !== undefined)) givenUp = true;
      if (value === undefined) {
        if (this.#rows.delete(key)) this.#keys.splice(firstAtOrAfter(this.#keys, key), 1);
      } else {
        if (!this.#rows.has(key)) this.#keys.splice(firstAtOrAfter(this.#keys, key), 0, key);
        this.#rows.set(key, value);
      }
      if (isContext(key)) writers.add(writerOf(key));
      if (key.startsWith(COPY_STATE)) moved.push(partitionOfRow(key)!);
    }
    for (const writer of writers) this.#readContext(writer);
    if (this.#droppedMs.size > 0) this.damage.forget((key) => this.#droppedMs.has(this.#prefixOfKey(key)));
    if (moved.length > 0) this.#readStates(this.#deps.nowMs(), moved);
    this.#formerly.join(this.#left);
    // Otherwise a voter has rewound, or a ring has dropped a copy.
    if (!this.#left.isEmpty && (this.damaged || this.damage.isRecent)) this.#deps.onLost?.(this.#left);
    this.damage.forgetKnown((dot) => this.knows(dot));
    if (givenUp && !this.damaged) this.#deps.onGivenUp?.();
  }

  #replace(rows: ReadonlyMap<StorageKey, Uint8Array>): void {
    const before = this.#context;
    this.#loseCopies();
    this.#rows = new Map(rows);
    this.#beforeLastBatch = undefined;
    this.#keys = [...rows.keys()].sort();
    this.#contexts = new Map();
    this.damage.clear();
    for (const writer of new Set(this.#keys.filter(isContext).map(writerOf))) this.#readContext(writer);
    this.#readStates(-Infinity, []);
    this.#formerly.join(before);
    this.#deps.onLost?.(before.minus(this.#context));
    this.damaged = true;
  }

  /** `key`: what all rows of one writer's context begin with. */
  #readContext(key: StorageKey): void {
    const incarnation = key.slice(prefixBytesOf(key) + CONTEXT.length);
    this.#prefixes.set(incarnation, key.slice(0, prefixBytesOf(key)));
    const context = new Context();
    for (let at = firstAtOrAfter(this.#keys, key); this.#keys[at]?.startsWith(key) === true; at++)
      context.adopt(incarnation, readRanges(new ByteReader(this.#rows.get(this.#keys[at]!)!), Infinity));
    this.#left.join((this.#contexts.get(incarnation) ?? context).minus(context));
    this.#contexts.set(incarnation, context);
  }

  #range(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    const rows: { key: StorageKey; value: Uint8Array }[] = [];
    for (let at = firstAtOrAfter(this.#keys, from); at < this.#keys.length; at++) {
      const key = this.#keys[at]!;
      if (key >= to) return { rows, more: false };
      if (rows.length >= limit) return { rows, more: true };
      this.damage.check(key);
      rows.push({ key, value: this.#rows.get(key)! });
    }
    return { rows, more: false };
  }

  #rangeBack(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    const keys = this.#keys.slice(firstAtOrAfter(this.#keys, from), firstAtOrAfter(this.#keys, to)).reverse();
    const rows = keys.slice(0, limit).map((key) => {
      this.damage.check(key);
      return { key, value: this.#rows.get(key)! };
    });
    return { rows, more: keys.length > limit };
  }
}

/** The records that must be identical on all nodes: entries and context. The metadata holds a clock, and chunks may be divided anywhere. */
export function sharedRows(disk: Disk, prefix = ""): Map<StorageKey, Uint8Array> {
  return new Map(
    [...disk.rows()].filter(([key]) => key.startsWith(prefix + ENTRY) || (key.startsWith(prefix + CONTEXT) && key === writerOf(key))),
  );
}

function isContext(key: StorageKey): boolean {
  return key.startsWith(CONTEXT, prefixBytesOf(key));
}

function writerOf(contextKey: StorageKey): StorageKey {
  return contextKey.slice(0, prefixBytesOf(contextKey) + CONTEXT.length + 8);
}

const COPY_STATE = copyAt(0).slice(0, -1);

const NOTHING = new Context();

function errorOf(state: DiskState): ConcordError | undefined {
  if (state === "well") return undefined;
  if (state === "full") return new ConcordError("disk-full", "the simulated disk is full");
  return new ConcordError("storage-failed", "the simulated disk failed");
}
