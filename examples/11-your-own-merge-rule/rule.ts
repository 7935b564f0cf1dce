/**
 * A small replicated store with an incorrect merge function. Copy this file to data/rule.ts and fix it. You may change anything.
 *
 * Each node stores the state that these functions return. From time to time it sends its whole state to another node, which merges it.
 */

/** The unique ID of a write: write number `count` of the writer named `by`. */
export interface Dot {
  by: string;
  count: number;
}

export interface Entry {
  key: string;
  value: string;
  dot: Dot;
}

/** The state of a node. `entries` are its current values. Add any other fields that your rule needs. */
export interface Held {
  entries: Entry[];
}

/** The state of a new node. */
export const NOTHING: Held = { entries: [] };

/** A client writes at this node. The new value replaces all values that the node has for the key. */
export function write(held: Held, entry: Entry): Held {
  return { entries: [...held.entries.filter(({ key }) => key !== entry.key), entry] };
}

/** A client deletes a key at this node. The deletion has its own dot, although it creates no entry. */
export function remove(held: Held, deleted: string, _dot: Dot): Held {
  return { entries: held.entries.filter(({ key }) => key !== deleted) };
}

/** Another node has sent its state. Returns the new state of this node. */
export function merge(mine: Held, theirs: Held): Held {
  const isMine = (entry: Entry): boolean => mine.entries.some(({ dot }) => dot.by === entry.dot.by && dot.count === entry.dot.count);
  return { entries: [...mine.entries, ...theirs.entries.filter((entry) => !isMine(entry))] };
}
