/**
 * A storage with a journal before it: a small batch becomes durable by one write to a file, and reaches the tree with hundreds of others.
 *
 * A B-tree that is copied on write pays two waits for the disk per batch (its pages, then the page that says where the tree begins), and
 * writes a page or two for every row. A journal pays one wait, and writes the rows. So batches are acknowledged when their record in the
 * journal is durable; their rows lie in memory over those of the tree, and when there are enough of them the tree is given all at once. A row
 * that every batch changes, as the store's own is, is then written there once.
 *
 * - The journal has two halves. While the tree takes the rows of one, records go to the other; a half is written over when the tree has all
 *   of it. When that is, and how a half grows in a burst of writes, is in journal-half.ts.
 * - With the rows the tree is given the mark: up to which record it holds everything, and the salt that tells the records of this opening from
 *   what lay there before. After a crash the records behind the mark are handed to the tree. Each was begun when the one before it was
 *   durable: where one is missing among others the journal is damaged, and the opening says so. The last may be cut short: nobody was told of it.
 * - A large batch goes straight to the tree, after everything before it: it would be written twice, and waits for more than the disk anyway.
 *   Not in a burst, where much is before it, and not if its keys are in no order, so that each would cost a page: then it does only if no half holds it.
 * - A failed write is the end, as the port says. What was acknowledged is in the journal or in the tree.
 */
import { ENTRY } from "../../core/data/layout.ts";
import { ConcordError } from "../../core/errors.ts";
import { DamagedRecordError } from "../../core/rows/damaged.ts";
import type { Storage, StorageBatch, StorageCount, StorageKey, StoragePage } from "../../core/ports.ts";
import { packedBytes, RowPack } from "../../core/rows/row-pack.ts";
import { handOver, type Tree } from "./checkpoint.ts";
import { JOURNAL_LIMITS, JournalHalf, type JournalLimits } from "./wal-segment.ts";
import { encodeMark, MARKS, readMark, type Mark } from "./checkpoint-mark.ts";
import { encodeJournalRecord, findJournalRecords, JOURNAL_HEAD_BYTES, type Salt } from "./wal-record.ts";
import { Memtable } from "./memtable.ts";
import { nextRound } from "../next-round.ts";
import { Overlaid } from "./overlaid.ts";
import { RecentValues } from "../lmdb/value-cache.ts";
import { checkKey, checkLimit, checkRows } from "../lmdb/record.ts";

/** Where the records are: a file, or what a test puts in its place. */
export interface JournalMedium {
  /** What is there, at most JOURNAL_BYTES_MAX of it; undefined when there is no such place. */
  read(): Promise<Buffer | undefined>;
  /** Makes the place, durably, when there is none. */
  open(): Promise<void>;
  /** Whether the disk has enough free space for a write that ends at this offset. Without it, always. */
  hasSpaceUpTo?(end: number): boolean;
  /** Resolves when the bytes are durable. The buffer stays as it is until then. */
  write(bytes: Buffer, at: number): Promise<void>;
  /** Resolves with whether more than two stretches (journal-half.ts) may be written from now on. Without it, never. */
  lengthen?(): Promise<boolean>;
  /** Nothing that was written is needed any more: what lies behind the first two stretches may go. */
  shorten?(): Promise<void>;
  close(): Promise<void>;
}

export interface JournaledOptions extends Tree {
  readonly medium: JournalMedium;
  /** Never used before, and not to be guessed: a value that looks like a record must not become one. */
  readonly salt: Salt;
  /** What is said when the journal lacks what it should hold, and when it could not be written. */
  readonly damaged: (detail: string) => ConcordError;
  readonly failed: (cause: unknown) => ConcordError;
  readonly limits?: JournalLimits;
}

export interface Journaled extends Storage {
  /** Resolves when the tree has all that was written before, and may use the room of what was deleted. Rejects as `write` does. */
  flushToTree(): Promise<void>;
}

