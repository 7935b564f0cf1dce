/**
 * The checkpoint mark, stored in LMDB: the number of the last WAL record that LMDB contains, and the salt of the records after it.
 *
 * Recovery is impossible without it, so it is stored twice.
 */
import { ConcordError } from "../../core/errors.ts";
import type { Storage, StorageChange, StorageKey } from "../../core/ports.ts";
import type { Salt } from "./wal-record.ts";

export interface Mark {
  readonly number: number;
  readonly salt: Salt;
}

/** No key of the store has this prefix (core/data/layout.ts). */
export const MARKS: readonly StorageKey[] = ["\xffjournal 1", "\xffjournal 2"];

/** The number as a double, then the salt. */
const MARK_BYTES = 16;

export function encodeMark({ number, salt }: Mark): StorageChange[] {
  const value = Buffer.alloc(MARK_BYTES);
  value.writeDoubleLE(number, 0);
  value.writeUInt32LE(salt[0], 8);
  value.writeUInt32LE(salt[1], 12);
  return MARKS.map((key) => ({ key, value }));
}

/** Throws ConcordError `damaged`. */
function decodeMark(value: Uint8Array): Mark {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  const number = bytes.length === MARK_BYTES ? bytes.readDoubleLE(0) : NaN;
  if (!Number.isSafeInteger(number) || number < 0) throw new ConcordError("damaged", "the checkpoint mark is invalid");
  return { number, salt: [bytes.readUInt32LE(8), bytes.readUInt32LE(12)] };
}

/** Undefined if the folder has never had a WAL. Throws the result of `damaged` if both copies are unreadable. */
export function readMark(below: Storage, damaged: (detail: string) => ConcordError): Mark | undefined {
  let found = 0;
  for (const key of MARKS) {
    try {
      const value = below.get(key);
      if (value !== undefined) return decodeMark(value);
    } catch (error) {
      if (!(error instanceof ConcordError) || error.code !== "damaged") throw error;
      found += 1;
    }
  }
  if (found > 0) throw damaged("may hold writes, but the checkpoint mark that says which are already applied is unreadable");
  return undefined;
}
