/**
 * A single-pass JSON scanner that validates, strips whitespace, and tracks where each value begins and ends. For typical sizes it is as
 * fast as JSON.parse, which does not report offsets.
 */

export interface JsonError {
  readonly ok: false;
  /** A human-readable description, without the offset. */
  readonly problem: string;
  /** The offset in the text, in UTF-16 code units. */
  readonly at: number;
}

const quote = 0x22;
const backslash = 0x5c;
const comma = 0x2c;
const colon = 0x3a;
const openBrace = 0x7b;
const closeBrace = 0x7d;
const openBracket = 0x5b;
const closeBracket = 0x5d;

/**
 * The state of one scan. The functions below take a start offset and return the offset after the scanned item. On an error they return -1
 * and store the error here.
 */
export interface Scan {
  readonly text: string;
  readonly depthMax: number;
  /** The minified text so far, and the start of the slice that has not been appended yet. */
  collected: string;
  collectFrom: number;
  /** Whether the last string held a backslash. */
  escaped: boolean;
  /** Whether scanFirst or scanNext met the closing bracket. */
  closed: boolean;
  /** Where the last pair or canonical value ended. */
  end: number;
  /** The key of the last pair, if it was reached. */
  key: string | undefined;
  error: JsonError;
}

const noError: JsonError = { ok: false, problem: "", at: 0 };

function startScan(text: string, depthMax: number): Scan {
  return { text, depthMax, collected: "", collectFrom: 0, escaped: false, closed: false, end: 0, key: undefined, error: noError };
}

function fail(scan: Scan, at: number, problem: string): -1 {
  scan.error = { ok: false, problem, at };
  return -1;
}

function show(text: string, at: number): string {
  return at < text.length ? JSON.stringify(String.fromCodePoint(text.codePointAt(at) as number)) : "end of the text";
}

/** Truncates a name, so that error messages stay short for any input. */
function brief(name: string): string {
  return name.length <= 60 ? name : `${name.slice(0, 60)}…`;
}

/** The patterns here avoid `+`: in an old process, V8 runs out of stack on a few million repeats of it. */
const spacePattern = /[ \t\n\r][ \t\n\r]*/y;

/** Skips whitespace and leaves it out of the minified text. */
function skipSpace(scan: Scan, start: number): number {
  if (!(scan.text.charCodeAt(start) <= 0x20)) return start;
  spacePattern.lastIndex = start;
  if (!spacePattern.test(scan.text)) return start;
  scan.collected += scan.text.slice(scan.collectFrom, start);
  scan.collectFrom = spacePattern.lastIndex;
  return scan.collectFrom;
}

/** Only whitespace may follow. */
function scanEnd(scan: Scan, start: number): number {
  const end = skipSpace(scan, start);
  return end === scan.text.length ? end : fail(scan, end, `unexpected ${show(scan.text, end)} after the value`);
}

/** Advances from an opening bracket to the first element, or past the closing bracket. */
function scanFirst(scan: Scan, open: number, close: number): number {
  const at = skipSpace(scan, open + 1);
  scan.closed = scan.text.charCodeAt(at) === close;
  return scan.closed ? at + 1 : at;
}

/** Advances from the end of an element to the next element, or past the closing bracket. */
function scanNext(scan: Scan, end: number, close: number): number {
  const at = skipSpace(scan, end);
  const code = scan.text.charCodeAt(at);
  scan.closed = code === close;
  if (scan.closed) return at + 1;
  if (code !== comma) return fail(scan, at, `expected "," or "${String.fromCharCode(close)}", found ${show(scan.text, at)}`);
  const next = skipSpace(scan, at + 1);
  return scan.text.charCodeAt(next) === close ? fail(scan, at, "a comma without another element after it") : next;
}

const scalarPattern = /-?(?:0|[1-9][0-9]*)(?:\.\d\d*)?(?:[eE][+-]?\d\d*)?|true|false|null/y;

function scanValue(scan: Scan, start: number, depth: number): number {
  const { text } = scan;
  const code = text.charCodeAt(start);
  if (code === quote) return scanString(scan, start);
  if (code === openBrace || code === openBracket) {
    if (depth >= scan.depthMax) return fail(scan, start, `nested deeper than ${scan.depthMax}`);
    return code === openBrace ? scanObject(scan, start, depth + 1) : scanArray(scan, start, depth + 1);
  }
  scalarPattern.lastIndex = start;
  if (scalarPattern.test(text)) return scalarPattern.lastIndex;
  return fail(scan, start, text === "" ? "the text is empty" : `unexpected ${show(text, start)}`);
}

