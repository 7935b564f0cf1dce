/**
 * Handles JSON as text: it is validated once and minified, but never parsed into objects.
 *
 * A client gets back exactly the value that it wrote. Parsing and serialising would round 2^53+1, turn 1.0 into 1, and drop one of two
 * duplicate properties. Some values could be parsed but not serialised, such as one nested 5,000 levels deep.
 */
import { scanner, type JsonError, type Scan } from "./json-scan.ts";

const { brief, closeBrace, closeBracket, fail, normalString, openBrace, openBracket, quote } = scanner;
const { scanEnd, scanFirst, scanNext, scanObject, scanString, scanValue, skipSpace, startScan } = scanner;

/** Deeper than real data, and shallow enough for any recursive parser, including this one. */
export const jsonDepthMax = 64;
/** Pairs per request: ten typical batches. The body size limit is reached first unless the pairs are tiny. */
const jsonPairsMax = 100_000;

export type { JsonError } from "./json-scan.ts";
export type JsonOutcome<T> = ({ readonly ok: true } & T) | JsonError;

export interface Pair {
  readonly key: string;
  /** Validated and minified. Empty if the value was optional and absent. */
  readonly valueText: string;
}

/** Validates strictly by RFC 8259. Also rejects lone surrogates, duplicate properties, and nesting deeper than `depthMax`. */
export function validateJson(text: string, { depthMax = jsonDepthMax } = {}): JsonOutcome<{ readonly text: string }> {
  const scan = startScan(text, depthMax);
  const value = scanValue(scan, skipSpace(scan, 0), 0);
  const end = value < 0 ? -1 : scanEnd(scan, value);
  return end < 0 ? scan.error : { ok: true, text: scan.collected + text.slice(scan.collectFrom, end) };
}

/** Called for each property other than key and value, with the pair's zero-based index, the name, and the minified value. */
export type MemberListener = (pair: number, name: string, text: string) => void;

interface PairsOptions {
  readonly pairsMax?: number;
  readonly onMember?: MemberListener | undefined;
}

/** Parses `{"key": …, "value": …}`. A lookup needs no value. Other properties are validated and passed to `onMember`, if given. */
export function parsePair(
  text: string,
  { valueNeeded = true, onMember }: { readonly valueNeeded?: boolean; readonly onMember?: MemberListener } = {},
): JsonOutcome<Pair> {
  const scan = startScan(text, jsonDepthMax);
  const pair = scanPair(scan, skipSpace(scan, 0), valueNeeded, 0, onMember);
  return pair === undefined ? scan.error : (errorAfterPair(scan, scan.end) ?? { ok: true, ...pair });
}

/** Parses one pair, one pair per line, or an array of pairs. Keys may repeat. An error names the zero-based index of its pair. */
export function parsePairs(
  text: string,
  { pairsMax = jsonPairsMax, onMember }: PairsOptions = {},
): JsonOutcome<{ readonly pairs: readonly Pair[] }> {
  const scan = startScan(text, jsonDepthMax);
  const start = skipSpace(scan, 0);
  const pairs: Pair[] = [];
  const isArray = text.charCodeAt(start) === openBracket;
  let at = isArray ? scanFirst(scan, start, closeBracket) : start;
  while (!scan.closed) {
    if (pairs.length >= pairsMax) return { ok: false, problem: `more than ${pairsMax} pairs`, at };
    const pair = scanPair(scan, at, true, pairs.length, onMember);
    if (pair === undefined) return isArray || pairs.length > 0 ? ofPair(scan.error, pairs.length, scan.key) : scan.error;
    pairs.push(pair);
    at = isArray ? scanNext(scan, scan.end, closeBracket) : nextLine(scan);
    if (at < 0) return scan.error;
  }
  return errorAfterPair(scan, at) ?? { ok: true, pairs };
}

/** Undefined if the text ends here. */
function errorAfterPair(scan: Scan, at: number): JsonError | undefined {
  if (scanEnd(scan, at) >= 0) return undefined;
  const cure = "; each pair needs its own line. curl -d @FILE removes line breaks, so use --data-binary @FILE";
  return scan.text.charCodeAt(scan.error.at) === openBrace ? { ...scan.error, problem: scan.error.problem + cure } : scan.error;
}

/** Advances to the pair on the next line. If there is none, the text must end. */
function nextLine(scan: Scan): number {
  const { text, end } = scan;
  const next = skipSpace(scan, end);
  scan.closed = text.charCodeAt(next) !== openBrace || !text.slice(end, next).includes("\n");
  return next;
}

