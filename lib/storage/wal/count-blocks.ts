/**
 * Remembers how many rows lie between certain keys, so that a rank, an index or DBSIZE adds up numbers instead of passing rows.
 *
 * The key space is cut into blocks. Counts create them as they pass, and each durable row adjusts its block. Nothing is stored: rows
 * with ranks would cost every queue a write.
 */
import type { StorageBatch, StorageCount, StorageKey } from "../../core/ports.ts";
import { RowPack } from "../../core/rows/row-pack.ts";

/** Only tests change these. */
export const BLOCKS = {
  /** The size of a new block. */
  rows: 128,
  /** The memory of all blocks. */
  bytesMax: 16 * 1024 * 1024,
  /** The largest batch that is followed. Each row may take a lookup in LMDB, and this many take about 20 ms. */
  followedRows: 8_192,
};

/** What a block is charged beside its key. It is more than the block takes, to keep the sum over all blocks short. */
const BLOCK_BYTES = 256;

/** The count of a gap: a block that nobody has counted, or that was forgotten. */
const UNKNOWN = -1;

/** Counts exactly `limit` rows, unless the range has fewer. */
type CountRows = (from: StorageKey, to: StorageKey, limit: number) => StorageCount;

export class CountBlocks {
  /** A block reaches from its start to that of the next one. The last block is always a gap. */
  #starts: StorageKey[] = [""];
  #counts: number[] = [UNKNOWN];
  /** The rows that were written to each block since it was counted. */
  #writes: number[] = [0];
  #bytes = 0;
  /** Grows when the blocks reach their bound on memory. */
  #blockRows = BLOCKS.rows;
  /** A batch is on its way that `follow` will not see. */
  #isBypassed = false;

  get bytes(): number {
    return this.#bytes;
  }