function scanArray(scan: Scan, open: number, depth: number): number {
  let at = scanFirst(scan, open, closeBracket);
  while (!scan.closed) {
    const end = scanValue(scan, at, depth);
    if (end < 0) return -1;
    at = scanNext(scan, end, closeBracket);
    if (at < 0) return -1;
  }
  return at;
}

/** Reads the value of a property that begins here into `found`, and returns the offset after it, or -1. */
type ReadMember<T> = (scan: Scan, start: number, name: string, found: T) => number;

/** Up to this many names, a linear search is faster than a Set. */
const namesListMax = 8;

function scanObject<T>(scan: Scan, open: number, depth: number, readMember?: ReadMember<T>, found?: T): number {
  const { text } = scan;
  const list: string[] = [];
  let set: Set<string> | undefined;
  let at = scanFirst(scan, open, closeBrace);
  while (!scan.closed) {
    if (text.charCodeAt(at) !== quote) return fail(scan, at, `expected a property name in double quotes, found ${show(text, at)}`);
    const nameEnd = scanString(scan, at);
    if (nameEnd < 0) return -1;
    // Keep the quotes: a string of only digits has a predictable hash, which would allow hash flooding.
    const name = normalString(text.slice(at, nameEnd), scan.escaped);
    if (set === undefined ? list.includes(name) : set.has(name)) return fail(scan, at, `duplicate property ${brief(name)}`);
    if (set !== undefined) set.add(name);
    else if (list.push(name) === namesListMax) set = new Set(list);
    at = skipSpace(scan, nameEnd);
    if (text.charCodeAt(at) !== colon) return fail(scan, at, `expected ":" after ${brief(name)}, found ${show(text, at)}`);
    at = skipSpace(scan, at + 1);
    const end = readMember === undefined ? scanValue(scan, at, depth) : readMember(scan, at, name, found as T);
    if (end < 0) return -1;
    at = scanNext(scan, end, closeBrace);
    if (at < 0) return -1;
  }
  return at;
}

/** An escaped surrogate is valid only together with its escaped other half. */
const escapePattern = /\\(?:["\\/bfnrt]|u(?:(?![dD][89a-fA-F])[0-9a-fA-F]{4}|[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}))/y;
/** Faster than the loop for long strings, so it is tried at every 32nd character. */
const plainPattern = /[^"\\\u0000-\u001f\ud800-\udfff]*/y;

function scanString(scan: Scan, open: number): number {
  const { text } = scan;
  scan.escaped = false;
  for (let at = open + 1; at < text.length; at += 1) {
    if ((at - open) % 32 === 0) {
      plainPattern.lastIndex = at;
      if (plainPattern.test(text)) at = plainPattern.lastIndex;
    }
    const code = text.charCodeAt(at);
    if (code === quote) return at + 1;
    if (code < 0x20) return fail(scan, at, `a string must hold ${JSON.stringify(text.charAt(at))} escaped`);
    if (code === backslash) {
      scan.escaped = true;
      escapePattern.lastIndex = at;
      if (!escapePattern.test(text))
        return fail(scan, at, `bad escape, or half of a surrogate pair: ${JSON.stringify(text.slice(at, at + 6))}`);
      at = escapePattern.lastIndex - 1;
    } else if (code >= 0xd800 && code <= 0xdfff) {
      if ((text.codePointAt(at) as number) <= 0xffff) return fail(scan, at, "half of a surrogate pair");
      at += 1;
    }
  }
  return fail(scan, text.length, "the text ends inside a string");
}

/** Normalises a quoted string to the output of JSON.stringify. `escaped` is true if the string contains a backslash. */
function normalString(quoted: string, escaped: boolean): string {
  return escaped ? JSON.stringify(JSON.parse(quoted)) : quoted;
}

/** Exported as one object: with named exports, calls within this file are slower and a scan takes a third longer. */
export const scanner = {
  brief,
  closeBrace,
  closeBracket,
  fail,
  normalString,
  openBrace,
  openBracket,
  quote,
  scanEnd,
  scanFirst,
  scanNext,
  scanObject,
  scanString,
  scanValue,
  skipSpace,
  startScan,
} as const;
