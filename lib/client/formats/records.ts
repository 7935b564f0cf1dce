/** What every reader produces: records ready for POST /v1/import, and rejections. Readers see only text; files and nodes are the caller's job. */

export interface ImportRecord {
  /** The line in the file, from 1; 0 when the source has no lines. */
  readonly line: number;
  readonly key: string;
  /** The JSON text that follows the key, including the closing brace: `"value":1,"ttl":60}`. Kept as text so that numbers stay exact. */
  readonly fields: string;
}

/** A record that cannot be imported. `concord import --json` prints these as they are. */
export interface Rejection {
  readonly line: number;
  readonly key?: string | undefined;
  /** Absent for database 0. */
  readonly database?: number;
  readonly why: string;
}

export type Parsed = ImportRecord | Rejection;

export function isRecord(parsed: Parsed): parsed is ImportRecord {
  return "fields" in parsed;
}

export function recordOf(line: number, key: string, valueJson: string): ImportRecord {
  return { line, key, fields: `"value":${valueJson}}` };
}

export function toImportLine({ key, fields }: ImportRecord): string {
  return `{"key":${JSON.stringify(key)},${fields}`;
}

/** Text in chunks. A reader's result must not depend on where the chunks end. */
export type Text = AsyncIterable<string>;

/** Everything that a reader skips or changes without rejecting a record goes through here. */
export interface Report {
  /** Equal messages are counted, so a message must not name a single record. `loss`: the result lacks something that the source holds. */
  readonly warn: (message: string, count?: number, loss?: "left out") => void;
  /** The source holds only some of the keys, so a key's absence is no reason to delete it. */
  readonly incomplete: (reason: string) => void;
  /** The TTLs count from this time, in Unix milliseconds. It is known only at the end of the file. */
  readonly onExportTime?: (atMs: number) => void;
}

/** Yields batches, because one `await` per record would cost more than the parsing. */
export type Reader = (text: Text, report: Report) => AsyncIterable<readonly Parsed[]>;

/** The file as a whole cannot be read, or is ambiguous without a flag. */
export class FormatError extends Error {}

/** Bounds the memory for one line, row or JSON value. Far more than a node accepts. */
export const RECORD_CHARS_MAX = 64 * 1024 * 1024;

/** In an export, one line holds a whole collection. A string can have about 512 Mi characters. */
export const EXPORTED_CHARS_MAX = 400 * 1024 * 1024;

export function recordTooLong(line: number, charsMax = RECORD_CHARS_MAX): FormatError {
  const limit = `${charsMax / 2 ** 20} MiB`;
  return new FormatError(
    `the record that starts on line ${line} is longer than ${limit}; check for a missing quote, bracket or line break`,
  );
}

/** Names for a message, shortened. */
export function quoteNames(names: readonly string[]): string {
  return names
    .slice(0, 20)
    .map((name) => JSON.stringify(name.slice(0, 30)))
    .join(", ");
}