function ofPair(jsonError: JsonError, index: number, key: string | undefined): JsonError {
  return { ...jsonError, problem: inPair(jsonError.problem, index, key) };
}

/** Adds the pair's index and key to an error message, so that the pair can be found among thousands. */
export function inPair(problem: string, index: number, key: string | undefined): string {
  return `pair ${index}: ${problem}${key === undefined ? "" : ` (its key is ${brief(JSON.stringify(key))})`}`;
}

/**
 * Returns the canonical form of validated JSON, for hashing and never for storing. Properties are sorted by name (UTF-16 code units), and
 * strings are escaped as JSON.stringify does. Numbers stay as written, so 1, 1.0 and 1e0 differ. Equating them would need
 * arbitrary-precision arithmetic, and replicas exchange the text unchanged anyway.
 */
export function canonicalJson(validated: string): string {
  if (!validated.includes("{") && !validated.includes("\\")) return validated;
  return canonicalValue(startScan(validated, jsonDepthMax), 0);
}

/** The fields of a pair read so far, and the first unknown property. */
interface Found {
  key: string | undefined;
  valueText: string | undefined;
  stray: string | undefined;
  /** The index of the pair in the request. */
  readonly index: number;
  readonly onMember: MemberListener | undefined;
}

function scanField(scan: Scan, start: number, name: string, found: Found): number {
  scan.collected = "";
  scan.collectFrom = start;
  const end = scanValue(scan, start, 0);
  if (end < 0) return -1;
  if (name === '"value"') found.valueText = detach(scan.collected + scan.text.slice(scan.collectFrom, end), scan.text);
  else if (name !== '"key"') {
    found.stray ??= brief(name);
    found.onMember?.(found.index, JSON.parse(name) as string, scan.collected + scan.text.slice(scan.collectFrom, end));
  } else if (scan.text.charCodeAt(start) !== quote) return fail(scan, start, '"key" must be a string');
  else found.key = scan.escaped ? String(JSON.parse(scan.text.slice(start, end))) : detach(scan.text.slice(start + 1, end - 1), scan.text);
  return end;
}

/** Reads one object as a pair. Syntax errors take precedence over a wrong shape. */
function scanPair(scan: Scan, start: number, valueNeeded: boolean, index: number, onMember: MemberListener | undefined): Pair | undefined {
  const found: Found = { key: undefined, valueText: undefined, stray: undefined, index, onMember };
  const isObject = scan.text.charCodeAt(start) === openBrace;
  scan.end = isObject ? scanObject(scan, start, 0, scanField, found) : scanValue(scan, start, 0);
  scan.key = found.key;
  if (scan.end < 0) return undefined;
  const { key, valueText = valueNeeded ? undefined : "", stray } = found;
  if (key !== undefined && valueText !== undefined) return { key, valueText };
  const missing = `"${key === undefined ? "key" : "value"}" is missing${stray === undefined ? "" : `, and ${stray} is ignored`}`;
  fail(scan, start, isObject ? missing : 'expected an object such as {"key":"hello"}');
  return undefined;
}

/** A slice keeps its whole source string in memory, so a short slice of a long request is copied. */
function detach(slice: string, text: string): string {
  return slice.length * 2 < text.length ? ` ${slice}`.slice(1) : slice;
}

/** The text must already be validated. */
function canonicalValue(scan: Scan, start: number): string {
  const { text } = scan;
  const code = text.charCodeAt(start);
  if (code !== openBrace && code !== openBracket) {
    scan.end = scanValue(scan, start, 0);
    return normalString(text.slice(start, scan.end), code === quote && scan.escaped);
  }
  const close = code === openBrace ? closeBrace : closeBracket;
  const members: { readonly name: string; readonly text: string }[] = [];
  let at = scanFirst(scan, start, close);
  while (!scan.closed) {
    if (code === openBrace) {
      const nameEnd = scanString(scan, at);
      const quoted = normalString(text.slice(at, nameEnd), scan.escaped);
      members.push({ name: JSON.parse(quoted) as string, text: `${quoted}:${canonicalValue(scan, nameEnd + 1)}` });
    } else members.push({ name: "", text: canonicalValue(scan, at) });
    at = scanNext(scan, scan.end, close);
  }
  scan.end = at;
  if (code === openBrace) members.sort((a, b) => (a.name < b.name ? -1 : 1));
  const inside = members.map((member) => member.text).join(",");
  return code === openBrace ? `{${inside}}` : `[${inside}]`;
}
