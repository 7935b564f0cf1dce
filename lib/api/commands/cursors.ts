/** SCAN cursors. Clients expect numbers, but the store resumes after a key, so the most recent cursors are mapped to keys. */
import { CommandError } from "./reply.ts";

export interface Cursors {
  /** Returns a cursor that means "after this key", or "0" at the end of the scan. */
  issue(after: string | undefined): string;
  /** Returns the key to resume after; undefined for "0". Throws CommandError for an unknown cursor. */
  resolve(cursor: string): string | undefined;
}

const CURSORS_MAX = 10_000;

/** The name of a member can be as large as a value. */
const CHARS_MAX = 32 * 1024 * 1024;

export function createCursors(): Cursors {
  const known = new Map<string, string>();
  let [last, chars] = [0, 0];
  return {
    issue(after) {
      if (after === undefined) return "0";
      chars += after.length;
      for (const [oldest, { length }] of known) {
        if (known.size < CURSORS_MAX && chars <= CHARS_MAX) break;
        known.delete(oldest);
        chars -= length;
      }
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
