/**
 * A sorted set of keys, stored as a list of sorted blocks of a few hundred keys.
 *
 * This beats a balanced tree in practice: a key costs one array slot, a lookup is two binary searches, and an insertion moves half a block.
 * Each first byte has its own list, so keys that arrive in order, such as dots, are simply appended.
 */
import { firstAtOrAfter } from "../../core/data/bytes.ts";
import { assert } from "../../core/errors.ts";
import type { StorageCount, StorageKey } from "../../core/ports.ts";

export interface KeyPage {
  readonly keys: readonly StorageKey[];
  /** True when the range holds more keys after the last one. */
  readonly more: boolean;
}

export interface KeyOrder {
  /** The key must be absent. */
  add(key: StorageKey): void;
  /** The key must be present. */
  remove(key: StorageKey): void;
  /** Keys k with `from <= k < to`, `limit` of them at most. */
  page(from: StorageKey, to: StorageKey, limit: number): KeyPage;
  /** Like `page`, in descending order. */
  pageBack(from: StorageKey, to: StorageKey, limit: number): KeyPage;
  /** Counts at most `max` keys, by adding up the lengths of blocks. */
  count(from: StorageKey, to: StorageKey, max: number): StorageCount;
}

/** Insertion moves half a block, the list of blocks has n / 512 elements: both stay cheap up to tens of millions of keys. */
const BLOCK_KEYS_MAX = 512;
/** Neighbouring blocks that together fit in half a block are merged, so that removals do not leave many tiny blocks. */
const BLOCK_KEYS_MERGE = BLOCK_KEYS_MAX / 2;

export function createKeyOrder(): KeyOrder {
  /** One list of blocks for each possible first byte of a key. */
  const lists: StorageKey[][][] = Array.from({ length: 256 }, () => []);
  return {
    add: (key) => addKey(listOf(lists, key), key),
    remove: (key) => removeKey(listOf(lists, key), key),
    page(from, to, limit) {
      const keys: StorageKey[] = [];
      const last = to === "" ? -1 : to.charCodeAt(0);
      let more = false;
      for (let first = from === "" ? 0 : from.charCodeAt(0); first <= last && !more; first++) {
        more = addPage(lists[first] ?? [], from, to, limit, keys);
      }
      return { keys, more };
    },
    pageBack(from, to, limit) {
      const keys: StorageKey[] = [];
      const least = from === "" ? 0 : from.charCodeAt(0);
      let more = false;
      for (let first = to === "" ? -1 : to.charCodeAt(0); first >= least && !more; first--) {
        more = addPageBack(lists[first] ?? [], from, to, limit, keys);
      }
      return { keys, more };
    },
    count(from, to, max) {
      let count = 0;
      for (const blocks of from < to ? lists.slice(from.charCodeAt(0), to.charCodeAt(0) + 1) : []) {
        const first = blockAt(blocks, from);
        const last = Math.min(blockAt(blocks, to), blocks.length - 1);
        for (let at = first; at <= last; at++) {
          const block = blockOf(blocks, at);
          const start = at === first ? firstAtOrAfter(block, from) : 0;
          const end = at === last ? firstAtOrAfter(block, to) : block.length;
          if (count + end - start > max) return { count: max, next: block[start + max - count] };
          count += end - start;
        }
      }
      return { count, next: undefined };
    },
  };
}

function listOf(lists: readonly StorageKey[][][], key: StorageKey): StorageKey[][] {
  const list = lists[key.charCodeAt(0)];
  assert(list !== undefined, "a key must not be empty");
  return list;
}

function addKey(blocks: StorageKey[][], key: StorageKey): void {
  const last = blocks.at(-1);
  if (last === undefined || (key > maximum(last) && last.length >= BLOCK_KEYS_MAX)) {
    blocks.push([key]);
    return;
  }
  if (key > maximum(last)) {
    last.push(key);
    return;
  }
  const at = blockAt(blocks, key);
  const block = blockOf(blocks, at);
  block.splice(firstAtOrAfter(block, key), 0, key);
  if (block.length > BLOCK_KEYS_MAX) blocks.splice(at + 1, 0, block.splice(BLOCK_KEYS_MAX / 2));
}

function removeKey(blocks: StorageKey[][], key: StorageKey): void {
  const at = blockAt(blocks, key);
  const block = blockOf(blocks, at);
  const position = firstAtOrAfter(block, key);
  assert(block[position] === key, "a removed key must be in the key order");
  block.splice(position, 1);
  if (block.length === 0) blocks.splice(at, 1);
  else if (block.length < BLOCK_KEYS_MERGE) merge(blocks, at);
}

function merge(blocks: StorageKey[][], at: number): void {
  const block = blockOf(blocks, at);
  const next = blocks[at + 1];
  const previous = blocks[at - 1];
  if (next !== undefined && block.length + next.length <= BLOCK_KEYS_MERGE) {
    blocks.splice(at, 2, [...block, ...next]);
  } else if (previous !== undefined && previous.length + block.length <= BLOCK_KEYS_MERGE) {
    blocks.splice(at - 1, 2, [...previous, ...block]);
  }
}

/** Returns whether the range has more keys than fit in the page. */
function addPage(blocks: readonly StorageKey[][], from: StorageKey, to: StorageKey, limit: number, page: StorageKey[]): boolean {
  const firstBlock = blockAt(blocks, from);
  for (let at = firstBlock; at < blocks.length; at++) {
    const block = blockOf(blocks, at);
    for (let position = at === firstBlock ? firstAtOrAfter(block, from) : 0; position < block.length; position++) {
      const key = block[position];
      if (key === undefined || key >= to) return false;
      if (page.length >= limit) return true;
      page.push(key);
    }
  }
  return false;
}

/** Like `addPage`, backwards from the last key before `to`. */
function addPageBack(blocks: readonly StorageKey[][], from: StorageKey, to: StorageKey, limit: number, page: StorageKey[]): boolean {
  for (let at = Math.min(blockAt(blocks, to), blocks.length - 1); at >= 0; at--) {
    const block = blockOf(blocks, at);
    for (let position = firstAtOrAfter(block, to) - 1; position >= 0; position--) {
      const key = block[position];
      if (key === undefined || key < from) return false;
      if (page.length >= limit) return true;
      page.push(key);
    }
  }
  return false;
}

/** The first block whose greatest key is not below this one. */
function blockAt(blocks: readonly StorageKey[][], key: StorageKey): number {
  let low = 0;
  let high = blocks.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (maximum(blockOf(blocks, middle)) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

function blockOf(blocks: readonly StorageKey[][], at: number): StorageKey[] {
  const block = blocks[at];
  assert(block !== undefined, "the key order must have a block at this index");
  return block;
}

/** No block is ever empty. */
function maximum(block: readonly StorageKey[]): StorageKey {
  return block[block.length - 1] ?? "";
}