/** Hands the tree what a crash has left in the journal. Rejects with what `damaged` makes, and what `medium` and `below` reject with; closes neither. */
export async function openJournaled(options: JournaledOptions): Promise<Journaled> {
  const { below, medium, salt, damaged } = options;
  const before = readMark(below, damaged);
  const rows = new Memtable();
  let number = before?.number ?? 0;
  if (before !== undefined) {
    const journal = await medium.read();
    if (journal === undefined) throw damaged("is missing");
    for (const record of findJournalRecords(journal, before.salt)) {
      if (record.number <= before.number) continue;
      number += 1;
      if (record.number !== number) throw damaged(`lacks record ${number} and has record ${record.number}`);
      rows.apply(record.changes);
    }
  }
  const mark: Mark = { number, salt };
  await medium.open();
  await handOver(options, rows, encodeMark(mark));
  await medium.shorten?.();
  return new JournaledStorage(options, mark);
}

/** Of entries in no order, every second has a smaller key than the one before. */
function isScattered(batch: StorageBatch): boolean {
  if (!(batch instanceof RowPack)) return false;
  let [entries, smaller, last] = [0, 0, 0];
  for (let row = 0; row < batch.end; row = batch.after(row)) {
    if (batch.kindOf(row) !== ENTRY.charCodeAt(0)) continue;
    if (entries++ > 0 && batch.compare(row, last) < 0) smaller++;
    last = row;
  }
  return 4 * smaller > entries;
}

interface Waiting {
  readonly batch: StorageBatch;
  /** Those of its rows in a record. */
  readonly rowsBytes: number;
  readonly resolve: () => void;
  readonly reject: (error: ConcordError) => void;
}

