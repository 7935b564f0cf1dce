/** SCAN cursors. Clients expect numbers, but the store resumes after a key, so the most recent cursors are mapped to keys. */
import { CommandError } from "./reply.ts";

export interface Cursors {
  /** Returns a cursor that means "after this key", or "0" at the end of the scan. */
  issue(after: string | undefined): string;
  /** Returns the key to resume after; undefined for "0". Throws CommandError for an unknown cursor. */
  resolve(cursor: string): string | undefined;
}

const CURSORS_MAX = 10_000;

export function createCursors(): Cursors {
  const known = new Map<string, string>();
  let last = 0;
  return {
    issue(after) {
      if (after === undefined) return "0";
      if (known.size >= CURSORS_MAX) known.delete(known.keys().next().value!);
      known.set(String(++last), after);
      return String(last);
    },
    resolve(cursor) {
      if (cursor === "0") return undefined;
      const after = known.get(cursor);
      if (after === undefined) throw new CommandError("ERR invalid cursor: it has expired or came from another node; start again with 0");
      return after;
    },
  };
}
