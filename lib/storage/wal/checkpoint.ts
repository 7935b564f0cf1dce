/**
 * How the tree is given the journal's rows: in one batch if they are few, and otherwise in parts. To hand over a part takes this thread some milliseconds, and
 * between two of them clients are served. On a disk that is nearly full the parts are small, because each needs less room then.
 *
 * The tree writes each page anew in which a row has changed. So a part has the rows of one range of keys: the same page is then written for all of its
 * rows once, and not with every part.
 *
 * With the last part goes the mark, from which on the journal is not needed for them. What has come without it is given once more after a crash,
 * which makes no difference. But between two parts the tree alone holds rows that contradict each other: the store's context, for instance, and not
 * yet the entries that it has seen. So its keystone is taken out with the first part and put back with the last. Should the journal be lost in
 * between, the store is not believed, but made anew from its entries.
 */
import type { Storage, StorageBatch, StorageChange, StorageKey } from "../../core/ports.ts";
import type { Memtable } from "./memtable.ts";
import { nextRound } from "../next-round.ts";

export interface Tree {
  /** Nobody else writes to it. */
  readonly below: Storage;
  /** Whether it has room for a batch of so many changes and bytes of values. Without it, it always has. */
  readonly hasRoom?: (changes: number, valueBytes: number) => boolean;
  /** Whether a value may come, so large, beside the bytes that the tree is still to take, and leave room for deletions. Without it, always. */
  readonly hasRoomFor?: (valueBytes: number, waitingBytes: number) => boolean;
  /** The row without which nobody believes what the others say together. */
  readonly keystone?: StorageKey;
  /** Rows of a part on a disk that is nearly full. Sixty-four, unless told otherwise, rewrite a quarter of a megabyte at the most. */
  readonly partRows?: number;
  /** Rows of a part where there is room. */
  readonly rangeRows?: number;
}

/** To hand them over takes this thread ten milliseconds, in two turns. */
const RANGE_ROWS = 8_000;

/** The table is not to change meanwhile. `onWritten` is told each part that the tree has. Rejects with what the tree rejects with. */
export async function handOver(
  tree: Tree,
  table: Memtable,
  mark: readonly StorageChange[],
  onWritten?: (part: StorageBatch) => void,
): Promise<void> {
  const { below, hasRoom, keystone, partRows = 64, rangeRows = RANGE_ROWS } = tree;
  // Whoever waits for the last batch is answered first.
  await nextRound();
  const stone = keystone === undefined ? undefined : table.get(keystone);
  const isRoomy = hasRoom?.(table.size + mark.length, table.bytes) !== false;
  const parts = table.parts(isRoomy ? rangeRows : partRows, below, keystone);
  for (;;) {
    const { value: part, done: isLast = false } = parts.next();
    if (stone !== undefined) part.add(keystone!, isLast ? (stone ?? undefined) : undefined);
    if (isLast) for (const { key, value } of mark) part.add(key, value);
    await below.write(part);
    onWritten?.(part);
    if (isLast) return;
    await nextRound();
  }
}