  /** As `Storage.count`. `next` is always the key of a row, because callers turn it into a client's key. */
  count(countRows: CountRows, from: StorageKey, to: StorageKey, limit: number, max: number): StorageCount {
    let count = 0;
    for (let at = from, read = 0; at < to;) {
      const counts = this.#counts;
      let block = this.#find(at);
      if (this.#starts[block] === at) {
        const last = this.#find(to);
        while (block < last && counts[block] !== UNKNOWN && count + counts[block]! <= max) count += counts[block++]!;
        at = this.#starts[block]!;
        if (at === to) break;
      }
      const blockEnd = this.#starts[block + 1] ?? to;
      const end = blockEnd < to ? blockEnd : to;
      const wanted = read > 0 && read >= limit ? 0 : Math.min(this.#blockRows, max - count);
      const part = counts[block] === 0 ? { count: 0, next: undefined } : countRows(at, end, wanted);
      count += part.count;
      if (part.next !== undefined && wanted < this.#blockRows) return { count, next: part.next };
      const reached = part.next ?? end;
      // A range of one block is counted as quickly as it is looked up, and its writes stay free of charge.
      const isWholeRange = at === from && reached === to;
      if (counts[block] === UNKNOWN && !isWholeRange && !this.#isBypassed) this.#remember(block, at, reached, part.count);
      read += this.#blockRows;
      at = reached;
    }
    return { count, next: undefined };
  }

  /** Otherwise, call `forget`. */
  mayFollow(batch: StorageBatch): boolean {
    return this.#starts.length > 1 && batch.length <= BLOCKS.followedRows;
  }

  /** Call this just before a row becomes readable. `exists` tells whether its key has a row until then. */
  follow(key: StorageKey, isRemoval: boolean, exists: (key: StorageKey) => boolean | "damaged"): void {
    const block = this.#find(key);
    if (this.#counts[block] === UNKNOWN) return;
    // Counting it again costs no more than these writes did. That splits a block that grows, and drops one that nobody reads.
    if (++this.#writes[block]! > 2 * this.#blockRows) this.#counts[block] = UNKNOWN;
    else {
      const existed = exists(key);
      if (existed === "damaged") return this.clear();
      this.#counts[block]! += Number(!isRemoval) - Number(existed);
    }
    this.#joinAround(block);
  }

  /** For a batch that is too large to follow. */
  forget(batch: StorageBatch): void {
    if (this.#starts.length === 1) return;
    if (!(batch instanceof RowPack)) for (const { key } of batch) this.#counts[this.#find(key)] = UNKNOWN;
    else for (let row = 0; row < batch.end; row = batch.after(row)) this.#counts[this.#find(batch.keyOf(row))] = UNKNOWN;
    this.#joinAll();
  }

  /** For a batch that becomes readable at some moment during `write`. */
  async bypass(batch: StorageBatch, write: () => Promise<void>): Promise<void> {
    this.forget(batch);
    this.#isBypassed = true;
    await write().finally(() => (this.#isBypassed = false));
  }

  /** Damage to a key may have moved its row to any other block. */
  clear(): void {
    this.#counts.fill(UNKNOWN);
    this.#blockRows = BLOCKS.rows;
    this.#joinAll();
  }

  /** The block that contains the key. */
  #find(key: StorageKey): number {
    const starts = this.#starts;
    let low = 0;
    for (let high = starts.length - 1; low < high;) {
      const middle = (low + high + 1) >>> 1;
      if (starts[middle]! <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** [from, to) lies within the gap. */
  #remember(gap: number, from: StorageKey, to: StorageKey, count: number): void {
    if (this.#starts[gap + 1] !== to) this.#insertGap(gap + 1, to);
    const block = this.#starts[gap] === from ? gap : gap + 1;
    if (block > gap) this.#insertGap(block, from);
    this.#counts[block] = count;
    this.#writes[block] = 0;
    this.#joinAround(block);
    if (this.#bytes > BLOCKS.bytesMax) this.#coarsen();
  }

  #insertGap(block: number, start: StorageKey): void {
    this.#starts.splice(block, 0, start);
    this.#counts.splice(block, 0, UNKNOWN);
    this.#writes.splice(block, 0, 0);
    this.#bytes += BLOCK_BYTES + start.length;
  }

  /** Adds the later block to the earlier one, if both are gaps or they fit into one block. The caller removes the later one. */
  #absorb(block: number, later: number): boolean {
    const one = this.#counts[block]!;
    const other = this.#counts[later]!;
    if ((one === UNKNOWN) !== (other === UNKNOWN) || one + other > this.#blockRows) return false;
    if (one !== UNKNOWN) this.#counts[block] = one + other;
    this.#bytes -= BLOCK_BYTES + this.#starts[later]!.length;
    return true;
  }

  /** Without this, a sliding window would leave a trail of empty blocks. */
  #joinAround(block: number): void {
    for (let later = block + 1; later >= block && later > 0; later--) {
      if (later === this.#starts.length || !this.#absorb(later - 1, later)) continue;
      for (const list of [this.#starts, this.#counts, this.#writes]) list.splice(later, 1);
    }
  }

  #joinAll(): void {
    let last = 0;
    for (let block = 1; block < this.#starts.length; block++) {
      if (this.#absorb(last, block)) continue;
      last++;
      this.#starts[last] = this.#starts[block]!;
      this.#counts[last] = this.#counts[block]!;
      this.#writes[last] = this.#writes[block]!;
    }
    this.#starts.length = this.#counts.length = this.#writes.length = last + 1;
  }

  /** Makes the blocks larger. That frees nothing among many small ranges, which are cheap to count again. */
  #coarsen(): void {
    const rows = this.#counts.reduce((sum, count) => sum + Math.max(0, count), 0);
    this.#blockRows = Math.max(BLOCKS.rows, Math.ceil((3 * rows) / this.#counts.length));
    this.#joinAll();
    if (this.#bytes > 0.75 * BLOCKS.bytesMax) this.clear();
  }
}
