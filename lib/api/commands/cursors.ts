/** Cursors of SCAN: clients take them for numbers, and the store goes on after a key. The last some thousands are known. */
import { Refused } from "./reply.ts";

export interface Cursors {
  /** The number that stands for "after this key"; 0 for the end. */
  give(after: string | undefined): string;
  /** Undefined for the beginning. Throws Refused for one that is not known. */
  take(cursor: string): string | undefined;
}

const KNOWN_MAX = 10_000;

export function createCursors(): Cursors {
  const known = new Map<string, string>();
  let last = 0;
  return {
    give(after) {
      if (after === undefined) return "0";
      if (known.size >= KNOWN_MAX) known.delete(known.keys().next().value!);
      known.set(String(++last), after);
      return String(last);
    },
    take(cursor) {
      if (cursor === "0") return undefined;
      const after = known.get(cursor);
      if (after === undefined) throw new Refused("ERR invalid cursor: this node does not know it (any more); begin again with 0");
      return after;
    },
  };
}
