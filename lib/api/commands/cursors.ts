/** SCAN cursors. Clients expect numbers, but the store resumes after a key, so the most recent cursors are mapped to keys. */
import { CommandError } from "./reply.ts";

export interface Cursors {
  /** Returns a cursor that means "after this key", or "0" at the end of the scan. */
  issue(after: string | undefined): string;
  /** Returns the key to resume after; undefined for "0". Throws CommandError for an unknown cursor. */
  resolve(cursor: string): string | undefined;
  /** Undefined for an unknown cursor. */
  find(cursor: string): string | undefined;
  /** Remembers a cursor of another node, so that a scan goes on when the primary changes. */
  adopt(cursor: string, after: string): void;
}

const CURSORS_MAX = 10_000;

/** The name of a member can be as large as a value. */
const CHARS_MAX = 32 * 1024 * 1024;

/** Keeps cursors within 14 digits. Some clients hold them as doubles, and Lua and PHP print no more digits of those. */
const START_MAX = 2 ** 46;

/** Numbers start at random, so that a cursor from another node or an earlier start is not mistaken for one of these. */
export function createCursors(): Cursors {
  const known = new Map<string, string>();
  let last = Math.floor(Math.random() * START_MAX);
  let chars = 0;
  const adopt = (cursor: string, after: string): void => {
    chars += after.length - (known.get(cursor)?.length ?? 0);
    known.delete(cursor);
    for (const [oldest, { length }] of known) {
      if (known.size < CURSORS_MAX && chars <= CHARS_MAX) break;
      known.delete(oldest);
      chars -= length;
    }
    known.set(cursor, after);
  };
  return {
    adopt,
    find: (cursor) => known.get(cursor),
    issue(after) {
      if (after === undefined) return "0";
      adopt(String(++last), after);
      return String(last);
    },
    resolve(cursor) {
      if (cursor === "0") return undefined;
      const after = known.get(cursor);
      if (after === undefined)
        throw new CommandError("ERR invalid cursor: it has expired, or came from another node or before a restart; start again with 0");
      return after;
    },
  };
}