class JournaledStorage implements Journaled {
  readonly #tree: Tree;
  readonly #medium: JournalMedium;
  readonly #salt: Salt;
  readonly #limits: JournalLimits;
  readonly #toFailure: (cause: unknown) => ConcordError;
  #buffer: Buffer;
  /** Of the newest durable record. */
  #number: number;
  #half: JournalHalf;
  /** Ends the burst of this half. */
  #burstEnd: NodeJS.Timeout | undefined;
  /** The time of a burst is over. */
  #isOverdue = false;
  /** What the records of this half say. */
  #fresh = new Memtable();
  /** What those of the other half say, until the tree says it: empty when it says everything. */
  #older = new Memtable();
  #handedOver: Promise<void> = Promise.resolve();
  readonly #recent = new RecentValues();
  /** What the records of the other half take, for as long as the tree does not have all of it. */
  #olderBytes = 0;
  /** What the batches take that are not durable yet. */
  #waitingBytes = 0;
  /** The tree is to be given everything before the next batch. */
  #makesRoom = false;
  #waiting: Waiting[] = [];
  #draining: Promise<void> | undefined;
  #refusal: ConcordError | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: JournaledOptions, { number, salt }: Mark) {
    const { medium, failed, limits = JOURNAL_LIMITS } = options;
    this.#tree = options;
    this.#medium = medium;
    this.#salt = salt;
    this.#limits = limits;
    this.#toFailure = failed;
    this.#buffer = Buffer.allocUnsafeSlow(limits.recordBytesMax);
    this.#number = number;
    this.#half = new JournalHalf(limits);
  }

  /** When there is none, the tree is given what waits, deletions too: whoever waits for the next write may ask once more. */
  hasRoom(valueBytes: number): boolean {
    const hasRoom = this.#tree.hasRoomFor?.(valueBytes, this.#half.bytes + this.#olderBytes + this.#waitingBytes) ?? true;
    if (!hasRoom && this.#closing === undefined && this.#refusal === undefined) {
      this.#makesRoom = true;
      this.#draining ??= this.#drain();
    }
    return hasRoom;
  }

  get(key: StorageKey): Uint8Array | undefined {
    this.#checkOpen();
    checkKey(key);
    const fresh = this.#fresh.get(key);
    const newer = fresh === undefined ? this.#older.get(key) : fresh;
    const known = newer === undefined ? this.#recent.get(key) : newer;
    if (known !== undefined) return known ?? undefined;
    const value = this.#tree.below.get(key);
    this.#recent.keep(key, value);
    return value;
  }

  range(from: StorageKey, to: StorageKey, limit: number, isBack = false): StoragePage {
    try {
      return this.#overlaid(limit).page(from, to, limit, isBack);
    } catch (error) {
      // Whoever asks for it next is to hear of the damage too.
      if (error instanceof DamagedRecordError) this.#recent.forget(error.key);
      throw error;
    }
  }

  rangeBack(from: StorageKey, to: StorageKey, limit: number): StoragePage {
    return this.range(from, to, limit, true);
  }

  count(from: StorageKey, to: StorageKey, limit: number): StorageCount {
    if (this.#tree.below.count !== undefined) return this.#overlaid(limit).count(from, to, limit);
    const { rows, more } = this.range(from, to, limit);
    return { count: rows.length, next: more ? `${rows.at(-1)!.key}\0` : undefined };
  }

  async write(batch: StorageBatch): Promise<void> {
    this.#checkOpen();
    const rowsBytes = packedBytes(batch);
    const isSmall = rowsBytes <= this.#limits.recordBytesMax;
    // The tree takes a large one as it is, and checks it: a row that no storage takes is a bug, and ends the storage then.
    if (isSmall) checkRows(batch);
    const rows = isSmall ? RowPack.of(batch) : batch;
    if (this.#refusal !== undefined) throw this.#refusal;
    const written = new Promise<void>((resolve, reject) => this.#waiting.push({ batch: rows, rowsBytes, resolve, reject }));
    this.#waitingBytes += rowsBytes;
    this.#draining ??= this.#drain();
    await written.finally(() => (this.#waitingBytes -= rowsBytes));
  }

  flushToTree(): Promise<void> {
    this.#makesRoom = true;
    return this.write([]);
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#release());
  }

  #checkOpen(): void {
    if (this.#closing !== undefined) throw new ConcordError("stopping", "the storage is closed");
  }

  #overlaid(limit: number): Overlaid {
    this.#checkOpen();
    checkLimit(limit);
    return new Overlaid(this.#tree.below, [this.#fresh, this.#older], MARKS);
  }

  /** Makes what waits durable, one record after the other, until nothing waits. */
  async #drain(): Promise<void> {
    while (this.#waiting.length > 0 || this.#makesRoom || this.#isOverdue) {
      const [group, makesRoom, isOverdue] = [this.#waiting, this.#makesRoom, this.#isOverdue];
      this.#waiting = [];
      this.#makesRoom = this.#isOverdue = false;
      try {
        if (isOverdue) await this.#turnWhenFree();
        await this.#writeGroup(group);
        if (makesRoom) await this.#makeRoom();
        for (const { resolve } of group) resolve();
      } catch (error) {
        this.#refusal ??= this.#toFailure(error);
        for (const { reject } of group) reject(this.#refusal);
      }
    }
    this.#draining = undefined;
  }

  /** What a transaction frees is to be had in the one after the next: the mark once more is the next. */
  async #makeRoom(): Promise<void> {
    await this.#handOverAll();
    await this.#medium.shorten?.();
    await this.#tree.below.write(encodeMark({ number: this.#number, salt: this.#salt }));
  }

  async #writeGroup(group: readonly Waiting[]): Promise<void> {
    this.#checkSound();
    const batches = group.map(({ batch }) => batch);
    const rowsBytes = group.reduce((sum, waiting) => sum + waiting.rowsBytes, 0);
    if (rowsBytes === 0) return;
    const bytes = JOURNAL_HEAD_BYTES + rowsBytes;
    const { recordBytesMax, halfBytes } = this.#limits;
    if (this.#bypassesWal(batches, bytes)) return this.#writeToTree(batches);
    if (!this.#half.hasRoomFor(bytes, this.#fresh) && !(await this.#beginBurst())) await this.#turnWhenFree(true);
    if (this.#medium.hasSpaceUpTo?.(this.#half.offsetFor(bytes) + bytes) === false) await this.#rewind();
    if (bytes > recordBytesMax) batches.forEach(checkRows);
    const packs = batches.map((batch) => RowPack.of(batch));
    if (bytes > this.#buffer.length) this.#buffer = Buffer.allocUnsafeSlow(Math.min(2 * bytes, halfBytes));
    const record = encodeJournalRecord(this.#buffer, this.#number + 1, this.#salt, packs);
    await this.#medium.write(record, this.#half.place(bytes, performance.now()));
    for (const pack of packs) this.#fresh.apply(pack);
    this.#number += 1;
    if (this.#half.isDue(this.#fresh) && !(await this.#beginBurst()) && this.#older.size === 0) this.#turnHalves(true);
  }

  #bypassesWal(batches: readonly StorageBatch[], bytes: number): boolean {
    const { recordBytesMax, halfBytes, rowsMax } = this.#limits;
    if (bytes > halfBytes) return true;
    const isInBurst = this.#half.isBurst || this.#older.size > 2 * rowsMax;
    if (bytes <= recordBytesMax || isInBurst || batches.some(isScattered)) return false;
    // A checkpoint can be split into small transactions, which need less free space than one large transaction.
    const changes = batches.reduce((sum, batch) => sum + batch.length, 0);
    return this.#tree.hasRoom?.(changes, bytes) !== false;
  }

  /** Checkpoints everything and continues at the start of the file, so that the WAL need not grow on a full disk. */
  async #rewind(): Promise<void> {
    await this.#handOverAll();
    this.#half = new JournalHalf(this.#limits);
  }

  async #writeToTree(batches: readonly StorageBatch[]): Promise<void> {
    await this.#handOverAll();
    // Whoever has handed it over has spent some milliseconds on it already.
    await nextRound();
    await this.#tree.below.write(batches.length === 1 ? batches[0]! : batches.flatMap((batch) => [...batch]));
    for (const batch of batches) this.#recent.change(batch);
  }

  /** Resolves with whether this half has become one of a burst. */
  async #beginBurst(): Promise<boolean> {
    if (!this.#half.mayBecomeBurst(this.#fresh, performance.now()) || (await this.#medium.lengthen?.()) !== true) return false;
    this.#half.isBurst = true;
    this.#burstEnd = setTimeout(() => {
      this.#isOverdue = true;
      this.#draining ??= this.#drain();
    }, this.#limits.burst!.forMs).unref();
    return true;
  }

  /** Begins to hand the newest rows to the tree, and turns to the other half, of which the tree has everything. `isFull`: writes keep coming. */
  #turnHalves(isFull: boolean): void {
    // The memory of a burst is kept only while one follows the other.
    [this.#older, this.#fresh] = [this.#fresh, isFull ? this.#older : new Memtable()];
    this.#olderBytes = this.#half.bytes;
    this.#half = this.#half.next();
    clearTimeout(this.#burstEnd);
    this.#isOverdue = false;
    const mark = encodeMark({ number: this.#number, salt: this.#salt });
    this.#handedOver = handOver(this.#tree, this.#older, mark, (part) => this.#recent.change(part, ENTRY)).then(
      () => {
        if (this.#half.isBurst) this.#older.clear();
        else this.#older = new Memtable();
        this.#olderBytes = 0;
      },
      (error: unknown) => {
        this.#refusal ??= this.#toFailure(error);
      },
    );
  }

  /** The same when the tree has the rows before. */
  async #turnWhenFree(isFull = false): Promise<void> {
    await this.#waitForTree();
    if (this.#fresh.size > 0) this.#turnHalves(isFull);
  }

  async #waitForTree(): Promise<void> {
    await this.#handedOver;
    this.#checkSound();
  }

  async #handOverAll(): Promise<void> {
    await this.#turnWhenFree();
    await this.#waitForTree();
  }

  #checkSound(): void {
    if (this.#refusal !== undefined) throw this.#refusal;
  }

  async #release(): Promise<void> {
    await this.#draining;
    clearTimeout(this.#burstEnd);
    // What cannot be handed over now is in the journal, and is at the next opening.
    await this.#handOverAll()
      .then(() => this.#medium.shorten?.())
      .catch(() => undefined);
    try {
      await this.#medium.close();
    } finally {
      await this.#tree.below.close();
    }
  }
}
