/** Where a reader of the feed stands in one store, and that position as text. */
import { malformed } from "../data/bytes.ts";
import type { EntryKey } from "../data/layout.ts";
import type { FeedPosition } from "../interface/feed.ts";
import type { DeadlineCursor } from "./deadlines.ts";
import type { SeenText } from "./seen.ts";

export interface Position {
  /** The id of the voters' history, or "". Two histories can have equal contexts and different values. */
  readonly history: string;
  /** "", unless the store could not record that it has served the page: then the digest of its dots (store-feed.ts). */
  readonly unrecorded: string;
  /** The reader's values may show any of these writes. */
  readonly seen: SeenText;
  /** Those of them that it has still to be told of, as text. */
  readonly left: string;
  /** The cluster time of the page. */
  readonly readMs: number;
  /** Set if it has not been told of all deadlines up to that time. */
  readonly due: DeadlineCursor | undefined;
  /** Set until all keys are listed: the last key so far, or "". */
  readonly listed: EntryKey | undefined;
  /** The run of the store that has made the page, and its version of the topics (topics.ts). */
  readonly run: string;
  readonly version: number;
}

const FIELDS = 10;

export function encodePosition({ history, unrecorded, seen, left, readMs, due, listed, run, version }: Position): FeedPosition {
  const dueFields = due === undefined ? ["", ""] : [due.ms.toString(36), textOfChars(due.from)];
  const listing = listed === undefined ? "" : `k${textOfChars(listed)}`;
  const fields = [history, unrecorded, run, version.toString(36), readMs.toString(36), ...dueFields, listing, left, seen.beyond];
  return { head: fields.join("~"), base: seen.base };
}

/** Throws `malformed`. */
export function decodePosition({ head, base }: FeedPosition): Position {
  const fields = head.split("~");
  if (fields.length !== FIELDS) throw malformed("a position of the feed with other fields");
  const [history = "", unrecorded = "", run = "", version = "", readMs = ""] = fields;
  const [dueMs = "", dueFrom = "", listing = "", left = "", beyond = ""] = fields.slice(5);
  return {
    ...{ history, unrecorded, seen: { base, beyond }, left, run, version: numberIn(version), readMs: numberIn(readMs) },
    due: dueMs === "" ? undefined : { ms: numberIn(dueMs), from: charsOfText(dueFrom) },
    listed: listing === "" ? undefined : charsOfText(listing.slice(1)),
  };
}

export function textOfChars(chars: string): string {
  return Buffer.from(chars, "latin1").toString("base64url");
}

/** The longest key is shorter, and the storage refuses a much longer one. */
const CHARS_MAX = 1_500;

function charsOfText(text: string): string {
  const chars = Buffer.from(text, "base64url").toString("latin1");
  if (chars.length > CHARS_MAX) throw malformed("a position of the feed with too long a key");
  return chars;
}

function numberIn(text: string): number {
  if (!/^[\da-z]{1,10}$/.test(text)) throw malformed("a position of the feed with a wrong number");
  return Number.parseInt(text, 36);
}
